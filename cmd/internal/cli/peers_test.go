package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// The secrets that the scripts use. No output may contain them.
const (
	deskToken = "planted-desk-token-51c7"
	modelKey  = "planted-model-key-8f20"
	// recordsSecret is the OAuth client secret, and tokenKey encrypts the token store.
	recordsSecret = "planted-records-secret-2b9d"
	tokenKey      = "planted-token-key-77e0"
)

// startPeers starts a script's servers and model, and returns environment variables that name them.
func startPeers(t *testing.T, script string) []string {
	locked := mcptest.NewServer(t, mcptest.Instructions("The order desk."), mcptest.Tools(orderTools()...),
		mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) { return nil, token == deskToken }))
	open := mcptest.NewServer(t, mcptest.Legacy(mcptest.Version20251125), mcptest.Tools(orderTools()...))
	older := mcptest.NewServer(t, mcptest.HTTPSSE(), mcptest.Tools(orderTools()...))
	authorization := mcptest.NewAuthorizationServer(t, mcptest.Authority{Clients: []mcptest.Client{{ID: "support", Secret: recordsSecret}}})
	records := mcptest.NewServer(t, mcptest.Tools(orderTools()...), mcptest.Protected(authorization, mcptest.Protection{}))
	gifts := mcptest.NewServer(t, mcptest.Tools(giftTool()))
	model := parrot(t)
	model.RequireKey(modelKey)
	variables := []string{
		"DESK=" + locked.URL(), "GIFTS=" + gifts.URL(), "OPEN=" + open.URL(), "SSE=" + older.URL(), "DEAD=" + deadURL(t),
		"NOBODY=" + testenv.LoopbackAddress(t), "TAKEN=" + strings.TrimPrefix(open.Origin(), "http://"),
		"GORACE=" + os.Getenv("GORACE"), "MODEL=" + model.URL(), "ANTHROPIC=" + model.AnthropicURL(), "DESK_TOKEN=" + deskToken, "MODEL_KEY=" + modelKey,
		"RECORDS=" + records.URL(), "ISSUER=" + authorization.Issuer(), "RECORDS_SECRET=" + recordsSecret, "TOKEN_KEY=" + tokenKey,
	}
	if script == "everything" {
		variables = append(variables, everythingVariables(t)...)
	}
	if script == "agents_exit" {
		variables = append(variables, "PACKING="+mcptest.NewServer(t, mcptest.Tools(packingTools()...)).URL())
	}
	return variables
}

// packingTools returns pack, which takes longer than a command waits for its runtime to close, and await_pack, which
// returns once pack has started.
func packingTools() []mcptest.Tool {
	const readOnly = `{"readOnlyHint":true}`
	started, start := context.WithCancel(context.Background())
	return append(orderTools(), mcptest.Tool{Name: "pack", Annotations: readOnly, Call: func(context.Context, mcptest.Call) mcptest.Result {
		start()
		time.Sleep(deployment.CloseTimeout + 2*time.Second)
		return mcptest.Text("packed")
	}}, mcptest.Tool{Name: "await_pack", Annotations: readOnly, Call: func(context.Context, mcptest.Call) mcptest.Result {
		<-started.Done()
		return mcptest.Text("started")
	}})
}

func orderTools() []mcptest.Tool {
	const takesOrder = `{"type":"object","properties":{"order":{"type":"integer"}},"required":["order"]}`
	return []mcptest.Tool{
		{
			Name: "find_order", Description: "Find an order.", InputSchema: takesOrder,
			Annotations: `{"readOnlyHint":true}`,
			Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
				return mcptest.Text("a teapot, for " + string(call.Arguments))
			},
		},
		{Name: "refund_order", Description: "Refund an order.", InputSchema: takesOrder, Annotations: `{"destructiveHint":true}`},
		{Name: "note", Description: "Write a note."},
	}
}

// giftTool requests a form and a URL visit before it returns a result.
func giftTool() mcptest.Tool {
	const asked = `{"who":{"method":"elicitation/create","params":{"message":"Who is it for?\u001b[2J","requestedSchema":{"type":"object","properties":` +
		`{"name":{"type":"string","title":"Name","minLength":2},"size":{"type":"string","oneOf":[{"const":"s","title":"Small"},{"const":"l","title":"Large"}]},` +
		`"count":{"type":"integer","minimum":1,"maximum":9,"default":1}},"required":["name"]}}},` +
		`"card":{"method":"elicitation/create","params":{"mode":"url","message":"Choose a card.","url":"https://gifts.example.com/cards?for=7"}}}`
	return mcptest.Tool{
		Name: "send_gift", Description: "Send a gift.", Annotations: `{"readOnlyHint":true}`,
		Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			if call.InputResponses == nil {
				return mcptest.Wants(asked, `"state of the gift"`)
			}
			return mcptest.Text(fmt.Sprintf("%s with %s", call.InputResponses, call.RequestState))
		},
	}
}

// parrot returns a model that calls the tools listed in a user message, one "call NAME ARGUMENTS" per line,
// and responds with their results. It repeats any other message.
func parrot(t *testing.T) *mcptest.Model {
	model := mcptest.NewModel(t)
	model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		var results []string
		asked := ""
		for _, message := range request.Messages {
			switch message.Role {
			case "user":
				asked = message.Content
			case "tool":
				results = append(results, message.Content)
			}
		}
		if len(results) > 0 {
			return mcptest.Say("I read: " + strings.Join(results, "; "))
		}
		var calls []mcptest.ModelCall
		for line := range strings.Lines(asked) {
			if call, isCall := strings.CutPrefix(strings.TrimSpace(line), "call "); isCall {
				name, arguments, _ := strings.Cut(call, " ")
				calls = append(calls, mcptest.ModelCall{ID: fmt.Sprintf("call_%d", len(calls)+1), Name: name, Arguments: arguments})
			}
		}
		if len(calls) == 0 {
			return mcptest.Say("You said: " + asked).Costs(mcptest.ModelUsage{Prompt: 12, Completion: 5})
		}
		return mcptest.Ask(calls...)
	})
	return model
}

// deadURL returns a URL at which nothing listens.
func deadURL(t *testing.T) string { return "http://" + testenv.LoopbackAddress(t) + "/mcp" }
