package clients_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// siblings is the model of a root that calls the children "late" and "early", in that order. Each causes a wait, but
// the first only once it is released, or the second has its result.
type siblings struct {
	kind     waitkind.Kind
	released chan struct{}
	release  func()
}

func (s siblings) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	first := slices.IndexFunc(request.Messages, func(m model.Message) bool { return m.Role == model.RoleUser })
	task, later := request.Messages[first].Text, request.Messages[first+1:]
	switch {
	case len(later) > 0:
		s.release()
		var results []string
		for _, message := range later[1:] {
			results = append(results, message.Text)
		}
		return harness.Say(task + "(" + strings.Join(results, " ") + ")"), nil
	case task == "root":
		return model.Response{ToolCalls: []model.ToolCall{harness.Call("late", "child", `{"task":"late"}`), harness.Call("early", "child", `{"task":"early"}`)}}, nil
	case task == "late":
		select {
		case <-s.released:
		case <-ctx.Done():
			return model.Response{}, ctx.Err()
		}
	}
	call := harness.Call("c", "shop__refund", `{"order":"`+task+` order"}`)
	if s.kind == waitkind.Question {
		call = harness.Call("c", "ask_user", `{"question":"Which colour for the `+task+` order?","options":["red","blue"]}`)
	}
	return model.Response{ToolCalls: []model.ToolCall{call}}, nil
}

// newTree returns a client of [siblings], and the function that releases the late child.
func newTree(t *testing.T, kind waitkind.Kind) (*exchange, func()) {
	t.Parallel()
	port := siblings{kind: kind, released: make(chan struct{})}
	port.release = sync.OnceFunc(func() { close(port.released) })
	child := spec.Spec{Name: "child", Model: spec.Model{Model: "m"}, AskUser: true, MCPServers: waitServers(t)[:1]}
	f := serveWaits(t, harness.Agent(t, func(s *spec.Spec) {
		s.Name, s.Agents = "waits", []spec.Agent{{Name: "child", Description: "Helps.", Spec: &child}}
	}), port)
	return &exchange{waitFixture: &f, token: "approver", input: "root", thread: "t"}, port.release
}

func (e *exchange) awaitBothWaits() {
	harness.Eventually(e.t, "both children wait", func() bool {
		runs, err := e.runtime.Runs().Search(e.t.Context(), journal.Filter{Kind: journal.KindAgent})
		check(e.t, err)
		e.run = runs[0].RunID
		result, _ := e.runtime.Runs().Get(e.t.Context(), e.run) // an error gives no state
		return result.State == psych.StateSuspended && len(result.Waits) == 2
	})
}

func (e *exchange) wantEarlyDecided(response string) {
	e.t.Helper()
	if got := e.decision(); got == nil || got.CallID != "early" || !got.Approved {
		e.t.Fatalf("the decision is %+v, and the response %s", got, response)
	}
}

func TestTree_EveryProtocolDecidesWhileSiblingWorks(t *testing.T) {
	t.Parallel()
	for name, p := range agentProtocols {
		for kind, action := range map[waitkind.Kind]waitkind.Action{waitkind.Approval: waitkind.Approve, waitkind.Question: waitkind.Answer} {
			if p.exempt[string(kind)] != "" {
				continue
			}
			t.Run(name+"/"+string(kind), func(t *testing.T) {
				e, _ := newTree(t, kind)
				p.show(e)
				contains(t, e.text, "early order")
				response := p.decide(e, choice{action: action, text: "teal"})
				if e.wantEarlyDecided(response); name != "HTTP API" { // which does not follow the Run
					contains(t, response, "late order")
				}
			})
		}
	}
}

// A sibling's wait that appears while the user reads must not receive the user's reply.
func TestTree_ReplyAppliesToWaitThatWasShown(t *testing.T) {
	t.Parallel()
	a2aText := func(e *exchange, c choice) string {
		return e.a2a("SendMessage", object{"message": object{"messageId": "m", "taskId": e.run, "role": "ROLE_USER", "parts": []object{{"text": c.text}}}}).Raw
	}
	mcpInput := func(e *exchange, c choice) string {
		return e.mcp(object{}, object{"arguments": object{"run_id": e.run, "input": c.text}}).Raw
	}
	approve, answer := choice{action: waitkind.Approve, text: "approve"}, choice{action: waitkind.Answer, text: "teal"}
	for name, test := range map[string]struct {
		kind   waitkind.Kind
		choice choice
		show   func(*exchange)
		decide func(*exchange, choice) string
	}{
		"A2A approval": {waitkind.Approval, approve, showA2A, a2aText},
		"A2A answer":   {waitkind.Question, answer, showA2A, a2aText},
		"MCP answer":   {waitkind.Question, answer, showMCP, mcpInput},
		"AG-UI":        {waitkind.Approval, approve, showAGUI, decideAGUI},
		"AI SDK":       {waitkind.Question, answer, showAISDK, decideAISDK},
	} {
		t.Run(name, func(t *testing.T) {
			e, release := newTree(t, test.kind)
			test.show(e)
			contains(t, e.text, "early order")
			release()
			e.awaitBothWaits()
			response := test.decide(e, test.choice)
			e.wantEarlyDecided(response)
			contains(t, response, "late order")
		})
	}
}

func TestTree_SiblingsWaitLeavesMCPPromptOpen(t *testing.T) {
	e, release := newTree(t, waitkind.Question)
	var prompts atomic.Int32
	client := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, &mcp.ClientOptions{
		ElicitationHandler: func(_ context.Context, r *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
			answer := "pink"
			if strings.Contains(r.Params.Message, "early") {
				answer = "teal"
			}
			if prompts.Add(1) == 1 {
				release()
				e.awaitBothWaits()
			}
			return &mcp.ElicitResult{Action: "accept", Content: arguments{"answer": answer}}, nil
		},
	})
	session, err := client.Connect(t.Context(),
		&mcp.StreamableClientTransport{Endpoint: e.url + "/mcp/waits/agent", HTTPClient: httpClient(t, "ann"), DisableStandaloneSSE: true},
		&mcp.ClientSessionOptions{ProtocolVersion: protocolOlder})
	check(t, err)
	defer session.Close()
	mcpClient{session, t, "waits"}.call(arguments{"input": "root"}, false, "root(late(pink)", `The answer was "pink".] early(teal)`)
	equal(t, "prompts", prompts.Load(), 2)
}
