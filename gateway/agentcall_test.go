package gateway

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// tenantDoor admits every request, for the tenant that its Tenant header names.
type tenantDoor struct{}

func (tenantDoor) Admit(r *http.Request) (access.Caller, error) {
	return access.Caller{Scope: psych.Scope{Tenant: r.Header.Get("Tenant"), Principal: "ann"}}, nil
}

func (tenantDoor) Refuse(w http.ResponseWriter, _ *http.Request, err error) {
	http.Error(w, err.Error(), http.StatusForbidden)
}

// brokenSearch is a store whose searches fail.
type brokenSearch struct{ *memory.Store }

func (brokenSearch) Search(context.Context, journal.Filter) ([]journal.RunInfo, error) {
	return nil, errors.New("cannot open /var/lib/runs.db")
}

func newAgentGateway(t *testing.T, store journal.Store, logger *zap.Logger) *Gateway {
	t.Helper()
	runtime, err := psych.New(psych.Options{Model: psych.UseModel(scripted.New()), Store: store, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := runtime.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}})
	if err != nil {
		t.Fatal(err)
	}
	return New(Options{Runtime: runtime, Door: tenantDoor{}, Specs: func() map[string]spec.Version { return map[string]spec.Version{"support": version} }})
}

// askForMissingRun calls the agent's tool to get the result of a Run that does not exist.
func askForMissingRun(t *testing.T, g *Gateway, tenant string) *httptest.ResponseRecorder {
	const body = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"support","arguments":{"input":"","run_id":"run_x"}}}`
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/mcp/support/agent", strings.NewReader(body))
	request.Header = http.Header{"Tenant": {tenant}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	response := httptest.NewRecorder()
	g.ServeHTTP(response, request)
	return response
}

func TestAgentCall_LimitsEachTenant(t *testing.T) {
	g := newAgentGateway(t, memory.New(0), nil)
	for range maxAgentCalls {
		g.agentCalls.Acquire("acme", maxAgentCalls)
	}
	expect := func(tenant string, status int, text string) {
		t.Helper()
		if got := askForMissingRun(t, g, tenant); got.Code != status || !strings.Contains(got.Body.String(), text) {
			t.Errorf("%s: got %d %s, want %d %q", tenant, got.Code, got.Body, status, text)
		}
	}
	expect("acme", http.StatusTooManyRequests, "too many calls")
	expect("globex", http.StatusOK, "has no run")
	g.agentCalls.Release("acme")
	for range 2 { // a call frees its slot
		expect("acme", http.StatusOK, "has no run")
	}
}

func TestAgentCall_LogsHiddenError(t *testing.T) {
	core, logs := observer.New(zap.ErrorLevel)
	got := askForMissingRun(t, newAgentGateway(t, brokenSearch{memory.New(0)}, zap.New(core)), "acme").Body.String()
	if !strings.Contains(got, "internal error") || strings.Contains(got, "runs.db") {
		t.Errorf("got %s", got)
	}
	logged := logs.FilterMessage("request failed").All()
	if len(logged) != 1 || !strings.Contains(logged[0].ContextMap()["error"].(string), "runs.db") {
		t.Errorf("logged %+v", logs.All())
	}
}
