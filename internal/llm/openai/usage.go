package openai

import (
	"encoding/json"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/model"
)

// usageOf decodes the token usage of a chat completion or of the Responses API. It returns false if raw reports no
// count.
//
// OpenAI's prompt count includes cached tokens, whereas Input in [model.Usage] excludes them. OpenAI's output count
// includes reasoning. Some other providers leave the cached tokens or the reasoning out of these counts, so their total
// exceeds prompt plus output. For example, a prompt of 10, an output of 5 and a total of 35 mean 20 tokens of
// reasoning, so Output is 25.
func usageOf(raw json.RawMessage) (model.Usage, bool) {
	if !present(raw) {
		return model.Usage{}, false
	}
	count := func(paths ...string) *int64 {
		for _, path := range paths {
			// Counts are limited to 56 bits, so that their sums cannot overflow.
			if n, err := strconv.ParseInt(gjson.GetBytes(raw, path).Raw, 10, 56); err == nil && n >= 0 {
				return &n
			}
		}
		return nil
	}
	usage := model.Usage{
		Output: count("completion_tokens", "output_tokens"),
		CacheRead: count("prompt_tokens_details.cached_tokens", "input_tokens_details.cached_tokens",
			"prompt_cache_hit_tokens", "cached_tokens", "num_cached_tokens", "cache_read_input_tokens"),
		CacheWrite: count("prompt_tokens_details.cache_write_tokens", "input_tokens_details.cache_write_tokens",
			"prompt_tokens_details.cache_creation_input_tokens", "cache_creation_input_tokens"),
		CacheWrite1h: count("prompt_tokens_details.cache_creation_token_details.ephemeral_1h_input_tokens", "cache_creation.ephemeral_1h_input_tokens"),
		Reasoning:    count("completion_tokens_details.reasoning_tokens", "output_tokens_details.reasoning_tokens", "reasoning_tokens"),
	}
	prompt := count("prompt_tokens", "input_tokens")
	total := count("total_tokens")
	cached := orZero(usage.CacheRead) + orZero(usage.CacheWrite)
	output := orZero(usage.Output)
	// surplus is the part of the total that is in neither the prompt nor the output.
	var surplus int64
	if prompt != nil {
		usage.Input = new(max(*prompt-cached, 0))
		surplus = orZero(total) - *prompt - output
	}
	switch reasoning := orZero(usage.Reasoning); {
	case surplus > 0 && surplus == cached && surplus != reasoning:
		// Gateways for Claude leave the cached tokens out of the prompt count, so there is nothing to subtract.
		usage.Input = prompt
	case surplus > 0:
		// xAI and Gemini leave reasoning out of the output count.
		if reasoning == 0 && usage.Output != nil {
			usage.Reasoning = &surplus
		}
		usage.Output = new(output + surplus)
	case reasoning > output && total == nil:
		// There is no total to compare with, but an output count that is less than the reasoning cannot include it.
		usage.Output = new(output + reasoning)
	}
	return usage, usage != model.Usage{}
}

func orZero(count *int64) int64 {
	if count == nil {
		return 0
	}
	return *count
}
