package offer

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/output"
	"github.com/psych-systems/psych-go/narrow"
)

// TenantPlane returns the tools of a server that the tenant currently permits.
type TenantPlane func(alias string) narrow.Grant

// Route is the result of looking up a requested call in an offer: the tool to call, and the arguments to call it with.
type Route struct {
	// Tool is the target. For call_tool, it is the tool named in the arguments.
	Tool Tool
	// Arguments is the target's arguments, a JSON object.
	Arguments json.RawMessage
	// Answer is the result of a call of list_tools or get_tool_info, which the offer computes itself. It is "" for
	// other tools.
	Answer string
	// BuiltIn reports that the call is for list_tools, get_tool_info, read_tool_output or run_code. Answer, Output or
	// Program then holds its result or its parsed arguments.
	BuiltIn bool
	// Output holds the validated arguments of read_tool_output, and is nil for other tools. Its Handle names one of the
	// Run's earlier results. Pass that result's text and Output to [output.Read].
	Output *output.Request
	// Program is the code of run_code; nil for other tools.
	Program *Program
	// Indirect reports that the call was made through call_tool.
	Indirect bool
}

// caller describes who makes a call, which determines the tools that it may use and the form of the results.
type caller struct {
	role   role
	tenant TenantPlane
}

type role int

const (
	// byClient is an MCP client of the gateway.
	byClient role = iota
	byModel
	byProgram
)

// RouteModel is like [Offer.Route] for a call of the Run's model. It rejects the unknown arguments of a built-in tool,
// which Route ignores, and list_tools and get_tool_info return results that need fewer tokens and turns.
func (o *Offer) RouteModel(name, arguments string, tenant TenantPlane) (Route, error) {
	if err := o.checkArgumentNames(name, arguments); err != nil {
		return Route{}, err
	}
	return o.route(name, arguments, caller{byModel, tenant})
}

// Route resolves the target of a requested call. The tenant's policy may have changed since the
// turn started, and a model can send a name that it was not shown, so Route checks access again. A public name may
// have been shortened or escaped, so it is looked up, and never split into a server and a tool.
//
// The error is [failure.UnknownTool], which suggests similar names; [failure.AccessDenied], which names the access
// layer that removed the tool; or [failure.InvalidArguments]. If call_tool fails for a known server, the returned
// Route still has the target's public name, so that the failure can be recorded under that name.
func (o *Offer) Route(name, arguments string, tenant TenantPlane) (Route, error) {
	return o.route(name, arguments, caller{byClient, tenant})
}

func (o *Offer) route(name, arguments string, by caller) (Route, error) {
	switch {
	case o.outputs && name == narrow.ReadToolOutput:
		return routeReadToolOutput(arguments)
	case by.role == byModel && name == narrow.ReadToolOutput:
		return Route{}, nothingToRead()
	case o.code != nil && name == narrow.RunCode:
		return o.routeRunCode(arguments)
	}
	tool, known := o.lookup(name)
	if !known {
		return Route{}, o.unknownTool(name, by)
	}
	parsed, err := tool.parseArguments(arguments)
	if err != nil {
		return Route{}, err
	}
	switch {
	case tool.Deferred:
		return Route{}, failure.New(failure.KindUnknownTool, fmt.Sprintf(
			"%s cannot be called by this name: use %s with server %q and tool %q", name, narrow.CallTool, tool.Server, tool.Name), nil)
	case tool.Server != "":
		return o.routeServer(tool, parsed, by.tenant)
	case tool.Kind != toolkind.Discovery:
		return Route{Tool: tool, Arguments: parsed}, nil
	case name == narrow.ListTools:
		answer, err := o.listTools(parsed, by)
		return Route{Tool: tool, Arguments: parsed, Answer: answer, BuiltIn: true}, err
	case name == narrow.GetToolInfo:
		answer, err := o.getToolInfo(parsed, by)
		return Route{Tool: tool, Arguments: parsed, Answer: answer, BuiltIn: true}, err
	default:
		return o.routeCallTool(parsed, by)
	}
}

