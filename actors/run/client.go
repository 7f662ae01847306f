package run

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/ondemand"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/internal/turn/modelcall"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// Client describes the one tool call that an outside caller, such as an MCP client of the gateway, makes directly. That
// call gets a Run without a model, which ends with the call's outcome. A process that claims such a Run without its
// Client aborts the Run.
type Client struct {
	// Tool is the tool's public name, such as desk__find_order, and Arguments is a JSON object.
	Tool, Arguments string
	// Approves means that the client can be asked to approve its own call.
	Approves bool
	// Elicits means that the client answers a server's requests for input. The Run is then
	// suspended for them; otherwise the call fails.
	Elicits bool
	// Apps means that the client shows the pages of MCP Apps. It may then also call the tools that are only for those
	// pages, on the servers that have [spec.Server.Apps].
	Apps bool
	// Verbatim means that the server's response is recorded unchanged, so that it can be relayed to the client. A
	// result goes into [journal.ToolCallFinished.Raw], and an error into RawError.
	Verbatim bool
	// Session optionally names an MCP session to reuse. Calls with the same Scope, Spec name and Session share
	// one session on each server that has "session: run". The session expires when it is idle.
	Session string
	// Check, if not nil, is given the tool's input schema and the call's arguments before the gate. If it returns an
	// error, the call is refused. It must not block.
	Check interface {
		CheckArguments(schema, arguments []byte) error
	}
}

// check validates a call's arguments with c.Check, if the call is for the tool that the client named. It skips a tool
// that is reached indirectly, such as through call_tool. c may be nil.
func (c *Client) check(route offer.Route) error {
	if c == nil || c.Check == nil || route.Tool.Public != c.Tool {
		return nil
	}
	return c.Check.CheckArguments(route.Tool.ShownSchema(), route.Arguments)
}

// dependsOnSchema reports whether a condition may need the tool's schema to decide the call. It does if the call has an
// argument that its tool does not declare, or omits one whose default a rule reads.
func (c *Client) dependsOnSchema(offered *offer.Offer, tenant offer.TenantPlane, rules gate.Rules) bool {
	route, err := offered.Route(c.Tool, c.Arguments, tenant)
	if err != nil {
		return false
	}
	if rules.ReadsDefault(gateTool(route.Tool), route.Tool.InputSchema, route.Arguments) {
		return true
	}
	declared := schemacheck.DeclaredNames(route.Tool.InputSchema)
	if declared == nil {
		return false
	}
	for name := range gjson.ParseBytes(route.Arguments).ForEach {
		if !declared[name.Str] {
			return true
		}
	}
	return false
}

// sessionName returns the name that identifies this Run's MCP session on a server that has "session: run". That is the
// Run's ID, unless a [Client] has named a session that several of its calls share.
func (r *run) sessionName() string {
	if client := r.drive.Client; client != nil && client.Session != "" {
		return toolcall.ClientSession(r.machine.spec.Name, client.Session)
	}
	return r.drive.RunID
}

// Needs returns the servers whose tools must be listed for the call: those whose alias could be the prefix of c.Tool.
// Failures of the other servers then do not affect the call. If no alias matches, as for a built-in tool, a host tool
// or an unknown name, Needs returns all servers.
func (c Client) Needs(servers []spec.Server) []spec.Server {
	if len(servers) == 1 {
		return servers
	}
	needed := slices.DeleteFunc(slices.Clone(servers), func(server spec.Server) bool { return !narrow.CanBeOf(c.Tool, server.Name) })
	if len(needed) == 0 {
		return servers
	}
	return needed
}

var errClientGone = failure.New(failure.KindCancelled, "the client that made the call has disconnected", nil)

// asModelResponse returns a ModelCallFinished entry in which the model appears to request the client's call. A client's
// Run has no model, and this entry lets the rest of the machine process the call like any other.
func (c *Client) asModelResponse(turn int, log *journal.State) journal.Entry {
	step := modelcall.Step{Turn: turn, History: history.History{Messages: log.Conversation}}
	return step.Record(model.Request{}, model.Response{ToolCalls: []model.ToolCall{{ID: "call", Name: c.Tool, Arguments: c.Arguments}}})
}

// withReasonsForModel returns a copy of offered in which the reasons of unavailable servers are worded for a model. The
// gateway puts these reasons into tool results, which the client's model reads. offered[i] describes servers[i].
//
// If all servers are available, it returns offered itself. [journal.Encoder] recognizes that slice, and so does not
// encode the list of tools again for each call.
func withReasonsForModel(offered []journal.OfferedServer, servers []offer.Server) []journal.OfferedServer {
	hasFailed := func(server offer.Server) bool {
		return server.Unreachable != nil && !ondemand.IsLeftOut(server.Unreachable)
	}
	if !slices.ContainsFunc(servers, hasFailed) {
		return offered
	}
	offered = slices.Clone(offered)
	for i, server := range servers {
		if hasFailed(server) {
			offered[i].Reason = modeltext.Of(server.Unreachable)
		}
	}
	return offered
}
