package run

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/async"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/sandbox"
)

// checkTimeout bounds the look at the sandbox, which runs a first program.
const checkTimeout = 30 * time.Second

// running is a program that runs.
type running struct {
	end func()
	// answers holds the unanswered calls, by number.
	answers map[int]sandbox.Call
}

func (r *run) checkSandbox(e checkSandbox) {
	box, tenant := r.deps.Sandbox, r.drive.Scope.Tenant
	r.acts(async.Go(r.work, checkTimeout,
		func(ctx context.Context) (struct{}, error) {
			return struct{}{}, box.Usable(fair.WithTenant(ctx, tenant))
		},
		func(_ struct{}, err error) any { return sandboxChecked{e.callID, err} }))
}

// runProgram runs a program, whose calls come as messages before its end does.
func (r *run) runProgram(e runProgram) {
	box, group, tenant := r.deps.Sandbox, r.programs, r.drive.Scope.Tenant
	end := async.Go(group, 0,
		func(ctx context.Context) (sandbox.Result, error) {
			return box.Run(fair.WithTenant(ctx, tenant), e.program, func(call sandbox.Call) { group.Tell(programAsked{e.callID, call}) })
		},
		func(result sandbox.Result, err error) any { return programDone{e.callID, result, err} })
	r.running[e.callID] = &running{end: end, answers: map[int]sandbox.Call{}}
	r.acts(end)
}

func (r *run) onProgramAsked(ctx actor.Context, asked programAsked) {
	if program, runs := r.running[asked.callID]; runs {
		program.answers[asked.call.N] = asked.call
	}
	r.do(ctx, r.machine.programs.onCall(asked.callID, asked.call.N, asked.call.Name, asked.call.Arguments))
}

func (r *run) answerProgram(e answerProgram) {
	program, runs := r.running[e.callID]
	if !runs {
		return
	}
	if call, waits := program.answers[e.n]; waits {
		delete(program.answers, e.n)
		r.deliver(e, call)
	}
}

func (r *run) endProgram(e endProgram) {
	if program, runs := r.running[e.callID]; runs {
		program.end()
	}
}
