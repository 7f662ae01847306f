package servers_test

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func commitOptions(t *testing.T) psych.Options {
	o := taskOptions(harness.NewStore(t))
	o.MCP.TokenStore = memory.New()
	o.Model = psych.UseModel(harness.Play(
		harness.Ask(harness.Call("1", "s__count", "{}")), harness.Ask(harness.Call("2", "s__commit", "{}")), harness.Say("done")))
	return o
}

func savedSessions(t *testing.T, o psych.Options) int {
	keys, err := o.MCP.TokenStore.List(t.Context(), tokenstore.Owner{Tenant: harness.Acme.Tenant})
	check(t, err)
	return len(keys)
}

func TestSession_KeptAcrossSuspension(t *testing.T) {
	t.Parallel()
	server, definition := sdkServer(t)
	definition.Session = spec.SessionRun
	for _, c := range []struct{ restart, dropped bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		o := commitOptions(t)
		runtime := harness.Start(t, o)
		run := taskStart(t, runtime, definition, "go")
		wait := taskFirst[journal.Suspended](t, run)
		if c.restart {
			check(t, runtime.Close(t.Context()))
			runtime = harness.Start(t, o)
		}
		want := "committed 1"
		if c.dropped {
			server.Order("forget")
			want = "[The session with server \"s\" was lost and a new one was opened. State from earlier calls is gone.]\n" +
				`the call was not sent, because the session with the server "s" was lost, and with it the state of earlier calls; ` +
				"restore the state that the call needs, and then call it again"
		}
		check(t, runtime.Runs().Approve(t.Context(), run.ID(), wait.CallID, "ann"))
		run = taskResume(t, runtime, run.ID())
		if got := harness.Follow(t, run).Finished[wait.CallID].Result; got != want {
			t.Errorf("%+v: got %q", c, got)
		}
		records, err := json.Marshal(slices.Collect(run.Records()))
		check(t, err)
		for _, request := range server.Requests() {
			if id := request.Header.Get("Mcp-Session-Id"); id != "" && strings.Contains(string(records), id) {
				t.Fatal("the journal has a session ID")
			}
		}
		if check(t, runtime.Close(t.Context())); savedSessions(t, o) != 0 {
			t.Errorf("%+v: the session is still saved", c)
		}
	}
}

func TestSession_ReleasedAfterSuspendedRunIsCancelled(t *testing.T) {
	t.Parallel()
	_, definition := sdkServer(t)
	definition.Session = spec.SessionRun
	o := commitOptions(t)
	o.MCP.IdleClose = time.Second
	runtime := harness.Start(t, o)
	run := taskStart(t, runtime, definition, "go")
	if taskFirst[journal.Suspended](t, run); savedSessions(t, o) != 1 {
		t.Fatal("the session was not saved")
	}
	check(t, runtime.Runs().Cancel(t.Context(), run.ID(), "ann"))
	harness.WaitFor(t, func() bool { return savedSessions(t, o) == 0 })
}

func TestOptionalServer_DoesNotHoldUpTurns(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		silent := nettest.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}))
		t.Cleanup(silent.Close)
		healthy := mcptest.NewServer(t, mcptest.Tools(harness.Tool("read", nil)))
		o := taskOptions(nil)
		o.MCP.ConnectTimeout = time.Hour
		agent := harness.Agent(t, nil, spec.Server{Name: "s", URL: healthy.URL()}, spec.Server{Name: "silent", URL: silent.URL, Optional: true})
		run, err := harness.Start(t, o).Start(harness.Timeout(t, time.Minute), harness.Acme, agent, "read")
		check(t, err)
		if got := harness.Follow(t, run); got.End.State != journal.StateCompleted || got.Turns[1].Servers[1].Reachable {
			t.Errorf("got %+v", got)
		}
	})
}
