package run

import (
	"errors"
	"fmt"
	"slices"
)

// runState is the state of a Run's actor.
type runState int

// The states of a Run's actor. The package documentation describes them.
const (
	stateLoading runState = iota
	stateResolving
	stateThinking
	stateActing
	stateResting
	stateFinishing
	stateFinished
)

func (s runState) String() string {
	return [...]string{"loading", "resolving", "thinking", "acting", "resting", "finishing", "finished"}[s]
}

// stateTransitions maps each state to the states that may follow it.
//
// A Run returns to loading when it abandons a step without stopping its actor, so that [machine.proceed] chooses the
// next step from the journal again:
//
//   - From resolving, thinking or acting, to wait briefly for a retry, or because a decision or a change of a child
//     arrived before the Run could suspend. The Run then claims itself again, as a new owner would.
//   - From thinking, because the model request has compacted the conversation and must be sent again.
//   - From finishing, because a message or a cancellation was stored before the Run's end; see [machine.reopen].
var stateTransitions = map[runState][]runState{
	stateLoading:   {stateLoading, stateResolving, stateThinking, stateActing, stateResting, stateFinishing, stateFinished},
	stateResolving: {stateLoading, stateThinking, stateActing, stateResting, stateFinishing},
	stateThinking:  {stateLoading, stateResolving, stateActing, stateResting, stateFinishing},
	// The Run of a client goes from acting straight to finished, because its end shares an append with its call's outcome.
	stateActing: {stateLoading, stateResolving, stateResting, stateFinishing, stateFinished},
	// A cancelled Run that waits for the result of a claimed write can be handed over; see [journalWriter.awaitResult].
	stateFinishing: {stateLoading, stateResting, stateFinished},
	// The actor stops in these states.
	stateResting:  nil,
	stateFinished: nil,
}

// become changes the Run's state. If stateTransitions does not allow the change, become still makes it, and sets
// m.illegal.
func (m *machine) become(next runState) {
	if !slices.Contains(stateTransitions[m.state], next) {
		m.illegal = fmt.Errorf("the run moved from state %s to %s", m.state, next)
	}
	m.state = next
}

// takeIllegal returns the illegal changes of the Run's state or of a call's phase since it was last called, or nil.
// Such a change is a bug. The actor logs it, and the property tests fail.
func (m *machine) takeIllegal() error {
	err := errors.Join(m.illegal, m.table.illegal)
	m.illegal = nil
	m.table.illegal = nil
	return err
}
