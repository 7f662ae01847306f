package models_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/journalfile"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var turnAcme = messages.Scope{Tenant: "acme", Principal: "ann"}

// port is a model that records its requests and responds by a function.
type port struct {
	respond  func(n int, request model.Request, onText func(string)) (model.Response, error)
	mu       sync.Mutex
	requests []model.Request
}

func (p *port) Generate(_ context.Context, request model.Request, onText func(string)) (model.Response, error) {
	p.mu.Lock()
	p.requests = append(p.requests, request)
	n := len(p.requests)
	p.mu.Unlock()
	return p.respond(n, request, onText)
}

// calling returns a model that calls a tool once and then repeats its result.
func calling(tool string) *port {
	return &port{respond: func(_ int, request model.Request, _ func(string)) (model.Response, error) {
		if last := request.Messages[len(request.Messages)-1]; last.Role == model.RoleTool {
			return model.Response{Text: last.Text}, nil
		}
		return model.Response{ToolCalls: []model.ToolCall{{ID: "c", Name: tool}}}, nil
	}}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func openStore(t testing.TB) journal.Store {
	store := must(sqlite.Open(t.Context(), journalfile.New(t)))
	t.Cleanup(func() { store.Close() })
	return store
}

func newTurnRuntime(t testing.TB, p *port, options psych.Options) *psych.Runtime {
	options.Model = psych.UseModel(p)
	options.Approvals = approval.Rules{Selectors: []string{}, Always: []string{"s__pay"}}
	if options.MCP == nil {
		options.MCP = &psych.MCP{}
	}
	return harness.Start(t, options)
}

func start(t testing.TB, runtime *psych.Runtime, fields string, options ...psych.StartOption) *psych.Run {
	return must(runtime.Start(t.Context(), turnAcme, must(spec.Parse("spec.yaml", []byte("name: a\n"+fields))), "go", options...))
}

const plain = "model: {model: m}\n"

func using(server *mcptest.Server, more string) string {
	return plain + fmt.Sprintf("mcp_servers: [{name: s, url: %q, %s}]\n", server.URL(), more)
}

func completed(t testing.TB, run *psych.Run) psych.Result {
	t.Helper()
	result, err := run.Wait(t.Context())
	if err != nil || result.State != journal.StateCompleted {
		t.Fatalf("run ended %q: %v", result.State, err)
	}
	return result
}

// first waits for a Run's first entry of a type.
func first[E journal.Entry](t testing.TB, run *psych.Run) (entry E) {
	t.Helper()
	for record := range run.Records() {
		if found, ok := record.Entry.(E); ok {
			return found
		}
	}
	t.Fatalf("run has no %s record", entry.Type())
	return entry
}
