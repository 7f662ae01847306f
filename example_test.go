package psych_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// weather starts an MCP server on loopback.
func weather() (url string, stop func()) {
	server := mcp.NewServer(&mcp.Implementation{Name: "weather", Version: "1"}, nil)
	type place struct {
		City string `json:"city"`
	}
	mcp.AddTool(server, &mcp.Tool{
		Name: "forecast", Description: "Returns tomorrow's weather.",
		Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true},
	}, func(_ context.Context, _ *mcp.CallToolRequest, in place) (*mcp.CallToolResult, any, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "sun over " + in.City}}}, nil, nil
	})
	listening := httptest.NewServer(mcp.NewStreamableHTTPHandler(
		func(*http.Request) *mcp.Server { return server }, nil))
	return listening.URL, func() {
		for session := range server.Sessions() {
			_ = session.Close()
		}
		listening.Close()
	}
}

// A Run calls an MCP tool and returns the model's final response.
func Example() {
	url, stop := weather()
	defer stop()
	ctx := context.Background()

	runtime, err := psych.New(psych.Options{
		// In production:
		// psych.Endpoint{BaseURL: "https://api.openai.com/v1", Key: psych.KeyFromEnv("OPENAI_API_KEY")}.OpenAIResponses()
		Model: psych.UseModel(scripted.New(
			scripted.Turn{ToolCalls: []scripted.Call{{Name: "weather__forecast", Arguments: map[string]any{"city": "Oslo"}}}},
			scripted.Turn{Expect: "sun over Oslo", Text: "Take no umbrella."},
		)),
		MCP: &psych.MCP{},
		// By default, egress allows only HTTPS to public addresses.
		Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = runtime.Close(ctx) }()

	version, err := spec.New(spec.Spec{
		Name: "packing", Model: spec.Model{Model: "any"},
		MCPServers: []spec.Server{{Name: "weather", URL: url}},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	ann := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"})
	id, err := ann.Admit(ctx, version, "Do I need an umbrella in Oslo?")
	if err != nil {
		fmt.Println(err)
		return
	}
	result, err := ann.Wait(ctx, id)
	fmt.Println(result.State+":", result.Text, err)
	// Output: completed: Take no umbrella. <nil>
}

// A host tool is a Go function with typed arguments.
func ExampleNewTool() {
	type order struct {
		Number string `json:"number" jsonschema:"the order's number"`
	}
	lookup := psych.NewTool("lookup_order", "Finds an order.",
		func(_ context.Context, scope psych.Scope, in order) (string, error) {
			return fmt.Sprintf("order %s of %s has shipped", in.Number, scope.Tenant), nil
		}).ReadOnly()

	ctx := context.Background()
	runtime, err := psych.New(psych.Options{
		Tools: []psych.HostTool{lookup},
		Model: psych.UseModel(scripted.New(
			scripted.Turn{ToolCalls: []scripted.Call{{Name: "lookup_order", Arguments: map[string]any{"number": "7"}}}},
			scripted.Turn{Text: "It has shipped."},
		)),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = runtime.Close(ctx) }()
	version, err := psych.ParseSpec("support.yaml", []byte("name: support\nmodel: {model: any}\ntools: [lookup_order]"))
	if err != nil {
		fmt.Println(err)
		return
	}
	ann := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"})
	id, err := ann.Admit(ctx, version, "Where is order 7?")
	if err != nil {
		fmt.Println(err)
		return
	}
	for event, err := range ann.Events(ctx, id, 0) {
		if err != nil {
			fmt.Println(err)
			return
		}
		if call, ok := event.Record.Entry.(journal.ToolCallFinished); ok {
			fmt.Println(call.Result)
		}
	}
	// Output: order 7 of acme has shipped
}

// Tools lists the tools that a Run would be offered, and why others are excluded.
func ExampleRuntime_Tools() {
	url, stop := weather()
	defer stop()
	ctx := context.Background()
	runtime, err := psych.New(psych.Options{
		MCP:     &psych.MCP{},
		Egress:  egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
		Tenants: map[string]psych.Tenant{"globex": {Allow: map[string][]string{"weather": {"history"}}}},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = runtime.Close(ctx) }()
	version, err := spec.New(spec.Spec{
		Name: "packing", Model: spec.Model{Model: "any"},
		MCPServers: []spec.Server{{Name: "weather", URL: url}},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, tenant := range []string{"acme", "globex"} {
		shown, err := runtime.Tools(ctx, psych.Scope{Tenant: tenant}, version)
		if err != nil {
			fmt.Println(err)
			return
		}
		for _, tool := range shown.Tools {
			fmt.Printf("%s: %s callable=%v excluded_by=%q\n", tenant, tool.Name, tool.Callable, tool.ExcludedBy)
		}
	}
	// Output:
	// acme: weather__forecast callable=true excluded_by=""
	// globex: weather__forecast callable=false excluded_by="tenant"
}

// A call that needs approval suspends its Run. After the decision, any process can resume it.
func ExampleRuntime_AsApprover() {
	ctx := context.Background()
	directory, err := os.MkdirTemp("", "runs")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = os.RemoveAll(directory) }()
	// In production also: postgres.Open(ctx, "postgres://psych@db.example.com/runs").
	store, err := sqlite.Open(ctx, filepath.Join(directory, "runs.db"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = store.Close() }()

	type order struct {
		Number int `json:"number"`
	}
	refund := psych.NewTool("refund", "Refunds an order.",
		func(_ context.Context, _ psych.Scope, in order) (string, error) {
			return fmt.Sprintf("order %d is refunded", in.Number), nil
		})
	runtime, err := psych.New(psych.Options{
		Store: store,
		Tools: []psych.HostTool{refund},
		Model: psych.UseModel(scripted.New(
			scripted.Turn{ToolCalls: []scripted.Call{{Name: "refund", Arguments: map[string]any{"number": 7}}}},
			scripted.Turn{Text: "You have your money back."},
		)),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = runtime.Close(ctx) }()
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "any"}, Tools: []string{"refund"}})
	if err != nil {
		fmt.Println(err)
		return
	}
	go func() { _ = runtime.Serve(ctx) }() // returns when the runtime is closed

	// Repeating Admit with the same key returns the existing Run.
	ann := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"})
	id := orPanic(ann.Admit(ctx, version, "Refund order 7.", psych.Key("letter-4711")))
	result, err := ann.Wait(ctx, id)
	fmt.Println(result.State, err)

	wait := result.Waits[0]
	fmt.Println("approve", wait.Name, string(wait.Arguments)+"?")
	bob := runtime.AsApprover(psych.Scope{Tenant: "acme", Principal: "bob"})
	if err := bob.Approve(ctx, id, wait.CallID, psych.Seen(result.Seq)); err != nil {
		fmt.Println(err)
		return
	}
	result, err = ann.Wait(ctx, id)
	fmt.Println(result.State+":", result.Text, err)
	// Output:
	// suspended <nil>
	// approve refund {"number":7}?
	// completed: You have your money back. <nil>
}

// Pass the function to [psych.OpenAI] or [psych.Anthropic], which call it for each request.
func ExampleKeyFromEnv() {
	key := psych.KeyFromEnv("EXAMPLE_API_KEY")
	_, err := key(context.Background())
	fmt.Println(err)
	// Output: environment variable EXAMPLE_API_KEY is unset or empty; set it to the model's API key
}

// orPanic keeps the examples short. A real program handles the error.
func orPanic[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A Spec with a mistake is rejected with its file and line.
func ExampleParseSpec() {
	version := orPanic(psych.ParseSpec("support.yaml", []byte("name: support\nmodel: gpt-6.2-sol\n")))
	fmt.Println(version.Name())

	_, err := psych.ParseSpec("support.yaml", []byte("name: support\nmodel: gpt-6.2-sol\ninstruction: Help.\n"))
	fmt.Println(err)
	// Output:
	// support
	// support.yaml:3: the document has no field "instruction"; did you mean "instructions"?
}

// Stream yields a response while the model writes it.
func ExampleUser_Stream() {
	ctx := context.Background()
	runtime := orPanic(psych.New(psych.Options{Model: psych.UseModel(scripted.New(scripted.Turn{Text: "Hello, Ann."}))}))
	defer func() { _ = runtime.Close(ctx) }()
	version := orPanic(psych.ParseSpec("greeter.yaml", []byte("{name: greeter, model: any}")))

	ann := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"})
	id := orPanic(ann.Admit(ctx, version, "Hi!"))
	for update, err := range ann.Stream(ctx, id) {
		if err != nil {
			panic(err)
		}
		fmt.Print(update.Text)
	}
	// Output: Hello, Ann.
}

// A callback needs Start, which executes the Run in this process. Most programs use [psych.User.Stream] instead.
func ExampleOnText() {
	ctx := context.Background()
	runtime := orPanic(psych.New(psych.Options{Model: psych.UseModel(scripted.New(scripted.Turn{Text: "Hello, Ann."}))}))
	defer func() { _ = runtime.Close(ctx) }()
	version := orPanic(psych.ParseSpec("greeter.yaml", []byte("{name: greeter, model: any}")))

	run := orPanic(runtime.Start(ctx, psych.Scope{Tenant: "acme", Principal: "ann"}, version, "Hi!",
		psych.OnText(func(delta string) { fmt.Print(delta) })))
	orPanic(run.Wait(ctx))
	// Output: Hello, Ann.
}

// An output schema makes a Run return validated JSON.
func ExampleOutputSchema() {
	type triage struct {
		Team   string `json:"team"`
		Urgent bool   `json:"urgent"`
	}
	ctx := context.Background()
	runtime := orPanic(psych.New(psych.Options{
		Model: psych.UseModel(scripted.New(scripted.Turn{Text: `{"team": "billing", "urgent": true}`})),
	}))
	defer func() { _ = runtime.Close(ctx) }()
	version := orPanic(spec.New(spec.Spec{
		Name: "triage", Model: spec.Model{Model: "any"}, OutputSchema: orPanic(psych.OutputSchema[triage]()),
	}))

	ann := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"})
	id := orPanic(ann.Admit(ctx, version, "I was charged twice!"))
	result := orPanic(ann.Wait(ctx, id))
	ticket, err := psych.Output[triage](result)
	fmt.Printf("%+v %v\n", ticket, err)
	// Output: {Team:billing Urgent:true} <nil>
}

// Send adds messages to a conversation. The ID of any of its Runs identifies it.
func ExampleUser_Send() {
	ctx := context.Background()
	runtime := orPanic(psych.New(psych.Options{Model: psych.UseModel(scripted.New(
		scripted.Turn{Text: "Which order?"},
		scripted.Turn{Text: "Order 7 has shipped."},
	))}))
	defer func() { _ = runtime.Close(ctx) }()
	version := orPanic(psych.ParseSpec("support.yaml", []byte("{name: support, model: any}")))

	ann := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"})
	id := ""
	for _, message := range []string{"Where is my order?", "Number 7."} {
		id = orPanic(ann.Send(ctx, id, version, message))
		orPanic(ann.Wait(ctx, id))
	}
	for exchange, err := range ann.Conversation(ctx, id) {
		fmt.Println(exchange.Input, "->", exchange.Result.Text, err)
	}

	// For any other Scope, the conversation does not exist.
	_, err := runtime.As(psych.Scope{Tenant: "globex", Principal: "ann"}).Send(ctx, id, version, "And mine?")
	fmt.Println(strings.ReplaceAll(err.Error(), id, "ID"))
	// Output:
	// Where is my order? -> Which order? <nil>
	// Number 7. -> Order 7 has shipped. <nil>
	// there is no conversation ID
}

// Admit queues a Run in the store, and any process that calls Serve executes it.
func ExampleRuntime_Serve() {
	ctx := context.Background()
	directory := orPanic(os.MkdirTemp("", "runs"))
	defer func() { _ = os.RemoveAll(directory) }()
	store := orPanic(sqlite.Open(ctx, filepath.Join(directory, "runs.db")))
	defer func() { _ = store.Close() }()
	runtime := orPanic(psych.New(psych.Options{Store: store, Model: psych.UseModel(scripted.New(scripted.Turn{Text: "Done."}))}))
	defer func() { _ = runtime.Close(ctx) }()

	serving, stop := context.WithCancel(ctx)
	var worker sync.WaitGroup
	worker.Go(func() { _ = runtime.Serve(serving) })
	defer worker.Wait()
	defer stop()

	version := orPanic(psych.ParseSpec("report.yaml", []byte("{name: report, model: any}")))
	acme := runtime.As(psych.Scope{Tenant: "acme"})
	id := orPanic(acme.Admit(ctx, version, "Write the weekly report."))
	result := orPanic(acme.Wait(ctx, id))
	fmt.Println(result.State+":", result.Text)
	// Output: completed: Done.
}

// Search finds stored Runs, here by their metadata.
func ExampleRuns_Search() {
	ctx := context.Background()
	runtime := orPanic(psych.New(psych.Options{Model: psych.UseModel(scripted.New(scripted.Turn{Text: "Done."}))}))
	defer func() { _ = runtime.Close(ctx) }()
	version := orPanic(psych.ParseSpec("support.yaml", []byte("{name: support, model: any}")))
	acme := runtime.As(psych.Scope{Tenant: "acme"})
	for _, ticket := range []string{"4711", "4712"} {
		id := orPanic(acme.Admit(ctx, version, "Answer ticket "+ticket+".", psych.Metadata(map[string]string{"ticket": ticket})))
		orPanic(acme.Wait(ctx, id))
	}

	filter := journal.Filter{Query: journal.Query{Tenant: "acme"}, Metadata: map[string]string{"ticket": "4711"}}
	for _, run := range orPanic(runtime.Runs().Search(ctx, filter)) {
		fmt.Println(run.Status+":", run.InputPreview)
	}
	// Output: completed: Answer ticket 4711.
}

// staffOnly is a policy that allows the calls of one user, and denies all others.
type staffOnly struct{ user string }

func (s staffOnly) Decide(_ context.Context, call approval.Call) (approval.Verdict, error) {
	if call.Scope.Principal == s.user {
		return approval.Verdict{Action: approval.Allow}, nil
	}
	return approval.Verdict{Action: approval.Deny, Reason: "only staff may do this"}, nil
}

// A policy decides each tool call in Go.
func Example_policy() {
	ctx := context.Background()
	restock := psych.NewTool("restock", "Orders new stock.",
		func(context.Context, psych.Scope, struct{}) (string, error) { return "ordered", nil })
	runtime := orPanic(psych.New(psych.Options{
		Tools:  []psych.HostTool{restock},
		Policy: staffOnly{user: "ann"},
		Model:  psych.UseModel(scripted.New(scripted.Turn{ToolCalls: []scripted.Call{{Name: "restock"}}}, scripted.Turn{Text: "Done."})),
	}))
	defer func() { _ = runtime.Close(ctx) }()
	version := orPanic(psych.ParseSpec("stock.yaml", []byte("{name: stock, model: any, tools: [restock]}")))

	for _, name := range []string{"ann", "bob"} {
		user := runtime.As(psych.Scope{Tenant: "acme", Principal: name})
		id := orPanic(user.Admit(ctx, version, "Restock teapots."))
		for event, err := range user.Events(ctx, id, 0) {
			if err != nil {
				panic(err)
			}
			if call, ok := event.Record.Entry.(journal.ToolCallFinished); ok {
				fmt.Println(name+":", call.Outcome)
			}
		}
	}
	// Output:
	// ann: ok
	// bob: refused
}
