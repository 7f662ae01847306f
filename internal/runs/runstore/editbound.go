package runstore

import (
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// bindEdit returns an approver's edit with the bound arguments that the Run will set. An edit may omit those. If it changes
// one, bindEdit fails, because the approver would otherwise approve another call than the one that is made.
func bindEdit(bindings gate.Bindings, started *journal.RunStarted, wait *journal.Suspended, edit []byte) ([]byte, error) {
	if bindings.IsEmpty() || !rawjson.IsObject(edit) { // DecisionChecks.check rejects a malformed edit
		return edit, nil
	}
	tool := gate.NewTool(wait.Name, wait.Server, wait.Tool, narrow.Class(wait.Class)).In(gate.KindsOf(started, wait.Origin.Agent))
	schema := wait.InputSchema
	if schema == nil { // it was too large to record
		schema = bindings.SchemaOf(tool, wait.Arguments)
	}
	bound, err := bindings.Apply(started.Scope, tool, schema, edit)
	if err != nil {
		return nil, invalidEdit(err.Error())
	}
	paths, _ := bindings.Bound(tool, schema)
	for _, path := range paths {
		given := rawjson.Member(edit, path...)
		isSameAs := func(arguments []byte) bool { return gate.SameArguments(given, rawjson.Member(arguments, path...)) }
		if given != nil && !isSameAs(bound) && !isSameAs(wait.Arguments) {
			return nil, invalidEdit(fmt.Sprintf("the operator has bound the argument %s, so it cannot be changed", strings.Join(path, ".")))
		}
	}
	return bound, nil
}

// checkStillBound denies a function's call if its bound arguments have changed while it waited for a claim. The result has
// no error if they have not.
func checkStillBound(bindings gate.Bindings, state *journal.State, wait *journal.Suspended) gate.Decision {
	tool := gate.NewTool(wait.Name, "", "", narrow.Class(wait.Class)).As(toolkind.Client)
	schema := runlog.ClientTool(state.ClientContext().Tools, wait.Name).InputSchema
	holds, err := bindings.Holds(state.Started.Scope, tool, schema, wait.Arguments)
	if holds {
		return gate.Decision{}
	}
	if err == nil {
		err = failure.New(failure.KindAccessDenied, "the call was not made, because the operator has changed the bound arguments of "+
			wait.Name+" while it waited; call it again", nil)
	}
	return gate.Decision{Verdict: journal.VerdictDeny, Rule: gate.ByBind, Err: err}
}
