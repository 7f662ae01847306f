package runs_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestSchedules_CountOnlyAnOutageOnce(t *testing.T) {
	t.Parallel()
	serverStatus := func(status int) func(*mcptest.Server) {
		return func(server *mcptest.Server) { server.On(mcptest.Any, mcptest.Status(status, "text/plain", "no")) }
	}
	hangs := func(server *mcptest.Server) { server.On(mcptest.CallOf("find"), mcptest.Hang()) }
	works := func(*mcptest.Server) {}
	find := mcptest.Ask(mcptest.ModelCall{ID: "call", Name: "shop__find", Arguments: "{}"})
	unavailable := mcptest.ModelFailure(http.StatusServiceUnavailable, "unavailable")
	for name, test := range map[string]struct {
		server        func(*mcptest.Server)
		firstResponse mcptest.ModelAnswer
		failures      int
	}{
		"the server is down":                 {(*mcptest.Server).Stop, find, 1},
		"the server responds with 503":       {serverStatus(http.StatusServiceUnavailable), find, 1},
		"the model is down":                  {works, unavailable, 1},
		"the server rejects the key":         {serverStatus(http.StatusUnauthorized), find, 2},
		"the server forbids the key":         {serverStatus(http.StatusForbidden), find, 2},
		"the model rejects the key":          {works, mcptest.ModelFailure(http.StatusUnauthorized, "invalid key"), 2},
		"the server hangs":                   {func(server *mcptest.Server) { server.On(mcptest.Any, mcptest.Hang()) }, find, 1},
		"the model reasons for too long":     {works, mcptest.Say("a long report").IdlesAfter(1), 2},
		"the model writes for too long":      {works, mcptest.Say("a long report").IdlesAfter(2), 2},
		"a call hangs":                       {hangs, find, 2},
		"the model is down after a response": {works, find, 2},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				time.Sleep(59 * time.Second) // before the runtime starts, so that it polls less
				server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
				test.server(server)
				endpoint := mcptest.NewModel(t)
				endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
					if request.Messages[len(request.Messages)-1].Content == "hello" {
						return test.firstResponse
					}
					return unavailable
				})
				shop := spec.Server{Name: "shop", URL: server.URL(), Credential: "key"}
				agent := harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = 10 * time.Second }, shop)
				runtime := harness.Start(t, psych.Options{
					Store: harness.NewStore(t),
					Model: psych.OpenAI(endpoint.URL(), nil),
					MCP:   &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "the-shops-key"}}},
				})
				runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
				go runtime.Serve(t.Context())

				schedules := runtime.Schedules(psych.Scope{Tenant: "acme", Principal: "ann"})
				created, err := schedules.Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: "hello", Cron: "* * * * *"})
				testfail.On(t, err)
				time.Sleep(75 * time.Second) // two Runs
				read, err := schedules.Get(t.Context(), created.ID)
				testfail.On(t, err)
				if read.Failures != test.failures || len(read.Recent) != 2 || read.Recent[0].Status != "failed" {
					_, failed := runtime.Runs().Get(t.Context(), read.Recent[0].RunID)
					t.Errorf("got %+v, want %d failures; the last Run has the error %v", read, test.failures, failed)
				}
			})
		})
	}
}

func TestSchedules_WaitForARestartingServer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		time.Sleep(50 * time.Second) // before the runtime starts, so that it polls less
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		server.On(mcptest.Any, mcptest.Status(http.StatusServiceUnavailable, "text/plain", "restarting"))
		agent := harness.Agent(t, nil, spec.Server{Name: "shop", URL: server.URL()})
		runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(modelFunc(done)), MCP: &psych.MCP{}})
		runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
		go runtime.Serve(t.Context())

		schedules := runtime.Schedules(psych.Scope{Tenant: "acme", Principal: "ann"})
		created, err := schedules.Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: "hello", Cron: "1 * * * *"})
		testfail.On(t, err)
		_, err = schedules.Run(t.Context(), created.ID) // its caller waits, so it fails within seconds
		testfail.On(t, err)
		time.Sleep(30 * time.Second)
		server.On(mcptest.Any)
		time.Sleep(time.Minute)
		read, err := schedules.Get(t.Context(), created.ID)
		testfail.On(t, err)
		if len(read.Recent) != 2 || read.Recent[0].Status != "completed" || read.Recent[1].Status != "failed" {
			t.Errorf("got %+v, want a completed timed Run after a failed manual one", read.Recent)
		}
	})
}

