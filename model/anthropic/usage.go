package anthropic

import "github.com/psych-systems/psych-go/model"

// usage holds the token counts that the API reports at the start of a response and updates at its end. An
// absent or null count was not reported.
//
// As in [model.Usage], Input excludes tokens read from or written to the cache.
type usage struct {
	Input      *int64 `json:"input_tokens"`
	Output     *int64 `json:"output_tokens"`
	CacheRead  *int64 `json:"cache_read_input_tokens"`
	CacheWrite *int64 `json:"cache_creation_input_tokens"`
	WritesOf   struct {
		OneHour *int64 `json:"ephemeral_1h_input_tokens"`
	} `json:"cache_creation"`
	OutputOf struct {
		Thinking *int64 `json:"thinking_tokens"`
	} `json:"output_tokens_details"`
}

// update overwrites each count in total that u reports.
func (u *usage) update(total *model.Usage) {
	if u == nil {
		return
	}
	for _, count := range []struct {
		reported *int64
		into     **int64
	}{
		{u.Input, &total.Input}, {u.Output, &total.Output}, {u.CacheRead, &total.CacheRead},
		{u.CacheWrite, &total.CacheWrite}, {u.WritesOf.OneHour, &total.CacheWrite1h}, {u.OutputOf.Thinking, &total.Reasoning},
	} {
		if count.reported != nil && *count.reported >= 0 {
			*count.into = count.reported
		}
	}
}
