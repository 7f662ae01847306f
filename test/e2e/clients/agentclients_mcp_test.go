package clients_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

const protocolOlder, protocolNewest = "2025-11-25", "2026-07-28"

// mcpClient is the Go SDK's client of one Spec's agent.
type mcpClient struct {
	*mcp.ClientSession

	t    *testing.T
	spec string
}

type arguments = map[string]any

// alternating sends requests to the fixture's nodes in turn.
type alternating struct {
	http.RoundTripper

	nodes    [2]*protocolNode
	requests atomic.Int64
}

func (a *alternating) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host = strings.TrimPrefix(a.nodes[a.requests.Add(1)%2].url, "http://")
	return a.RoundTripper.RoundTrip(r)
}

// mcp connects to both nodes as if through a load balancer.
func (f *protocolFixture) mcp(token, spec, revision string, options *mcp.ClientOptions) mcpClient {
	client := httpClient(f.t, token)
	client.Transport = &alternating{RoundTripper: client.Transport, nodes: f.nodes}
	session, err := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, options).Connect(f.t.Context(),
		&mcp.StreamableClientTransport{Endpoint: f.nodes[0].url + "/mcp/" + spec + "/agent", HTTPClient: client, DisableStandaloneSSE: true},
		&mcp.ClientSessionOptions{ProtocolVersion: revision})
	check(f.t, err)
	f.t.Cleanup(func() { _ = session.Close() })
	return mcpClient{session, f.t, spec}
}

// call calls the agent and checks that the result's first text contains want.
func (c mcpClient) call(given arguments, failed bool, want ...string) *mcp.CallToolResult {
	c.t.Helper()
	result, err := c.CallTool(c.t.Context(), &mcp.CallToolParams{Name: c.spec, Arguments: given, Meta: mcp.Meta{"progressToken": 1}})
	check(c.t, err)
	equal(c.t, "isError", result.IsError, failed)
	contains(c.t, result.Content[0].(*mcp.TextContent).Text, want...)
	return result
}

func inRevisions(t *testing.T, test func(t *testing.T, f *protocolFixture, revision string), revisions ...string) {
	t.Parallel()
	for _, revision := range append(revisions, protocolOlder, protocolNewest) {
		t.Run(revision, func(t *testing.T) { test(t, newProtocolFixture(t), revision) })
	}
}

func TestMCP_ConversesWithProgress(t *testing.T) {
	inRevisions(t, func(t *testing.T, f *protocolFixture, revision string) {
		var reported atomic.Bool
		client := f.mcp("ann", "support", revision, &mcp.ClientOptions{
			ProgressNotificationHandler: func(_ context.Context, r *mcp.ProgressNotificationClientRequest) {
				reported.CompareAndSwap(false, r.Params.Message == "Calling crm__read")
			},
		})
		tools, err := client.ListTools(t.Context(), nil)
		check(t, err)
		equal(t, "tools", fmt.Sprint(len(tools.Tools), " ", tools.Tools[0].Name, " ", tools.Tools[0].OutputSchema), "1 support <nil>")
		first := client.call(arguments{"input": "read"}, false, "Result: read done")
		harness.Eventually(t, "the tool call is reported", reported.Load)
		conversation := first.Meta["psych/conversation"].(string)
		contains(t, first.Content[1].(*mcp.TextContent).Text, conversation)
		client.call(arguments{"input": "again", "conversation": conversation}, false, "read | again")
		client.call(arguments{"input": "refuse"}, true, "not allowed")
	}, "2024-11-05", "2025-03-26", "2025-06-18")
}

func TestMCP_ReturnsStructuredOutput(t *testing.T) {
	inRevisions(t, func(t *testing.T, f *protocolFixture, revision string) {
		client := f.mcp("ann", "typed", revision, nil)
		tools, err := client.ListTools(t.Context(), nil)
		check(t, err)
		contains(t, fmt.Sprint(tools.Tools[0].OutputSchema), "integer")
		output, err := json.Marshal(client.call(arguments{"input": `{"id":7}`}, false, `{"id":7}`).StructuredContent)
		check(t, err)
		equal(t, "structured content", string(output), `{"id":7}`)
	})
}

