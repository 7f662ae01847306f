package run

import (
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestMachine_FailsRunWhoseStepDoesNotEnd(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.calls = []model.ToolCall{{ID: "x", Name: "a__set"}}
		w.restart()
		await[sendCall](w)
		m := w.machine
		m.loop(func() bool { return m.pass() || m.state == stateActing })
		if m.takeIllegal() == nil {
			t.Fatal("the bug is not reported for the log")
		}
		w.take()
		w.play()
		if end := w.state().Finished; end.State != journal.StateFailed || end.Error.Kind != failure.KindInternal {
			t.Fatalf("the run ended with %+v", end)
		}
		w.requireOutcome("x", journal.OutcomeUnknown)
	})
}

func TestMachine_StopsIfItsEndDoesNotEndTheStep(t *testing.T) {
	m := newMachine("run_1", spec.Spec{}, rules{})
	m.loop(func() bool { return true })
	if !slices.Contains(m.effects, effect(stopWithError{errEndlessStep})) {
		t.Fatalf("the effects are %v", m.effects)
	}
}

func BenchmarkMachine_OrderedWrites(b *testing.B) {
	const writes = 300
	play := rapid.Custom(func(t *rapid.T) int {
		w := newWorld(t)
		w.durable = true
		w.definition.CallOrder = spec.CallOrderStrict
		for i := range writes {
			w.calls = append(w.calls, model.ToolCall{ID: strconv.Itoa(i), Name: "a__set"})
		}
		w.restart()
		w.play()
		return len(w.sent)
	})
	for b.Loop() {
		if sent := play.Example(1); sent != writes {
			b.Fatalf("%d writes were sent, want %d", sent, writes)
		}
	}
}
