package models_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/bill"
)

// The meter counts bytes, so its figures do not depend on the machine.
func TestBill_StaysNearFloorAndRepeatsEachPrefix(t *testing.T) {
	t.Parallel()
	for _, id := range []string{bill.GPT, bill.Claude} {
		for _, workload := range bill.Workloads(id) {
			t.Run(id+"/"+workload.Name, func(t *testing.T) {
				t.Parallel()
				got := workload.Measure(t)
				if got.Ratio() > workload.Want.Ratio || got.Breaks != workload.Want.Breaks || got.Summaries != workload.Want.Summaries {
					t.Errorf("%.2f times the floor, with %d changed prefixes and %d summaries; want %+v", got.Ratio(), got.Breaks, got.Summaries, workload.Want)
				}
			})
		}
	}
}

func TestMeter_FollowsPublishedRules(t *testing.T) {
	t.Parallel()
	const (
		long   = `{"role":"user","content":"LONG"}`
		short  = `,{"role":"user","content":"a"}`
		marked = `{"role":"developer","content":[{"text":"LONG","prompt_cache_breakpoint":{}}]}`
		plain  = `{"role":"developer","content":"LONG"}`
		other  = `,{"role":"user","content":"b"}`
		stored = `{"system":[{"text":"LONG","cache_control":{}}]}`
	)
	gpt := func(items string) string { return `{"input":[` + items + `]}` }
	claude := func(kind string, n int) string {
		blocks := strings.Repeat(fmt.Sprintf(`{"type":%q,"text":"a"},`, kind), n-1)
		return `{"system":"LONG","messages":[{"role":"user","content":[` + blocks + `{"text":"a","cache_control":{}}]}]}`
	}
	for _, test := range []struct {
		name, first, second  string
		read, written, plain float64
	}{
		{"instructions", gpt(long), `{"instructions":"LONG","input":[` + long + `]}`, 5000, 0, 5000},
		{"marked developer message", gpt(marked + short), gpt(marked + other), 5000, 1, 0},
		{"plain developer message", gpt(plain + short), gpt(plain + other), 0, 5001, 0},
		{"end of the developer messages", gpt(marked + short), gpt(plain + other), 5000, 1, 0},
		{"21 ends", gpt(long), gpt(long + strings.Repeat(short, 20)), 5000, 20, 0},
		{"22 ends", gpt(long), gpt(long + strings.Repeat(short, 21)), 0, 5021, 0},
		{"short prefix", gpt(short[1:]), gpt(short[1:]), 0, 0, 1},
		{"20 positions", stored, claude("text", 19), 5000, 19, 0},
		{"21 positions", stored, claude("text", 20), 0, 5020, 0},
		{"adjacent results", stored, claude("tool_result", 40), 5000, 40, 0},
		{"no mark", stored, `{"system":"LONG"}`, 0, 0, 5000},
	} {
		meter := bill.NewMeter()
		for _, body := range []string{test.first, test.second} {
			meter.Cost = 0
			meter.Add([]byte(strings.ReplaceAll(body, "LONG", strings.Repeat("x", 5000))))
		}
		if want := 0.05*test.read + 1.25*test.written + test.plain; math.Abs(meter.Cost-want) > 0.001 {
			t.Errorf("%s: the second request costs %v, want %v", test.name, meter.Cost, want)
		}
	}
}
