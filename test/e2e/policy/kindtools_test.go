package policy_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// The words that a call can have.
const (
	first, second = "crimson", "azure"
	// hanging blocks until the call is cancelled, large has a result of largeBytes, and quoting has the credential in
	// its result.
	hanging, large, quoting = "hanging", "voluminous", "quoting"
)

const (
	credential = "credential-of-acme"
	largeBytes = 48 << 10
	echoSchema = `{"type":"object","properties":{"q":{"type":"string"}}}`
)

var (
	words   = []string{first, second, hanging, large, quoting}
	anyWord = regexp.MustCompile(strings.Join(words, "|"))
)

func resultOf(word string) string {
	switch word {
	case large:
		line := "result-of-" + large + "\n"
		return strings.Repeat(line, largeBytes/len(line))
	case quoting:
		return "result-of-" + quoting + " " + credential
	default:
		return "result-of-" + word
	}
}

// respond implements every tool that runs outside the Run, for the word in a request.
func (w *world) respond(ctx context.Context, request string) string {
	word := anyWord.FindString(request)
	w.executions.Add(1)
	if word == hanging {
		w.blocked.Add(1)
		defer w.blocked.Add(-1)
		<-ctx.Done()
	}
	return resultOf(word)
}

// newServer starts an MCP server. Besides echo, it has the results of all words where the built-in tools find them:
// in the descriptions of tools, and in the part of dump's result that the model does not see.
func (w *world) newServer() *mcptest.Server {
	padding := strings.Repeat("padding\n", 2<<10)
	tools, dump := []mcptest.Tool{harness.Tool("source", nil), harness.Tool("probe", nil)}, padding
	for _, word := range words {
		dump += resultOf(word) + "\n"
		tools = append(tools, mcptest.Tool{Name: word, Description: resultOf(word)})
	}
	return mcptest.NewServer(w.t, mcptest.Tools(append(tools,
		harness.Tool("dump", func(mcptest.Call) mcptest.Result { return mcptest.Text(dump + padding) }),
		mcptest.Tool{Name: "echo", InputSchema: echoSchema, Call: func(ctx context.Context, call mcptest.Call) mcptest.Result {
			return mcptest.Text(w.respond(ctx, string(call.Arguments)))
		}},
	)...))
}

func (w *world) server(alias string, preload bool) spec.Server {
	server := spec.Server{Name: alias, URL: w.serverURL, Credential: "token", Preload: &preload}
	if preload {
		server.Allow = []string{"source", "probe", "dump", "echo"}
	}
	return server
}

func (w *world) peer(alias string) spec.Peer {
	return spec.Peer{Name: alias, URL: newPeerServer(w.t, w.respond), Credential: "token"}
}

// newPeerServer starts an A2A agent that responds with a message, and returns its URL.
func newPeerServer(t testing.TB, respond func(ctx context.Context, task string) string) string {
	server := nettest.NewServer(t, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprintf(out, `{"name":"n","supportedInterfaces":[{"url":"http://%s/rpc","protocolBinding":"JSONRPC","protocolVersion":"1.0"}]}`, r.Host)
			return
		}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(out, `{"jsonrpc":"2.0","id":%s,"result":{"message":{"parts":[{"text":%q}]}}}`,
			gjson.GetBytes(body, "id").Raw, respond(r.Context(), gjson.GetBytes(body, "params.message.parts.0.text").Str))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// step is one call of a plan.
type step struct{ Name, Arguments string }

// plan encodes calls as the input of a Run, the task of a sub-agent or the code of a program.
func plan(steps ...step) string {
	encoded, _ := json.Marshal(steps)
	return string(encoded)
}

// Generate implements a model that makes the calls of a plan, one in each turn, and then repeats the last result.
// A call has the name of its tool as its ID. For any other input, the model responds as a tool does.
func (w *world) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if strings.Contains(fmt.Sprint(request), credential) {
		w.t.Error("the model received the credential")
	}
	var steps []step
	if input := request.Messages[0].Text; json.Unmarshal([]byte(input), &steps) != nil {
		return harness.Say(w.respond(ctx, input)), ctx.Err()
	}
	turn := 0
	for _, message := range request.Messages {
		if message.Role == model.RoleAssistant {
			turn++
		}
	}
	if turn == len(steps) {
		return harness.Say(request.Messages[len(request.Messages)-1].Text), nil
	}
	return harness.Ask(harness.Call(steps[turn].Name, steps[turn].Name, steps[turn].Arguments)), nil
}

// planSandbox runs a plan instead of Python, and prints the last result. Unlike a process, it works in virtual time.
// For any other code it responds as a tool does.
type planSandbox struct{ *world }

func (planSandbox) Usable(context.Context) error { return nil }

func (s planSandbox) Run(ctx context.Context, program sandbox.Program, ask func(sandbox.Call)) (result sandbox.Result, _ error) {
	var steps []step
	if json.Unmarshal([]byte(program.Code), &steps) != nil {
		return sandbox.Result{Stdout: s.respond(ctx, program.Code)}, ctx.Err()
	}
	for i, step := range steps {
		answers := make(chan sandbox.Answer, 1)
		ask(sandbox.Call{N: i + 1, Name: step.Name, Arguments: []byte(step.Arguments), Answer: func(answer sandbox.Answer) {
			select {
			case answers <- answer:
			default:
			}
		}})
		select {
		case answer := <-answers:
			result.Stdout = answer.Text
		case <-ctx.Done():
			return result, ctx.Err()
		}
	}
	return result, nil
}