func (o *Offer) routeServer(tool Tool, arguments json.RawMessage, tenant TenantPlane) (Route, error) {
	if plane := o.removedBy(tool, tenant); plane != "" {
		return Route{}, denied(tool.Public, plane)
	}
	return Route{Tool: tool, Arguments: arguments}, nil
}

// routeCallTool resolves call_tool to its target, with the same checks as a direct call.
func (o *Offer) routeCallTool(arguments json.RawMessage, by caller) (Route, error) {
	var call struct {
		Server, Tool string
		Arguments    json.RawMessage
	}
	if err := json.Unmarshal(arguments, &call); err != nil {
		return Route{}, invalidArguments(narrow.CallTool, "they do not match its input schema", err)
	}
	tool, err := o.serverTool(call.Server, call.Tool, by)
	if err != nil {
		named := Tool{}
		if o.server(call.Server) != nil {
			named.Public = narrow.PublicName(call.Server, call.Tool)
		}
		return Route{Tool: named}, err
	}
	parsed, err := tool.parseArguments(string(call.Arguments))
	return Route{Tool: tool, Arguments: parsed, Indirect: true}, err
}

// serverTool returns the tool that the server with the given alias calls name. It fails if there is no such tool, or if
// it is not callable under the tenant's current policy.
func (o *Offer) serverTool(alias, name string, by caller) (Tool, error) {
	server := o.server(alias)
	if server == nil {
		return Tool{}, o.unknownServer(alias)
	}
	public := narrow.PublicName(alias, name)
	tool, known := o.table.Lookup(public)
	if !known || tool.Server != alias || tool.Name != name {
		return Tool{}, o.missing(*server, name, public, by)
	}
	if plane := o.removedBy(tool, by.tenant); plane != "" {
		return Tool{}, denied(public, plane)
	}
	return tool, nil
}

// removedBy returns the access layer that currently removes a server's tool, or "" if the tool is callable.
func (o *Offer) removedBy(tool Tool, tenant TenantPlane) narrow.Plane {
	server := *o.server(tool.Server)
	server.Tenant = tenant(tool.Server)
	if ok, plane := narrow.Callable(tool.Name, server.planes()); !ok {
		return plane
	}
	return ""
}

// permits reports whether the caller may currently call one of the offer's tools.
func (o *Offer) permits(tool Tool, by caller) bool {
	if by.role == byProgram && (toolkind.Get(tool.Kind).Unbound || !o.bindings.Permits(tool.Public)) {
		return false
	}
	return tool.Server == "" || o.removedBy(tool, by.tenant) == ""
}

func (o *Offer) server(alias string) *Server {
	for i := range o.servers {
		if o.servers[i].Alias == alias && !o.servers[i].hidden() {
			return &o.servers[i]
		}
	}
	return nil
}

// unknownTool returns the error for a public name that is not among the offer's callable tools. The error says whether
// the tool is denied, belongs to an unavailable server, or does not exist.
func (o *Offer) unknownTool(name string, by caller) error {
	for _, server := range o.servers {
		for _, tool := range server.Snapshot.GetTools() {
			if narrow.PublicName(server.Alias, tool.GetName()) == name {
				return o.missing(server, tool.GetName(), name, by)
			}
		}
		if server.Snapshot == nil && !server.hidden() && strings.HasPrefix(name, narrow.Prefix(server.Alias)) {
			return unavailable(server)
		}
	}
	if slices.ContainsFunc(o.unboundHosts, func(host narrow.Explained) bool { return host.Name == name }) {
		return denied(name, narrow.PlaneBind)
	}
	return o.noTool("", name, by)
}

