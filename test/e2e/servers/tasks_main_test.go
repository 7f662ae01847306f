package servers_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/typescript"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// sdkServer starts a server behind a load balancer that finds a session only by its cookie.
func sdkServer(t *testing.T) (*npm.Server, spec.Server) {
	server := typescript.Start(t, typescript.FirstTasks)
	origin, err := url.Parse(server.Origin())
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(origin)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	proxy.ModifyResponse = func(response *http.Response) error {
		if id := response.Header.Get("Mcp-Session-Id"); id != "" {
			response.Header.Set("Set-Cookie", "backend="+id)
		}
		return nil
	}
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id := r.Header.Get("Mcp-Session-Id"); id != "" && r.Header.Get("Cookie") != "backend="+id {
			http.NotFound(w, r)
			return
		}
		body, _ := io.ReadAll(r.Body) // net/http closes the body if the response starts before the proxy has read its end
		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(balancer.Close)
	return server, spec.Server{Name: "s", URL: balancer.URL + "/mcp"}
}

// taskOptions has a model that calls the tool which the input names. A nil store is in-memory.
func taskOptions(store journal.Store) psych.Options {
	return psych.Options{
		Model: psych.UseModel(harness.ToolCaller(func(input string) []string { return []string{"s__" + input} })),
		Store: store, MCP: &psych.MCP{Elicitation: store != nil},
	}
}

func taskStart(t *testing.T, runtime *psych.Runtime, server spec.Server, tool string, with ...psych.StartOption) *psych.Run {
	t.Helper()
	run, err := runtime.Start(harness.Timeout(t, time.Minute), harness.Acme, harness.Agent(t, nil, server), tool, with...)
	check(t, err)
	return run
}

func taskResume(t *testing.T, runtime *psych.Runtime, id string) *psych.Run {
	t.Helper()
	run, err := runtime.Resume(harness.Timeout(t, time.Minute), id)
	check(t, err)
	return run
}

// taskFirst waits for a Run's first entry of a type.
func taskFirst[E journal.Entry](t *testing.T, run *psych.Run) (entry E) {
	t.Helper()
	var seen []journal.Entry
	for record := range run.Records() {
		if found, ok := record.Entry.(E); ok {
			return found
		}
		seen = append(seen, record.Entry)
	}
	t.Fatalf("no %T in %+v", entry, seen[1:])
	return entry
}

func expectResult(t *testing.T, run *psych.Run, want string) {
	t.Helper()
	if got := taskFirst[journal.ToolCallFinished](t, run); got.Outcome != journal.OutcomeOK || got.Result != want {
		t.Fatalf("got %+v, want %q", got, want)
	}
	harness.Follow(t, run)
}

// taskAnswer answers a Run's form with a name and resumes the Run.
func taskAnswer(t *testing.T, runtime *psych.Runtime, run *psych.Run, name string) *psych.Run {
	t.Helper()
	wait := taskFirst[journal.Suspended](t, run)
	requests, err := elicitation.Parse(wait.Input.Requests)
	check(t, err)
	content := fmt.Sprintf(`{%q:{"action":"accept","content":{"name":%q}}}`, requests[0].Key, name)
	check(t, runtime.Runs().Answer(t.Context(), run.ID(), wait.CallID, "ann", json.RawMessage(content)))
	return taskResume(t, runtime, run.ID())
}
