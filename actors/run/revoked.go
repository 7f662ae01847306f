package run

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// An operator stops an agent by removing its Spec from a tenant's specs; see [gate.Rules.CheckSpec]. The Run then fails at its
// next step. Some work starts without such a step, so each attempt at a call and each model request is checked too.
//
// Nothing wakes a suspended Run. If the operator lists the Spec again before its wait ends, the Run continues as usual.

// checkSpec fails if the tenant may no longer use the Run's Spec.
func (m *machine) checkSpec() error { return m.rules.gate().CheckSpec(m.log.Started) }

// failAsRevoked fails the Run with the error of [machine.checkSpec]. Unlike [machine.fail], it keeps that error in the turn
// in which the Run would report at a limit.
func (m *machine) failAsRevoked(err error) { m.endWith(m.lastRecord(journal.StateFailed, err)) }

// hasWriteInFlight reports whether a server, a host tool or a client is executing a write. Ending the Run now would make its
// outcome unknown. An MCP task does not count, because it may take hours.
func (m *machine) hasWriteInFlight() bool {
	isWrite := func(call *toolCall) bool {
		isExternal := call.target != nil || call.route.Tool.Kind == toolkind.Host
		return isExternal && call.task == nil && gateTool(call.route.Tool).Writes()
	}
	return slices.ContainsFunc(m.table.list(phaseRunning), isWrite) || runlog.ExpectsResult(m.log, m.now())
}

// withSpecCheck wraps the model client port, so that the Spec is checked before each request. One step of the model may make
// several requests, as for a fallback or a summary, and may wait for a rate limit between them.
func (r *run) withSpecCheck(port model.Port) model.Port {
	return specCheckingPort{port: port, deps: r.deps, run: r.machine.log.Started}
}

type specCheckingPort struct {
	port model.Port
	deps *Deps
	run  *journal.RunStarted
}

// Generate implements [model.Port].
func (p specCheckingPort) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if err := p.deps.rulesOf(p.run.Scope.Tenant).CheckSpec(p.run); err != nil {
		return model.Response{}, err
	}
	return p.port.Generate(ctx, request, onText)
}
