package modelcall

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestSummary_ContinuesOnlyACachedOrdinaryRequest(t *testing.T) {
	now := time.Now()
	observe := func(s *Step, entry journal.Entry) {
		s.Meter.ObserveRecord(journal.Record{At: now, Entry: entry}, &journal.State{Conversation: s.History.Messages})
	}
	hit := journal.ModelCallFinished{Model: "m", Usage: model.Usage{CacheRead: new(int64(100))}}
	miss := hit
	miss.Usage.Input = new(int64(101))
	for name, test := range map[string]struct {
		change func(*Step)
		later  time.Duration
		want   bool
	}{
		"warm":              {later: cacheLifetime - time.Second, want: true},
		"routing":           {change: func(s *Step) { s.Spec.Model.ExtraBody = `{"provider":{"zdr":true}}` }, want: true},
		"expired":           {later: cacheLifetime},
		"a miss":            {change: func(s *Step) { observe(s, miss) }},
		"no usage":          {change: func(s *Step) { observe(s, journal.ModelCallFinished{Model: "m"}) }},
		"other tools":       {change: func(s *Step) { observe(s, journal.TurnStarted{Definitions: []string{"new"}}) }},
		"a compaction":      {change: func(s *Step) { observe(s, journal.ContextCompacted{}) }},
		"another model":     {change: func(s *Step) { s.Spec.Model.Model = "other" }},
		"a provider's tool": {change: func(s *Step) { s.Spec.Model.ExtraBody = `{"mcp_servers":[]}` }},
		"an output schema":  {change: func(s *Step) { s.Spec.OutputSchema = `{"type":"object"}` }},
		"a blocked message": {change: func(s *Step) { s.History.Compaction.Blocked = `{"1":0}` }},
		"truncated results": {change: func(s *Step) { s.History.Compaction.Old = journal.Truncation{Messages: 3} }},
	} {
		c := newConversation(0, false)
		c.step.Spec.Model.ContextTokens = 15_000
		for range 32 {
			c.add(10, 2000)
			answered := c.step
			answered.History.Messages = answered.History.Messages[:len(answered.History.Messages)-1]
			observe(&answered, hit)
			c.step.Meter = answered.Meter
		}
		if test.change != nil {
			test.change(&c.step)
		}
		var first model.Request
		port := portFunc(func(request model.Request) (model.Response, error) {
			if first.Model == "" {
				first = request
			}
			return model.Response{Text: "<summary>Fine.</summary>"}, nil
		})
		entries, err := Caller{Port: port, Now: func() time.Time { return now.Add(test.later) }}.Do(t.Context(), c.step)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		compacted, _ := entries[0].(journal.ContextCompacted)
		continues := !strings.HasPrefix(first.System, "Summarize")
		if compacted.Summarized == 0 || continues != test.want || (continues && len(first.Messages) != compacted.Summarized+1) {
			t.Errorf("%s: a request with %d messages led to %+v", name, len(first.Messages), entries)
		}
	}
}
