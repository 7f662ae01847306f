package carrier

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/messages"
)

// Messages are reordered, delayed and duplicated, and the carrier restarts in between.
func TestMachine_NeverRunsRequestTwiceOrAfterRejection(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		d := newFixture(t, rapid.IntRange(1, 4).Draw(r, "max open"))
		now := begin
		done, refused := map[string]bool{}, map[string]bool{}
		take := func(effects []effect) {
			for _, one := range effects {
				switch e := one.(type) {
				case sendToPool:
					call, isCall := e.message.(*messages.CallTool)
					if isCall && (done[call.GetCallId()] || refused[call.GetCallId()]) {
						r.Fatalf("%s runs; ran before: %v, refused: %v", call.GetCallId(), done[call.GetCallId()], refused[call.GetCallId()])
					}
					if isCall {
						done[call.GetCallId()] = true
					}
				case reply:
					message, isRefused := e.message.(*messages.Refused)
					if isRefused && done[message.GetId()] {
						r.Fatalf("%s ran but is rejected", message.GetId())
					}
					if isRefused {
						refused[message.GetId()] = true
					}
				}
			}
		}
		for range rapid.IntRange(1, 60).Draw(r, "steps") {
			now = now.Add(time.Duration(rapid.IntRange(0, 1000).Draw(r, "ms")) * time.Millisecond)
			id := fmt.Sprint(rapid.IntRange(1, 6).Draw(r, "id"))
			from := rapid.SampledFrom([]string{"n1-1", "n2-1"}).Draw(r, "from")
			carry := d.call(id)
			carry.From = from
			switch rapid.IntRange(0, 6).Draw(r, "what") {
			case 0, 1:
				take(d.onCarry(testRouter, carry, now))
			case 2:
				take(d.onInquire(testRouter, &messages.Inquire{To: self, From: from, Ids: []string{id}}, now))
			case 3:
				take(d.onCarry(testRouter, d.cancel(id), now))
			case 4:
				take(d.onResponse(id, &messages.Answered{Content: &messages.Answered_CallDone{CallDone: &messages.CallDone{}}}, now))
			case 5:
				d.onSettled([]string{id}, now)
				d.onSweep(now)
			case 6:
				if rapid.Bool().Draw(r, "restart") {
					take(d.onRestart(now))
				}
			}
			open, answered := map[string]int{}, 0
			for id, one := range d.requests {
				if one.response == nil {
					open[one.from]++
				} else {
					answered++
				}
				if _, ended := d.finished.byID[id]; ended {
					r.Fatalf("%s has both a request and a tombstone", id)
				}
			}
			counted := d.open.Held("n1-1") == open["n1-1"] && d.open.Held("n2-1") == open["n2-1"] && d.open.Total() == d.load()
			if !counted || answered != d.answered || d.load() != open["n1-1"]+open["n2-1"] || len(d.finished.byID) != len(d.finished.order) {
				r.Fatalf("open are %v, counted %v; answered %d, counted %d; %d tombstones, %d ordered IDs", open, d.open, answered, d.answered, len(d.finished.byID), len(d.finished.order))
			}
		}
	})
}
