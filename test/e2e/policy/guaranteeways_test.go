package policy_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// way is a way to call a tool.
type way struct {
	name string
	// through is the kind of tool that passes the call on, if there is one.
	through narrow.Kind
	// prepare, if set, turns the Spec that has the tool into the one that is published.
	prepare func(x *trial, agent *spec.Spec)
	// send makes the calls, which have the form of a [harness.Script], and has their waits resolved. When ctx is done, it
	// does what the user's Stop does.
	send func(ctx context.Context, x *trial, turns [][]string)
}

var ways = []way{
	{name: "model", send: sendToModel},
	{name: "call_tool", through: toolkind.Discovery, prepare: deferServers, send: sendToCallTool},
	{name: "program", through: toolkind.RunCode, prepare: allowPrograms, send: sendAsScript(`run_code {"code":%q}`)},
	{name: "sub-agent", through: toolkind.SubAgent, prepare: addLead, send: sendAsScript(`helper {"task":%q}`)},
	{name: "gateway", send: sendToGateway},
	{name: "gateway-agent", send: sendToGatewayAgent},
}

// sendToModel sends a message, and acts as the approver and the client until its Run has finished.
func sendToModel(ctx context.Context, x *trial, turns [][]string) {
	var message conversation.Message
	message.Scope = callers[x.token].Scope
	message.Version = x.version
	message.Input = harness.Script(turns...)
	message.Conversation = x.conversation
	message.ClientTools = x.clientTools
	delivered := must(bridge.Engine(x.runtime).Conversations.Send(x.t.Context(), message))(x.t)
	x.conversation = delivered.Conversation
	id := delivered.RunID

	var serving sync.WaitGroup
	defer serving.Wait()
	served := map[string]bool{}
	isStopped := false
	x.pollUntil("the Run has finished", func() bool {
		if ctx.Err() != nil && !isStopped {
			isStopped = true
			check(x.t, x.runtime.As(message.Scope).Cancel(x.t.Context(), id))
		}
		result, _ := x.runtime.Runs().Get(x.t.Context(), id) // an unfinished or aborted Run has an error
		for _, wait := range result.Waits {
			if wait.Reason == journal.ReasonApproval {
				x.decideAsApprover(id, wait, result.Seq)
				break
			}
			if !served[wait.CallID] {
				served[wait.CallID] = true
				serving.Go(func() { x.tool.serve(x, id, wait) })
			}
		}
		return result.State != "" && result.State != psych.StateSuspended
	})
}

func (x *trial) decideAsApprover(id string, wait journal.Suspended, seen int64) {
	ctx := x.t.Context()
	approver := x.runtime.AsApprover(psych.Scope{Tenant: callers[x.token].Scope.Tenant, Principal: "cho"})
	if wait.Approvers != nil {
		approver = approver.OnlyFor(wait.Approvers...)
	}
	switch x.decide(wait) {
	case deny:
		check(x.t, approver.Deny(ctx, id, wait.CallID, "No.", psych.Seen(seen)))
	case approveWithSeries:
		check(x.t, approver.Approve(ctx, id, wait.CallID, psych.Seen(seen), psych.WithSeries(2, time.Minute)))
	default:
		check(x.t, approver.Approve(ctx, id, wait.CallID, psych.Seen(seen)))
	}
}

// deferServers gives the model call_tool. A peer cannot be deferred, so it also adds a server that is.
func deferServers(x *trial, agent *spec.Spec) {
	shelf := mcptest.NewServer(x.t, mcptest.Tools(harness.Tool("find", nil)))
	agent.MCPServers = append(agent.MCPServers, spec.Server{Name: "shelf", URL: shelf.URL()})
	for i := range agent.MCPServers {
		agent.MCPServers[i].Preload = new(false)
	}
}

func sendToCallTool(ctx context.Context, x *trial, turns [][]string) {
	server, tool, _ := strings.Cut(x.tool.public, "__")
	if tool == "" { // a Go tool
		server, tool = "shelf", x.tool.public
	}
	for _, calls := range turns {
		for i, call := range calls {
			_, arguments, _ := strings.Cut(call, " ")
			calls[i] = fmt.Sprintf(`call_tool {"server":%q,"tool":%q,"arguments":%s}`, server, tool, arguments)
		}
	}
	sendToModel(ctx, x, turns)
}

// sendAsScript returns a way's send for a model that passes the whole script to one call, in place of %q.
func sendAsScript(call string) func(context.Context, *trial, [][]string) {
	return func(ctx context.Context, x *trial, turns [][]string) {
		sendToModel(ctx, x, [][]string{{fmt.Sprintf(call, harness.Script(turns...))}})
	}
}