// answering returns the options of a client that gives the answers in turn. "accept" and "decline" are actions.
func answering(t *testing.T, answers ...string) *mcp.ClientOptions {
	var asked atomic.Int64
	return &mcp.ClientOptions{ElicitationHandler: func(_ context.Context, r *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
		n := int(asked.Add(1))
		if n > len(answers) {
			t.Errorf("unexpected prompt %q", r.Params.Message)
			return &mcp.ElicitResult{Action: "cancel"}, nil
		}
		if answer := answers[n-1]; answer != "accept" && answer != "decline" {
			return &mcp.ElicitResult{Action: "accept", Content: arguments{"answer": answer}}, nil
		}
		contains(t, r.Params.Message, "requires approval")
		return &mcp.ElicitResult{Action: answers[n-1]}, nil
	}}
}

func TestMCP_ElicitsApprovalsAndAnswers(t *testing.T) {
	inRevisions(t, func(t *testing.T, f *protocolFixture, revision string) {
		client := f.mcp("approver", "support", revision, answering(t, "accept", "decline", "red", "blue"))
		client.call(arguments{"input": "write and drop"}, false, "write done")
		equal(t, "calls", f.ledger.Ran(), [3]int32{0, 1, 0})
		client.call(arguments{"input": "ask twice"}, false, "Result: red, blue")
	}, "2025-06-18")
}

func TestMCP_NamesWaitThatClientCannotResolve(t *testing.T) {
	inRevisions(t, func(t *testing.T, f *protocolFixture, revision string) {
		withoutRole, withoutElicitation := f.mcp("ann", "support", revision, answering(t)), f.mcp("approver", "support", revision, nil)
		for i, client := range []mcpClient{withoutRole, withoutElicitation} {
			id := client.call(arguments{"input": "write"}, true, "waits for approval", "crm__write").Meta["psych/run"].(string)
			client.call(arguments{"run_id": id, "input": "approve"}, true, "not waiting for an answer")
			client.call(arguments{"run_id": id, "input": ""}, true, id+" waits for approval")
			equal(t, "writes before the approval", int(f.ledger.Writes.Load()), i)
			equal(t, "approval", f.send("boss", http.MethodPost, f.nodes[0].url+"/v1/runs/"+id+"/approve", "{}").status, http.StatusOK)
			client.call(arguments{"run_id": id, "input": ""}, false, "Result: write done")
		}
		id := withoutElicitation.call(arguments{"input": "ask"}, true, "Which colour?").Meta["psych/run"]
		withoutElicitation.call(arguments{"run_id": id, "input": "red"}, false, "Result: red")
	})
}

func TestMCP_WithdrawsPromptThatWasDecidedElsewhere(t *testing.T) {
	f := newProtocolFixture(t)
	decideElsewhere := func(ctx context.Context, _ *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
		if err := f.nodes[0].runtime.Runs().Approve(ctx, f.runs()[0].RunID, "", "boss"); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	f.mcp("approver", "support", protocolOlder, &mcp.ClientOptions{ElicitationHandler: decideElsewhere}).call(arguments{"input": "write"}, false, "write done")
}

func TestMCP_CancellationCancelsRun(t *testing.T) {
	inRevisions(t, func(t *testing.T, f *protocolFixture, revision string) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		client := f.mcp("ann", "support", revision, &mcp.ClientOptions{
			ProgressNotificationHandler: func(context.Context, *mcp.ProgressNotificationClientRequest) { cancel() },
		})
		_, err := client.CallTool(ctx, &mcp.CallToolParams{Name: "support", Arguments: arguments{"input": "hold"}, Meta: mcp.Meta{"progressToken": 1}})
		wantError(t, err, context.Canceled)
		f.awaitNewest("aborted")
	})
}