// startWithOAuth returns a runtime and an agent whose server rejects every token while rejects is set.
func startWithOAuth(t testing.TB, modelURL string, rejects *atomic.Bool) (*psych.Runtime, spec.Version) {
	authority := mcptest.Authority{Clients: []mcptest.Client{{ID: "service", Secret: "the-clients-secret"}}}
	issuer, server := harness.Protected(t, authority, mcptest.Protection{Audience: func(string) bool { return !rejects.Load() }})
	grant := &spec.OAuth{Issuer: issuer.Issuer(), PreregisteredClientID: "service", ClientSecretCredential: "client"}
	runtime := harness.Start(t, psych.Options{
		Store: harness.NewStore(t),
		Model: psych.OpenAI(modelURL, nil),
		MCP:   &psych.MCP{Secrets: harness.Secrets{"acme": {"client": "the-clients-secret"}}},
	})
	return runtime, harness.Agent(t, nil, spec.Server{Name: "shop", URL: server.URL(), OAuth: grant})
}

func TestSchedules_PauseIfServerRejectsNewTokens(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		time.Sleep(59 * time.Second) // before the runtime starts, so that it polls less
		var rejects atomic.Bool
		rejects.Store(true)
		runtime, agent := startWithOAuth(t, mcptest.NewModel(t).URL(), &rejects)
		runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
		go runtime.Serve(t.Context())

		schedules := runtime.Schedules(psych.Scope{Tenant: "acme", Principal: "ann"})
		created, err := schedules.Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: "hello", Cron: "* * * * *"})
		testfail.On(t, err)
		time.Sleep(255 * time.Second) // five Runs
		read, err := schedules.Get(t.Context(), created.ID)
		testfail.On(t, err)
		if read.Failures != 5 || read.PausedReason == "" {
			t.Errorf("got %+v, want a pause after 5 failures", read)
		}
	})
}

func TestSchedules_CountARejectedClientEveryTime(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		time.Sleep(59 * time.Second) // before the runtime starts, so that it polls less
		issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		grant := &spec.OAuth{Issuer: issuer.Issuer(), PreregisteredClientID: "service", ClientSecretCredential: "client"}
		agent := harness.OAuthAgent(t, server, grant)
		runtime := harness.Start(t, psych.Options{
			Store: harness.NewStore(t),
			Model: harness.ByInput(),
			MCP:   &psych.MCP{Secrets: harness.Secrets{"acme": {"client": "unknown-to-the-issuer"}}},
		})
		runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
		go runtime.Serve(t.Context())

		schedules := runtime.Schedules(psych.Scope{Tenant: "acme", Principal: "ann"})
		created, err := schedules.Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: "hello", Cron: "* * * * *"})
		testfail.On(t, err)
		time.Sleep(75 * time.Second) // two Runs
		read, err := schedules.Get(t.Context(), created.ID)
		testfail.On(t, err)
		if read.Failures != 2 {
			t.Errorf("got %+v, want 2 failures", read)
		}
	})
}

// A schedule counts rejected tokens like a rejected key. But unlike that, they do not fail the call of a Run in progress.
func TestRun_WaitsWhileServerRejectsNewTokens(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var rejects atomic.Bool
		endpoint := mcptest.NewModel(t)
		endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			if request.Messages[len(request.Messages)-1].Content != "hello" {
				return mcptest.Say("done")
			}
			rejects.Store(true)
			time.AfterFunc(5*time.Second, func() { rejects.Store(false) })
			return mcptest.Ask(mcptest.ModelCall{ID: "call", Name: "shop__find", Arguments: "{}"})
		})
		runtime, agent := startWithOAuth(t, endpoint.URL(), &rejects)
		go runtime.Serve(t.Context())

		user := runtime.As(harness.Acme)
		id, err := user.Admit(t.Context(), agent, "hello")
		testfail.On(t, err)
		_, err = user.Wait(t.Context(), id)
		testfail.On(t, err)
		records, err := runtime.Runs().Records(t.Context(), id, 0)
		testfail.On(t, err)
		var finished journal.ToolCallFinished
		for _, record := range records {
			if entry, ok := record.Entry.(journal.ToolCallFinished); ok {
				finished = entry
			}
		}
		if finished.Outcome != journal.OutcomeOK {
			t.Errorf("got %+v", finished)
		}
	})
}
