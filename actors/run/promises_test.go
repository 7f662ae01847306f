package run

import (
	"reflect"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// mayLeave checks what must be so when a call leaves.
func (w *world) mayLeave(id string) {
	w.sent[id]++
	delete(w.heldBack, id)
	most := 1
	if _, n := splitNestedID(id); n == 0 && w.trusting && !strings.HasSuffix(w.state().Call(id).Started.Name, "drop") {
		most = 2
	}
	started := slices.ContainsFunc(w.journal, func(r journal.Record) bool {
		entry, ok := r.Entry.(journal.ToolCallStarted)
		return ok && entry.CallID == id
	})
	if !started {
		w.t.Fatalf("call %s left before its start was in the journal", id)
	}
	if w.sent[id] > most {
		w.t.Fatalf("call %s left %d times", id, w.sent[id])
	}
}

// mayWrite checks that what somebody decided is not taken back: a decision on a call
// counts as long as the tool is what it was. Nor is a call given up that is to be made again.
func (w *world) mayWrite(entries []journal.Entry) {
	state := w.state()
	for i, entry := range entries {
		finished, ends := entry.(journal.ToolCallFinished)
		if ends && finished.Outcome == journal.OutcomeUnknown && w.heldBack[finished.CallID] && w.machine.ending == nil {
			w.t.Fatalf("the call %s is unknown, which its server had not carried out", finished.CallID)
		}
		if ends && finished.Outcome == journal.OutcomeRefused && (w.sent[finished.CallID] > 0 || finished.Error != nil && finished.Error.Kind == failure.KindOutcomeUnknown) {
			w.t.Fatalf("the call %s is refused, and has left: %+v", finished.CallID, finished.Error)
		}
		if ends && finished.Error != nil && strings.Contains(finished.Result, "diverged") && !strings.Contains(finished.Result, "by chance") {
			w.t.Fatalf("%s", finished.Result)
		}
		wait, suspends := entry.(journal.Suspended)
		if !suspends || wait.CallID == "" {
			continue
		}
		call := state.Call(wait.CallID)
		if call != nil && call.Wait != nil && call.Decision != nil && call.Wait.Definition == wait.Definition && !toldAgain(entries[i:], *call.Decision) {
			w.t.Fatalf("the decision on the call %s is taken back", wait.CallID)
		}
	}
}

// mayRest checks that a Run does not rest on what somebody has decided, unless a server
// wants a consent or a program that goes by chance does not ask for it again.
func (w *world) mayRest() {
	state := w.state()
	if !state.Resting || state.Wait != nil {
		return
	}
	for _, call := range state.Calls {
		for _, one := range append(call.Nested, call) {
			if one.Wait != nil && one.Decision != nil && !strings.Contains(call.Arguments, "by chance") {
				w.t.Fatalf("the run rests, and the call %s is decided", one.CallID)
			}
		}
	}
}

// toldAgain reports whether a decision is told in the same breath.
func toldAgain(entries []journal.Entry, decision journal.Resumed) bool {
	return slices.ContainsFunc(entries, func(entry journal.Entry) bool { return reflect.DeepEqual(entry, decision) })
}

// forget is that a driver is lost: of what was held back, only that is known which the
// journal tells.
func (w *world) forget() {
	for _, call := range w.state().Calls {
		if call.Wait == nil && !call.Unsent {
			delete(w.heldBack, call.CallID)
		}
	}
}