func TestMCP_RunOutlastsShutdownAndRevocation(t *testing.T) {
	inRevisions(t, func(t *testing.T, f *protocolFixture, revision string) {
		onProgress := func(do func()) *mcp.ClientOptions {
			return &mcp.ClientOptions{ProgressNotificationHandler: func(context.Context, *mcp.ProgressNotificationClientRequest) { do() }}
		}
		revoked := f.mcp("bob", "support", revision, onProgress(func() { f.revoked.Store("bob", true) }))
		if _, err := revoked.CallTool(t.Context(), &mcp.CallToolParams{Name: "support", Arguments: arguments{"input": "hold"}, Meta: mcp.Meta{"progressToken": 1}}); err == nil {
			t.Error("the call outlasted its token")
		}
		f.releaseModel()
		f.awaitNewest("completed")

		client := f.mcp("ann", "support", revision, onProgress(func() { f.nodes[0].shutDown(); f.nodes[1].shutDown() }))
		id := client.call(arguments{"input": "hold"}, true, "has not finished yet").Meta["psych/run"]
		f.releaseModel()
		f.awaitNewest("completed")
		client.call(arguments{"run_id": id, "input": ""}, false, "first half, second half")
	})
}

func TestMCP_RepeatedKeyStartsNoSecondRun(t *testing.T) {
	f := newProtocolFixture(t)
	const call = `{"name":"support","arguments":{"input":"read"}`
	first := f.rpc("ann", "/mcp/support/agent", "tools/call", call+`,"_meta":{"psych/idempotency-key":"k"}}`)
	second := f.rpc("ann", "/mcp/support/agent", "tools/call", call+`}`, "Idempotency-Key", "k")
	contains(t, first.Raw, "read done")
	equal(t, "repeated result", second.Raw, first.Raw)
	equal(t, "runs", len(f.runs()), 1)
}

func TestMCP_AuthorizationMatrix(t *testing.T) {
	f := newProtocolFixture(t)
	owner := f.mcp("ann", "support", protocolNewest, nil)
	id := owner.call(arguments{"input": "write"}, true).Meta["psych/run"].(string)
	run := f.send("ann", http.MethodGet, f.nodes[0].url+"/v1/runs/"+id, "")
	accept := func(token, spec string) response {
		return f.rpc(token, "/mcp/"+spec+"/agent", "tools/call", fmt.Sprintf(
			`{"name":%q,"requestState":"%s/%s","inputResponses":{%s:{"action":"accept"}},"_meta":{%q:%q,%q:{"elicitation":{}}}}`,
			spec, id, run.Get("seq"), run.Get("waits.0.call_id").Raw, mcp.MetaKeyProtocolVersion, protocolNewest, mcp.MetaKeyClientCapabilities,
		), "Mcp-Protocol-Version", protocolNewest, "Mcp-Method", "tools/call", "Mcp-Name", spec)
	}
	for token, spec := range map[string]string{"bob": "support", "boss": "support", "globex": "support", "approver": "other"} {
		client := f.mcp(token, spec, protocolNewest, nil)
		client.call(arguments{"run_id": id, "input": ""}, true, "the agent has no run")
		client.call(arguments{"conversation": id, "input": "hi"}, true, "there is no conversation")
		equal(t, "requestState of "+token, accept(token, spec).outcome(), "400 -32602")
	}
	contains(t, accept("ann", "support").Get("result.content.0.text").Str, "waits for approval")
	for _, method := range []string{"initialize", "server/discover", "tools/list", "tools/call", "subscriptions/listen", "ping"} {
		for _, token := range []string{"", "unknown"} {
			got := f.rpc(token, "/mcp/support/agent", method, "{}")
			equal(t, method+" without a valid token", got.status, http.StatusUnauthorized)
			contains(t, got.header.Get("WWW-Authenticate"), `/.well-known/oauth-protected-resource/mcp/support/agent"`)
		}
		equal(t, method+" of a missing Spec", f.rpc("ann", "/mcp/missing/agent", method, "{}").status, http.StatusNotFound)
	}
	metadata := f.send("", http.MethodGet, f.nodes[0].url+"/.well-known/oauth-protected-resource/mcp/support/agent", "")
	equal(t, "resource", metadata.Get("resource").Str, f.nodes[0].url+"/mcp/support/agent")
	equal(t, "one of the agent's own tools", f.rpc("approver", "/mcp/support/agent", "tools/call", `{"name":"crm__write"}`).outcome(), "200 -32602")
	owner.call(arguments{"task": "hi"}, true, "the arguments are")
	owner.call(nil, true, "input is missing")
	equal(t, "runs and writes", fmt.Sprint(len(f.runs()), f.ledger.Writes.Load()), "1 0")

	contains(t, accept("approver", "support").Get("result.content.0.text").Str, "write done")
}