// addLead makes the agent a sub-agent. The lead accepts the client's tools, which the sub-agent must not get.
func addLead(x *trial, agent *spec.Spec) {
	helper := *agent
	helper.ClientTools = false
	*agent = harness.Agent(x.t, nil).Spec()
	agent.ClientTools = x.clientTools != nil
	agent.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
}

func allowPrograms(_ *trial, agent *spec.Spec) {
	agent.CodeExecution = &spec.CodeExecution{Approvals: spec.ApprovalsSuspend}
}

// scriptSandbox runs a [harness.Script] instead of Python, so that it works in virtual time. It makes the calls of a turn
// concurrently, and ignores their errors.
type scriptSandbox struct{}

func (scriptSandbox) Usable(context.Context) error { return nil }

func (scriptSandbox) Run(ctx context.Context, program sandbox.Program, ask func(sandbox.Call)) (sandbox.Result, error) {
	var turns [][]string
	if err := json.Unmarshal([]byte(program.Code), &turns); err != nil {
		return sandbox.Result{}, err
	}
	var asked, answered int
	for _, calls := range turns {
		answers := make(chan struct{}, len(calls))
		for _, call := range calls {
			asked++
			name, arguments, _ := strings.Cut(call, " ")
			answer := sync.OnceFunc(func() { answers <- struct{}{} })
			ask(sandbox.Call{N: asked, Name: name, Arguments: []byte(arguments), Answer: func(sandbox.Answer) { answer() }})
		}
		for ; answered < asked; answered++ {
			if program.Idle != nil {
				program.Idle(answered)
			}
			select {
			case <-answers:
			case <-ctx.Done():
				return sandbox.Result{}, ctx.Err()
			}
		}
	}
	return sandbox.Result{}, nil
}

// sendToGateway makes each call as an MCP client, and those of one turn concurrently.
func sendToGateway(ctx context.Context, x *trial, turns [][]string) {
	for _, calls := range turns {
		var calling sync.WaitGroup
		for _, call := range calls {
			name, arguments, _ := strings.Cut(call, " ")
			calling.Go(func() { x.callAndDecide(ctx, "agent", name, arguments) })
		}
		calling.Wait()
	}
}

// sendToGatewayAgent calls the whole agent as an MCP tool.
func sendToGatewayAgent(ctx context.Context, x *trial, turns [][]string) {
	arguments := map[string]string{"input": harness.Script(turns...)}
	if x.conversation != "" {
		arguments["conversation"] = x.conversation
	}
	result := x.callAndDecide(ctx, "agent/agent", "agent", string(must(json.Marshal(arguments))(x.t)))
	x.conversation = result.Get("_meta.psych/conversation").Str
	x.decideForGroups()
}

// decideForGroups decides the waits for groups, about which the gateway does not ask, until every Run has finished.
func (x *trial) decideForGroups() {
	x.pollUntil("the Runs have finished", func() bool {
		runs := must(x.runtime.Runs().List(x.t.Context(), journal.Query{}))(x.t)
		for _, run := range runs {
			result, _ := x.runtime.Runs().Get(x.t.Context(), run.RunID) // an unfinished or aborted Run has an error
			if len(result.Waits) > 0 && result.Waits[0].Approvers != nil {
				x.decideAsApprover(run.RunID, result.Waits[0], result.Seq)
			}
		}
		return !slices.ContainsFunc(runs, func(run journal.Summary) bool { return !run.Status.Ended() })
	})
}

// callAndDecide calls a tool of the gateway, and decides the approvals that it elicits. It disconnects when ctx is done.
func (x *trial) callAndDecide(ctx context.Context, endpoint, tool, arguments string) gjson.Result {
	params := `"arguments":` + arguments
	for {
		got, err := x.postCall(ctx, client{token: x.token, spec: endpoint}, tool, params)
		if ctx.Err() != nil {
			return gjson.Result{}
		}
		check(x.t, err)
		result := gjson.Get(got.body, "result")
		state := result.Get("requestState").Str
		if state == "" {
			x.t.Logf("the gateway responded with %d %s", got.status, got.body)
			return result
		}
		id, _, _ := strings.Cut(state, "/")
		wait := x.waits(id)[0]
		action := "accept"
		if x.decide(wait) == deny {
			action = "decline"
		}
		params = fmt.Sprintf(`"arguments":%s,"requestState":%q,"inputResponses":{%q:{"action":%q}}`, arguments, state, wait.CallID, action)
	}
}