// missing returns the error for a server's tool that is not among the offer's callable tools. If the server lists the
// tool, the error names the access layer that removes it. If every layer now permits the tool, the policy has changed
// during the turn. The error then says that the next turn can call the tool.
func (o *Offer) missing(server Server, name, public string, by caller) error {
	for _, tool := range server.Snapshot.GetTools() {
		if tool.GetName() != name {
			continue
		}
		server.Tenant = by.tenant(server.Alias)
		if ok, plane := narrow.Callable(name, server.planes()); !ok {
			return denied(public, plane)
		}
		return failure.New(failure.KindUnknownTool,
			fmt.Sprintf("%s was not offered in this turn; it can be called in the next one", public), nil)
	}
	if server.Snapshot == nil {
		return unavailable(server)
	}
	return o.noTool(server.Alias, name, by)
}

func unavailable(server Server) error {
	if server.needs() != "" {
		return failure.New(failure.KindUnknownTool, server.Unreachable.Error(), server.Unreachable)
	}
	return failure.New(failure.KindUnknownTool,
		fmt.Sprintf("the server %q is unavailable, its tools cannot be called now: %s", server.Alias, reason(server)),
		server.Unreachable)
}

func (o *Offer) unknownServer(alias string) error {
	var names []string
	for _, server := range o.servers {
		if !server.hidden() {
			names = append(names, server.Alias)
		}
	}
	return failure.New(failure.KindUnknownTool, fmt.Sprintf(
		"the server %q does not exist; the servers are %s", shorten(alias, maxQuotedChars), strings.Join(names, ", ")), nil)
}

func denied(public string, plane narrow.Plane) error {
	why := map[narrow.Plane]string{
		narrow.PlaneTenant:      "the tenant does not permit it",
		narrow.PlaneSpec:        "the Spec does not grant it",
		narrow.PlanePins:        "it is new or has changed since its server was pinned, and an operator must review it",
		narrow.PlaneBind:        "an argument that the operator has bound cannot be filled in",
		narrow.PlaneUnreachable: "its server cannot be reached",
		narrow.PlaneWithheld:    "it is withheld for now",
	}[plane]
	err := failure.New(failure.KindAccessDenied, fmt.Sprintf("%s may not be called: %s", public, why), nil)
	if plane == narrow.PlaneUnreachable || plane == narrow.PlaneWithheld {
		return err
	}
	return modeltext.With(err, public+" may not be called: you are not permitted to use it")
}

// parseArguments is like the function [parseArguments]. Some models send null to a tool without input, so for such a
// tool null counts as an empty object.
func (t Tool) parseArguments(arguments string) (json.RawMessage, error) {
	if strings.TrimSpace(arguments) == "null" && !t.hasInput() {
		arguments = ""
	}
	return parseArguments(t.Public, arguments)
}

// hasInput reports whether the tool's schema describes any argument.
func (t Tool) hasInput() bool {
	found := false
	err := rawjson.EachMember(t.ShownSchema(), func(keyword, value []byte) {
		switch string(keyword) {
		case "properties", "patternProperties":
			_ = rawjson.EachMember(value, func(_, _ []byte) { found = true }) // any other value names no property
		case "additionalProperties":
			found = found || rawjson.IsSet(value)
		case "$ref", "allOf", "anyOf", "oneOf":
			found = true
		}
	})
	return found || err != nil
}

// parseArguments returns the arguments of a call as a JSON object, and fails if they are not one or exceed
// [gate.MaxArgumentBytes] or [rawjson.DepthLimit]. Empty arguments mean {}. It does not check them against the tool's schema.
func parseArguments(tool, arguments string) (json.RawMessage, error) {
	text := strings.TrimSpace(arguments)
	if text == "" {
		return json.RawMessage(`{}`), nil
	}
	if len(text) > gate.MaxArgumentBytes {
		return nil, invalidArguments(tool, fmt.Sprintf("%d bytes exceed the limit of %d", len(text), gate.MaxArgumentBytes), nil)
	}
	data := []byte(text)
	if rawjson.IsTooDeep(data) {
		return nil, invalidArguments(tool, fmt.Sprintf("they are nested more than %d levels deep", rawjson.DepthLimit), nil)
	}
	if data[0] == '{' && rawjson.Valid(data) {
		return data, nil
	}
	return nil, invalidArguments(tool, whyNotObject(text), nil)
}
