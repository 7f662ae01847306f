package runstore

import (
	"fmt"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/gate"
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
		schema = gate.SchemaOf(wait.Arguments)
	}
	bound, err := bindings.Apply(started.Scope, tool, schema, edit)
	if err != nil {
		return nil, invalidEdit(err.Error())
	}
	names, _ := bindings.Bound(tool, schema)
	for _, name := range names {
		given := rawjson.Member(edit, name)
		isSameAs := func(arguments []byte) bool { return gate.SameArguments(given, rawjson.Member(arguments, name)) }
		if given != nil && !isSameAs(bound) && !isSameAs(wait.Arguments) {
			return nil, invalidEdit(fmt.Sprintf("the operator has bound the argument %s, so it cannot be changed", name))
		}
	}
	return bound, nil
}
