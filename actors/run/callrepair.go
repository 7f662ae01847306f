package run

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// repairs reports whether the Run may correct mistakes in a call's arguments. It may only if the model wrote them. The
// arguments of a client, a program or an approver are used unchanged.
func (c *callRunner) repairs(callID string) bool {
	logged := c.log.Call(callID)
	return c.client == nil && logged != nil && logged.ParentCallID == "" && logged.Edit == nil
}

// routeRequested looks up the tool of a call of the model or a client, and reports whether it repaired the arguments.
// For example, "save": "true" becomes "save": true if the schema declares a boolean.
func (c *callRunner) routeRequested(logged journal.Call) (route offer.Route, repaired bool, err error) {
	arguments := logged.Arguments
	shown := c.turn.offer.Shown
	i := slices.IndexFunc(shown, func(tool model.Tool) bool { return tool.Name == logged.Name })
	if i >= 0 && c.client == nil && len(arguments) <= gate.MaxArgumentBytes {
		if fixed, changed := schemacheck.Repair(shown[i].InputSchema, []byte(strings.TrimSpace(arguments))); changed {
			arguments = string(fixed)
			repaired = true
		}
	}
	// A call that has started is not rejected for its arguments now, because an older release may have accepted them.
	lookup := c.turn.offer.Route
	if c.client == nil && logged.Started == nil {
		lookup = c.turn.offer.RouteModel
	}
	route, err = c.route(lookup, logged.Name, arguments, logged.Edit)
	switch {
	case err != nil:
	case logged.Started != nil && !route.BuiltIn:
		// The call has started before. A retry must use the recorded arguments, even if a changed schema would now
		// repair them differently. The store reformats JSON, so compare digests, and keep the original text if the
		// values are equal.
		if recorded := logged.Started.Arguments; rawjson.IsObject(recorded) && rawjson.DigestOf(recorded) != rawjson.DigestOf(route.Arguments) {
			route.Arguments = recorded
		}
	case route.Indirect && c.repairs(logged.CallID):
		var changed bool
		route.Arguments, changed = schemacheck.Repair(route.Tool.InputSchema, route.Arguments)
		repaired = repaired || changed
	}
	return route, repaired && err == nil && logged.Edit == nil, err
}
