package models_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/bill"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// The meter counts bytes, so its figures do not depend on the machine.
func TestBill_StaysNearFloorAndRepeatsEachPrefix(t *testing.T) {
	testenv.Gate(t, "takes seconds")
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

func TestMeter_ExpiresEntriesThatAreNotUsed(t *testing.T) {
	t.Parallel()
	const (
		claude     = `{"system":[{"text":"LONG","cache_control":{}}]}`
		claudeHour = `{"system":[{"text":"LONG","cache_control":{"ttl":"1h"}}]}`
		gpt        = `{"input":[{"role":"user","content":"LONG"}]}`
		size       = 5000
	)
	for _, test := range []struct {
		body string
		// minutes has the pauses between the requests, and price is that of the last request.
		minutes []int
		price   float64
	}{
		{claude, []int{4}, 0.05},
		{claude, []int{4, 4}, 0.05},
		{claude, []int{6}, 1.25},
		{claudeHour, nil, 2},
		{claudeHour, []int{59}, 0.05},
		{claudeHour, []int{61}, 2},
		{gpt, []int{29}, 0.05},
		{gpt, []int{31}, 1.25},
	} {
		body := []byte(strings.ReplaceAll(test.body, "LONG", strings.Repeat("x", size)))
		meter := bill.NewMeter()
		meter.Add(body)
		for _, minutes := range test.minutes {
			meter.Pause(time.Duration(minutes) * time.Minute)
			meter.Cost = 0
			meter.Add(body)
		}
		if math.Abs(meter.Cost-test.price*size) > 0.001 {
			t.Errorf("%+v: the last request has the price %v", test, meter.Cost/size)
		}
	}
}

func TestMeter_RenewsAnEntryThatIsOnlyRead(t *testing.T) {
	t.Parallel()
	first := `{"role":"user","content":"` + strings.Repeat("x", 5000) + `"}`
	meter := bill.NewMeter()
	for _, more := range []string{"", `,{"role":"user","content":"a"}`, `,{"role":"user","content":"b"}`} {
		meter.Pause(20 * time.Minute)
		meter.Cost = 0
		meter.Add([]byte(`{"input":[` + first + more + `]}`))
	}
	if want := 0.05*5000 + 1.25; math.Abs(meter.Cost-want) > 0.001 {
		t.Errorf("the last request costs %v, want %v", meter.Cost, want)
	}
}

// The guide on models and the project of "runtime init" give this advice.
func TestBill_OneHourPaysFromOnePause(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	names := []string{"one chat", "pauses and `cache_ttl: 1h`", "one pause", "pauses"}
	costs := map[string]float64{}
	for _, workload := range bill.Workloads(bill.Claude) {
		if slices.Contains(names, workload.Name) {
			costs[workload.Name] = workload.Measure(t).Cost
		}
	}
	for i, name := range names[1:] {
		if cheaper := names[i]; costs[cheaper] == 0 || costs[cheaper] >= costs[name] {
			t.Errorf("%q should cost less than %q: %v", cheaper, name, costs)
		}
	}
}
