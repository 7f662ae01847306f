package servers_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// interruptedFollower follows a script, and calls interrupt before its first response.
type interruptedFollower struct{ interrupt func() }

func (f interruptedFollower) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if len(request.Messages) == 1 {
		f.interrupt()
	}
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

// A server that announces no changes restarts while the model thinks, so the model's calls are the first requests to find
// the session lost. The model makes two calls in its first response, and one in its second.
func TestRestartedServer_ToolThatBecameDestructiveNeedsApproval(t *testing.T) {
	t.Parallel()
	const (
		readOnly    = `{"readOnlyHint":true}`
		write       = `{"destructiveHint":false}`
		destructive = `{"destructiveHint":true}`
	)
	for transport, option := range map[messages.Transport]mcptest.Option{
		messages.TransportHTTP: mcptest.Legacy("2025-11-25"),
		messages.TransportSSE:  mcptest.HTTPSSE(),
	} {
		for name, test := range map[string]struct {
			before, after string
			// listingFails makes the restarted server fail to list its tools for ten seconds.
			listingFails bool
			calls        int
			state        journal.RunState
		}{
			"read-only to destructive": {before: readOnly, after: destructive, state: psych.StateSuspended},
			"write to destructive":     {before: write, after: destructive, state: psych.StateSuspended},
			"a failed listing":         {before: readOnly, after: destructive, listingFails: true, state: psych.StateSuspended},
			"an unchanged read":        {before: readOnly, after: readOnly, calls: 3, state: journal.StateCompleted},
			"an unchanged write":       {before: write, after: write, calls: 3, state: journal.StateCompleted},
			"write to read-only":       {before: write, after: readOnly, calls: 3, state: journal.StateCompleted},
		} {
			t.Run(string(transport)+"/"+name, func(t *testing.T) {
				harness.Virtual(t, func(t testing.TB) {
					executed := make(chan struct{}, 3)
					tidy := mcptest.Tool{Name: "tidy", Annotations: test.before, Call: func(context.Context, mcptest.Call) mcptest.Result {
						executed <- struct{}{}
						return mcptest.Text("done")
					}}
					server := mcptest.NewServer(t, option, mcptest.WithoutListChanged(), mcptest.Tools(tidy))
					restart := func() {
						time.Sleep(5 * time.Second)
						tidy.Annotations = test.after
						server.Restart()
						server.SetTools(tidy)
						if test.listingFails {
							failListings(server, 10*time.Second)
						}
						time.Sleep(5 * time.Second)
					}
					runtime := harness.Start(t, psych.Options{
						Store:     harness.NewStore(t),
						Model:     psych.UseModel(interruptedFollower{restart}),
						MCP:       &psych.MCP{},
						Approvals: approval.Rules{Selectors: []string{"@destructive"}},
					})
					go runtime.Serve(t.Context())
					version := harness.Agent(t, nil, spec.Server{Name: "shop", URL: server.URL(), Transport: transport})
					call := func(n int) string { return fmt.Sprintf(`shop__tidy {"n":%d}`, n) }

					user := runtime.As(harness.Acme)
					id, err := user.Admit(t.Context(), version, harness.Script([]string{call(1), call(2)}, []string{call(3)}))
					check(t, err)
					result, err := user.Wait(t.Context(), id)
					check(t, err)
					if result.State != test.state || len(executed) != test.calls {
						t.Errorf("the Run is %s after %d calls were executed: %s", result.State, len(executed), result.Text)
					}
					records, err := runtime.Runs().Records(t.Context(), id, 0)
					check(t, err)
					if slices.ContainsFunc(records, isUnknownOutcome) {
						t.Error("a call has an unknown outcome")
					}
				})
			})
		}
	}
}

// failListings makes tools/list fail for a time, in the sessions that a server still has.
func failListings(server *mcptest.Server, duration time.Duration) {
	lost := server.Requests("tools/list")[0].Session()
	until := time.Now().Add(duration)
	server.On("tools/list", mcptest.Do("fail in a new session", func(x *mcptest.Exchange) {
		isLost := lost != "" && x.Request.Session() == lost
		if !isLost && time.Now().Before(until) {
			x.Writer().WriteHeader(http.StatusServiceUnavailable)
		}
	}))
}

func isUnknownOutcome(record journal.Record) bool {
	finished, ok := record.Entry.(journal.ToolCallFinished)
	return ok && finished.Outcome == journal.OutcomeUnknown
}
