//testenv:race

package clients_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// walkStranded exceeds the 30 seconds for which a cancelled Run waits for its sub-agents.
const walkStranded = 33 * time.Second

// answer answers a sub-agent's question.
func (s takenStep) answer() {
	run, wait := s.waitOf("question")
	if !wait.Exists() {
		return
	}
	const format = `{"call_id":%s,"answer":{"question":{"action":"accept","content":{"answer":"Yes."}}}}`
	s.world.do("ann", "POST /v1/runs/"+run.run+"/answer", fmt.Sprintf(format, wait.Get("call_id").Raw))
}

// strand cancels a Run whose sub-agent has a refund in flight, while sub-agents cannot reach the store. The Run then ends
// without learning what the sub-agent has done.
func (s takenStep) strand() {
	if id := s.world.strandSubAgents(s.world.stranded); id != "" {
		s.world.do("ann", "POST /v1/runs/"+id+"/cancel", "{}")
		time.Sleep(s.world.stranded)
	}
}

// strandSubAgents returns the ID of ann's Run whose sub-agent has a refund in flight. If there is none, it returns "" and
// changes nothing.
func (l *walkLog) strandSubAgents(duration time.Duration) string {
	defer l.lock()()
	for _, call := range l.calls {
		root := call.run.root
		if call.run != root && call.received != never && call.finished == never && root.start.Scope == harness.Acme {
			l.strandedUntil = time.Now().Add(duration)
			return root.id
		}
	}
	return ""
}

// strandedFor returns how long an append must wait. A cancellation comes from the sub-agent's parent, and does not wait.
func (l *walkLog) strandedFor(id string, records []journal.Record) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	cancels := slices.ContainsFunc(records, func(record journal.Record) bool { return record.Entry.Type() == journal.TypeCancelRequested })
	if run := l.runs[id]; run == nil || run.root == run || cancels {
		return 0
	}
	return time.Until(l.strandedUntil)
}

// The checks of these walks prove nothing unless the steps really produce the situation.
func TestWalk_LosesTheWritesOfSubAgents(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		w := newWalkWorld(t, harness.NewStore(t), walkQuiet)
		equal(t, "the broken guarantees", fmt.Sprint(w.walk(parseWalk(t, "send siblings drop; answer"))), "[]")
		last := w.calls[len(w.calls)-1]
		equal(t, "the last refund, and whether it is held", fmt.Sprint(last.order(), " ", last.wait != nil), "m0c true")
	})
	harness.Virtual(t, func(t testing.TB) {
		w := newWalkWorld(t, harness.NewStore(t), walkQuiet)
		equal(t, "the broken guarantees", fmt.Sprint(w.walk(parseWalk(t, "send delegate respond hang; strand; send chat"))), "[]")
		child := w.calls[0].run
		equal(t, "whether the sub-agent outlived its parent", fmt.Sprint(child.finished > child.root.finished), "true")
	})
}
