package offer

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// Program is the Python code of a run_code call.
type Program struct {
	Code string
	// Bindings lists the public names of the tools that the program may currently call, sorted. [Offer.Bind] sets it.
	Bindings []string
	// Unavailable lists the tools that the Spec's bindings name but that cannot be called now, sorted.
	Unavailable []string
}

var runCode = builtIn(toolkind.RunCode)[0]

// WithPrograms returns the offer with run_code added, or o if it has the tool already or the Spec has no code_execution. Call
// it before [Offer.WithOutputs], and pass the result to [Resolve] in the next turn.
//
// The description of run_code mentions /files and /skills if the Spec has them. It also states the limits and the Python
// packages of box, which may be nil, if that has the methods Limits and Packages.
func (o *Offer) WithPrograms(definition *spec.Spec, box sandbox.Sandbox) *Offer {
	code := definition.CodeExecution
	if code == nil || o.code != nil {
		return o
	}
	with := *o
	with.code = code
	with.bindings = narrow.All()
	if len(code.Bindings) > 0 {
		with.bindings = narrow.Of(code.Bindings...)
	}
	tool := runCode
	tool.Description = with.describeRunCode(definition, box)
	with.Shown = slices.Clone(o.Shown)
	with.Recorded = slices.Clone(o.Recorded)
	with.show([]Tool{tool})
	return &with
}

// routeRunCode parses the arguments of run_code.
func (o *Offer) routeRunCode(arguments string) (Route, error) {
	parsed, err := parseArguments(runCode.Public, arguments)
	if err != nil {
		return Route{}, err
	}
	var asked struct {
		Code *string `json:"code"`
	}
	if err := json.Unmarshal(parsed, &asked); err != nil || asked.Code == nil {
		return Route{}, invalidArguments(runCode.Public, "they do not match its input schema", err)
	}
	return Route{Tool: runCode, Arguments: parsed, BuiltIn: true, Program: &Program{Code: *asked.Code}}, nil
}

// Bind returns program with Bindings and Unavailable filled in, according to the Spec's bindings and the tenant's
// current policy.
func (o *Offer) Bind(program Program, tenant TenantPlane) Program {
	callable := map[string]bool{}
	for _, tool := range o.table.All() {
		if !tool.bindable() || toolkind.Get(tool.Kind).Unbound || !o.bindings.Permits(tool.Public) {
			continue
		}
		if tool.Server == "" || o.removedBy(tool, tenant) == "" {
			callable[tool.Public] = true
			program.Bindings = append(program.Bindings, tool.Public)
		}
	}
	if o.outputs {
		program.Bindings = append(program.Bindings, narrow.ReadToolOutput)
	}
	slices.Sort(program.Bindings)
	for _, name := range o.code.Bindings {
		if !strings.HasSuffix(name, "*") && !callable[name] {
			program.Unavailable = append(program.Unavailable, name)
		}
	}
	return program
}

// bindable reports whether a program may call t only if the Spec's bindings list it. That is false for the reserved
// built-in tools, such as list_tools, which the sandbox defines itself.
func (t Tool) bindable() bool { return !toolkind.Get(t.Kind).Reserved }

// ReadOnly reports whether the tool with this public name is known to have no side effects.
func (o *Offer) ReadOnly(name string) bool {
	tool, known := o.table.Lookup(name)
	return toolkind.Reserved(name) || (known && tool.Class == narrow.ReadOnly)
}

// RouteBinding is like [Offer.Route] for a program's call. A program calls deferred tools by their public
// names too.
func (o *Offer) RouteBinding(name, arguments string, tenant TenantPlane) (Route, error) {
	switch defined, row := toolkind.BuiltIn(name); {
	case row == nil || !row.Reserved:
	case defined.ModelOnly, row.Kind == toolkind.Output && !o.outputs:
		return Route{}, failure.New(failure.KindUnknownTool, name+" cannot be called by a program", nil)
	case row.Kind == toolkind.Discovery:
		return o.routeDiscovery(name, arguments, tenant)
	default:
		return o.Route(name, arguments, tenant)
	}
	tool, known := o.table.Lookup(name)
	if !known {
		return Route{}, o.unknownTool(name, caller{byProgram, tenant})
	}
	if toolkind.Get(tool.Kind).Unbound {
		return Route{}, failure.New(failure.KindUnknownTool, name+" cannot be called by a program", nil)
	}
	if !o.bindings.Permits(name) {
		err := failure.New(failure.KindAccessDenied, name+" may not be called by a program: the Spec does not bind it", nil)
		return Route{}, modeltext.With(err, name+" may not be called by a program: call it yourself, outside of a program")
	}
	parsed, err := parseArguments(tool.Public, arguments)
	if err != nil {
		return Route{}, err
	}
	if tool.Server != "" {
		return o.routeServer(tool, parsed, tenant)
	}
	return Route{Tool: tool, Arguments: parsed}, nil
}

// routeDiscovery returns the route of a program's call of list_tools or get_tool_info, with the call's result in
// Answer. Unlike the model, a program sees public names and only the tools that it may call.
func (o *Offer) routeDiscovery(name, arguments string, tenant TenantPlane) (Route, error) {
	parsed, err := parseArguments(name, arguments)
	if err != nil {
		return Route{}, err
	}
	route := Route{
		Tool: Tool{
			Public: name,
			Name:   name,
			Class:  narrow.ReadOnly,
			Kind:   toolkind.Discovery,
		},
		Arguments: parsed,
		BuiltIn:   true,
	}
	if name == narrow.ListTools {
		route.Answer, err = o.listTools(parsed, caller{byProgram, tenant})
		return route, err
	}
	var query struct{ Name, Server, Tool string }
	if err := json.Unmarshal(parsed, &query); err != nil {
		return route, invalidArguments(name, `expected {"name": "server__tool"}, or server and tool`, err)
	}
	if query.Name == "" {
		tool, err := o.serverTool(query.Server, query.Tool, caller{byProgram, tenant})
		if err != nil {
			return route, err
		}
		query.Name = tool.Public
	}
	target, err := o.RouteBinding(query.Name, "{}", tenant)
	if err == nil && target.BuiltIn {
		err = failure.New(failure.KindUnknownTool, fmt.Sprintf("%s is not a server or host tool", query.Name), nil)
	}
	route.Answer = describeTool(target.Tool.Public, target.Tool, visible.Unescape(target.Tool.ShownSchema()))
	return route, err
}
