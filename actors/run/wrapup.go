package run

import (
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/modelcall"
)

// With limits.wrap_up, a Run that has used all its turns takes one more, in which the model reports on its work. The Run has
// already failed at that point. So it does not wait for an unavailable model, and whatever goes wrong in that turn, its
// error is the turn limit. The exception is a provider's stop, whose reason the user must see.

// wrapsUp reports whether the Run is in that turn, or is starting it.
func (t *turnRunner) wrapsUp() bool {
	turn := t.log.Turn
	if t.state == Resolving {
		turn = t.number()
	}
	return modelcall.WrapsUp(&t.spec, turn)
}

// startWrapUp starts that turn. No tool will be called, so it repeats the last turn's offer if this actor has it. A server
// that is down, or a changed tool list, then costs neither the report nor the provider's prompt cache.
func (t *turnRunner) startWrapUp() []effect {
	if t.state == Resolving || t.offerTurn != t.log.Turn {
		return t.becomeResolving()
	}
	t.become(Resolving)
	t.offerTurn++
	return t.recordTurn(t.offerTurn)
}

// mayWaitForModel reports whether the Run records a retry and waits if the model is unavailable.
func (t *turnRunner) mayWaitForModel() bool { return t.waits.survivesOutages() && !t.wrapsUp() }

func (t *turnRunner) limitError() error {
	return failure.New(failure.KindTurnLimit, fmt.Sprintf("the run reached its limit of %d turns", t.spec.Limits.MaxTurns), nil)
}

// report returns the model's response in the turn that wraps up, or "" if there is none.
func (t *turnRunner) report() string {
	if !t.log.Answered || !modelcall.WrapsUp(&t.spec, t.log.Turn) {
		return ""
	}
	return lastResponseText(t.log)
}
