package policyreplay

import (
	"github.com/psych-systems/psych-go/internal/core/gate"
)

// bindSchema returns the schema against which a call's arguments are bound. Most calls of gateway clients have no recorded
// schema, so the arguments then show what the tool declares.
func (r *replay) bindSchema(c *call, tool gate.Tool) (schema []byte, isRecorded bool) {
	if schema := c.offered.schemaOf(tool); schema != nil {
		return schema, true
	}
	return r.rules.Bindings().SchemaOf(tool, c.arguments), false
}

// bind returns input with the bound arguments that the new rules would set.
func (r *replay) bind(c *call, input gate.Call) (gate.Call, error) {
	schema, _ := r.bindSchema(c, input.Tool)
	bound, err := r.rules.Bindings().Apply(input.Scope, input.Tool, schema, input.Arguments)
	if err == nil {
		input.Arguments = bound
	}
	return input, err
}

// needsSchema reports whether only the tool's schema, which was not recorded, could show that a binding does not withhold it.
func (r *replay) needsSchema(c *call) bool {
	tool := r.gateTool(c.tool, "")
	schema, isRecorded := r.bindSchema(c, tool)
	_, whyWithheld := r.rules.Bindings().Bound(tool, schema)
	return !isRecorded && whyWithheld != "" && tool.CanBind()
}

// isRebound reports whether the new bindings would have sent a call with other arguments.
func (r *replay) isRebound(c *call) bool {
	input, err := r.bind(c, c.input.Of(r.gateTool(c.tool, ""), c.arguments))
	return err == nil && !gate.SameArguments(input.Arguments, c.arguments)
}
