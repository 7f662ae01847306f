package bench_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

const python = "/usr/bin/python3"

// lookupCalls is the number of calls, both with and without a program.
const lookupCalls = 40

func TestProgram_SavesPromptBytes(t *testing.T) {
	inOne, turns := promptBytes(t, true)
	oneByOne, each := promptBytes(t, false)
	if turns != 2 || each != lookupCalls+1 {
		t.Errorf("%d turns with a program and %d without, want 2 and %d", turns, each, lookupCalls+1)
	}
	if inOne > oneByOne/10 {
		t.Errorf("%.0f bytes with a program and %.0f without, want at most a tenth", inOne, oneByOne)
	}
}

// promptBytes executes a Run that makes the calls, and returns the total size and number of its model
// requests.
func promptBytes(t testing.TB, program bool) (bytes float64, turns int) {
	t.Helper()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{
		Name: "lookup", Description: "The price of an article.", Annotations: `{"readOnlyHint":true}`,
		InputSchema: `{"type":"object","properties":{"sku":{"type":"integer"}},"required":["sku"]}`,
		Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			return mcptest.Text(fmt.Sprintf("the price of %s is 12.50", call.Arguments))
		},
	}))
	endpoint := mcptest.NewModel(t)
	endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		made := 0
		for _, message := range request.Messages {
			if message.Role == "tool" {
				made++
			}
		}
		switch {
		case program && made == 0:
			arguments, _ := json.Marshal(map[string]string{"code": fmt.Sprintf(
				"prices = [await shop__lookup(sku=n) for n in range(%d)]\nlen(prices)", lookupCalls)})
			return mcptest.Ask(mcptest.ModelCall{ID: "p", Name: "run_code", Arguments: string(arguments)})
		case !program && made < lookupCalls:
			return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("call_", made), Name: "shop__lookup", Arguments: fmt.Sprintf(`{"sku":%d}`, made)})
		default:
			return mcptest.Say("done")
		}
	})
	runtime, err := psych.New(psych.Options{
		Model: psych.OpenAI(endpoint.URL(), nil), MCP: &psych.MCP{}, Egress: loopback, Sandbox: bubblewrap.New(bubblewrap.Options{Python: python}),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.Close(context.WithoutCancel(t.Context()))
	version, err := spec.New(spec.Spec{
		Name: "bench", Model: spec.Model{Model: "gpt-5"}, CodeExecution: &spec.CodeExecution{}, Limits: spec.Limits{MaxTurns: 100},
		MCPServers: []spec.Server{{Name: "shop", URL: server.URL()}},
	})
	if err != nil {
		t.Fatal(err)
	}
	run, err := runtime.Start(t.Context(), messages.Scope{Tenant: "acme"}, version, "What do they cost?")
	if err != nil {
		t.Fatal(err)
	}
	for record := range run.Records() {
		if answered, ok := record.Entry.(journal.ModelCallFinished); ok {
			bytes += float64(answered.RequestBytes)
			turns++
		}
	}
	if called := len(server.Requests("tools/call")); called != lookupCalls {
		t.Fatalf("%d calls were made", called)
	}
	return bytes, turns
}
