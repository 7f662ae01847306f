package runs_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var (
	followsScript   = psych.UseModel(harness.ScriptFollower{})
	onlyDestructive = approval.Rules{Selectors: []string{"@destructive"}}
)

// runScript runs an agent until it finishes or is suspended, and returns its ID and its stored result.
func runScript(t testing.TB, runtime *psych.Runtime, agent spec.Version, turns ...[]string) (string, psych.Result) {
	t.Helper()
	run, err := runtime.Start(t.Context(), acme, agent, harness.Script(turns...))
	check(t, err)
	live, err := run.Wait(t.Context())
	check(t, err)
	stored, err := runtime.Runs().Get(t.Context(), run.ID())
	check(t, err)
	if !slices.Equal(live.WarningDetails, stored.WarningDetails) || !slices.Equal(live.UnknownCalls, stored.UnknownCalls) {
		t.Errorf("the Run reported %+v, but the store has %+v", live, stored)
	}
	return run.ID(), stored
}

// wantWarnings checks a result's warnings, each given as its code and its subject.
func wantWarnings(t testing.TB, result psych.Result, want ...string) {
	t.Helper()
	var got []string
	for _, one := range result.WarningDetails {
		got = append(got, string(one.Code)+" "+one.Subject)
	}
	if !slices.Equal(got, want) || !slices.Equal(result.Warnings, warning.Texts(result.WarningDetails)) {
		t.Errorf("got the warnings %q with the texts %q, want %q", got, result.Warnings, want)
	}
}

func wantCount(t testing.TB, runtime *psych.Runtime, code warning.Code, want int64) {
	t.Helper()
	if got := bridge.Engine(runtime).Warnings.Count(code); got != want {
		t.Errorf("%s was counted %d times, want %d", code, got, want)
	}
}

// losingLedger returns a server whose tools read and write never respond, and a Spec entry that names it "crm".
func losingLedger(t testing.TB) spec.Server {
	ledger := harness.NewLedger(t)
	ledger.On(mcptest.CallOf("read"), mcptest.CutHalfway())
	ledger.On(mcptest.CallOf("write"), mcptest.CutHalfway())
	return spec.Server{Name: "crm", URL: ledger.URL()}
}

// A sub-agent that waits reports its losses with the wait. This one reports them only when it finishes.
func TestUnknownCalls_IncludeThoseOfASubAgentThatNeverWaits(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{Approvals: harness.NoApprovals})
		task, _ := json.Marshal(map[string]string{"task": harness.Script([]string{`refund {"amount":13}`})})
		id, result := runScript(t, d.runtime, d.version, []string{"clerk " + string(task)})
		calls := result.UnknownCalls
		if result.State != journal.StateCompleted || len(calls) != 1 || calls[0].RunID != id+"-1" || calls[0].Name != "refund" {
			t.Errorf("the %s Run has the unknown calls %+v", result.State, calls)
		}
	})
}

func TestWarnings_OfASubAgentReachTheRootAndItsApprover(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(testing.TB) journal.Store{
		"SQLite": harness.NewStore,
		"PostgreSQL": func(t testing.TB) journal.Store {
			store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
			check(t, err)
			t.Cleanup(func() { _ = store.Close() })
			return store
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runtime := harness.Start(t, psych.Options{Model: followsScript, MCP: &psych.MCP{}, Store: open(t), Approvals: onlyDestructive})
			go runtime.Serve(t.Context())
			helper := &spec.Spec{Name: "helper", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{losingLedger(t)}}
			agent := harness.Agent(t, func(s *spec.Spec) { s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: helper}} })
			task, _ := json.Marshal(map[string]string{"task": harness.Script([]string{"crm__write {}", "crm__write {}", "crm__read {}"}, []string{"crm__drop {}"})})
			ordinary, result := runScript(t, runtime, agent)
			wantWarnings(t, result)

			id, result := runScript(t, runtime, agent, []string{"helper " + string(task)})
			if result.State != psych.StateSuspended || result.Waits[0].WarningDetails != nil {
				t.Fatalf("got %+v", result)
			}
			for range 2 {
				wantWarnings(t, result, "write_unknown crm__write")
				if calls := result.UnknownCalls; len(calls) != 2 || calls[0].RunID != id+"-1" || calls[1].Name != "crm__write" {
					t.Errorf("the %s Run has the unknown calls %+v", result.State, calls)
				}
				found, err := runtime.Runs().Search(t.Context(), journal.Filter{Warning: "write_unknown", Kind: journal.KindAgent})
				if err != nil || len(found) != 1 || found[0].RunID == ordinary {
					t.Errorf("the search found %+v, %v", found, err)
				}
				if result.State == psych.StateSuspended {
					check(t, runtime.Runs().Approve(t.Context(), id, result.Waits[0].CallID, "cho"))
					harness.Eventually(t, "the Run completes", func() bool {
						result, _ = runtime.Runs().Get(t.Context(), id)
						return result.State == journal.StateCompleted
					})
				}
			}
			wantCount(t, runtime, warning.WriteUnknown, 1)
		})
	}
}

func TestWarnings_ReportWhatServersLose(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		loose := harness.Tool("loose", nil)
		loose.InputSchema = `{"type":"object","properties":{"a":{"type":"string","required":true},"n":{"type":"integer"}}}`
		broken := harness.Tool("broken", func(mcptest.Call) mcptest.Result { return mcptest.ToolError("no") })
		invalid := mcptest.Tool{Definition: `{"name":7}`}
		server := mcptest.NewServer(t, mcptest.Instructions(strings.Repeat("word ", 500)), mcptest.Tools(harness.Tool("find", nil), loose, broken, invalid))
		down := mcptest.NewServer(t)
		down.Stop()
		runtime := harness.Start(t, psych.Options{Model: followsScript, MCP: &psych.MCP{CatalogueTTL: 10 * time.Second}, Store: memory.New(0)})
		crm := spec.Server{Name: "crm", URL: server.URL()}
		agent := harness.Agent(t, nil, crm)
		find := []string{"crm__find {}"}

		_, result := runScript(t, runtime, agent, find, find)
		wantWarnings(t, result)
		tools, err := runtime.Tools(t.Context(), acme, agent)
		if err != nil || len(tools.Warnings) != 2 || !strings.Contains(tools.Warnings[0], "invalid tool") || !strings.Contains(tools.Warnings[1], "2499 characters") {
			t.Errorf("the list of tools has the warnings %q, %v", tools.Warnings, err)
		}

		id, result := runScript(t, runtime, harness.Agent(t, nil, crm, spec.Server{Name: "mail", URL: down.URL(), Optional: true}), find, find)
		wantWarnings(t, result, "server_unavailable mail")
		wantCount(t, runtime, warning.ServerUnavailable, 1)
		if found, err := runtime.Runs().Search(t.Context(), journal.Filter{Warning: "server_unavailable"}); err != nil || len(found) != 1 || found[0].RunID != id {
			t.Errorf("the search found %+v, %v", found, err)
		}

		_, result = runScript(t, runtime, agent, slices.Repeat([][]string{{"crm__broken {}"}}, 3)...)
		wantWarnings(t, result, "tool_withheld crm__broken")

		// The other properties of a malformed schema still apply, and it warns once a day.
		_, result = runScript(t, runtime, agent, []string{`crm__loose {"n":"many"}`})
		if wantWarnings(t, result); len(result.Refused) != 1 {
			t.Errorf("the invalid call was not refused: %+v", result)
		}
		for _, want := range [][]string{{"arguments_unvalidated crm__loose"}, nil, {"arguments_unvalidated crm__loose"}} {
			_, result = runScript(t, runtime, agent, []string{`crm__loose {"n":1}`})
			wantWarnings(t, result, want...)
			time.Sleep(13 * time.Hour)
		}

		runScript(t, runtime, agent)
		server.On("tools/list", mcptest.JSON(`{"jsonrpc":"2.0","id":$ID,"result":{"tools":null}}`))
		time.Sleep(time.Minute)
		_, result = runScript(t, runtime, agent, find)
		wantWarnings(t, result, "tool_list_stale crm")
	})
}

func TestWarnings_OfUnvalidatedArgumentsReachTheApproverOfThatCall(t *testing.T) {
	t.Parallel()
	loose := harness.Tool("loose", nil)
	loose.InputSchema = `{"type":"object","properties":{"a":{"type":"string","required":true}}}`
	server := mcptest.NewServer(t, mcptest.Tools(loose))
	approvals := approval.Rules{Always: []string{"crm__loose"}}
	runtime := harness.Start(t, psych.Options{Model: followsScript, MCP: &psych.MCP{}, Store: harness.NewStore(t), Approvals: approvals})
	go runtime.Serve(t.Context())
	agent := harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()})
	id, result := runScript(t, runtime, agent, []string{"crm__loose {}"})
	if result.State != psych.StateSuspended {
		t.Fatalf("got %+v", result)
	}
	wantWarnings(t, result, "arguments_unvalidated crm__loose")
	wantCount(t, runtime, warning.ArgumentsUnvalidated, 1)

	check(t, runtime.Runs().Approve(t.Context(), id, result.Waits[0].CallID, "cho"))
	harness.Eventually(t, "the Run completes", func() bool {
		result, _ = runtime.Runs().Get(t.Context(), id)
		return result.State == journal.StateCompleted
	})
	wantWarnings(t, result, "arguments_unvalidated crm__loose")
	wantCount(t, runtime, warning.ArgumentsUnvalidated, 1)

	// A schema is a lasting property, so the next Run of the day does not warn.
	_, result = runScript(t, runtime, agent, []string{"crm__loose {}"})
	wantWarnings(t, result)
}

func TestWarnings_ReportALostPrivateSession(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Legacy(mcptest.Version20251125), mcptest.Tools(harness.Tool("find", nil)))
	dropping := modelFunc(func(request model.Request, _ func(string)) (model.Response, error) {
		if len(request.Messages) == 3 {
			server.DropSessions()
		}
		return harness.ScriptFollower{}.Generate(t.Context(), request, nil)
	})
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(dropping), MCP: &psych.MCP{}, Store: harness.NewStore(t)})
	agent := harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Session: spec.SessionRun})
	_, result := runScript(t, runtime, agent, []string{"crm__find {}"}, []string{"crm__find {}"})
	wantWarnings(t, result, "session_lost crm")
}

func TestWarnings_OfACustomModelAndOfAMissingPrice(t *testing.T) {
	t.Parallel()
	custom := modelFunc(func(model.Request, func(string)) (model.Response, error) {
		invented := model.Warning{Code: "invented", Subject: "s", Text: "second"}
		return model.Response{Text: "Hi.", Warnings: []string{"first"}, WarningDetails: []model.Warning{invented}}, nil
	})
	runtime := harness.Start(t, psych.Options{
		Model:  psych.UseModel(custom),
		Store:  harness.NewStore(t),
		Prices: map[string]model.Prices{"default": {"priced": {Input: 1, Output: 1}}},
	})
	_, result := runScript(t, runtime, harness.Agent(t, nil))
	wantWarnings(t, result, "other second", "other first", "cost_incomplete default/m")
	_, result = runScript(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.Model.Model = "priced" }))
	wantWarnings(t, result, "other second", "other first")
	if totals, err := runtime.Runs().Usage(t.Context(), journal.UsageQuery{}); err != nil || totals[0].Requests != 2 || totals[0].UnpricedRequests != 1 {
		t.Errorf("the usage is %+v, %v", totals, err)
	}
}

func TestWarnings_ReachSchedulesAndWebhooks(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		events := make(chan journal.WebhookEvent, 10)
		receiver := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			var event journal.WebhookEvent
			if json.Unmarshal(body, &event) != nil || strings.Contains(string(body), "crm__write") {
				t.Errorf("the event is %s", body)
			}
			events <- event
			w.WriteHeader(http.StatusGone)
		}))
		defer receiver.Close()
		runtime := harness.Start(t, psych.Options{
			Model: followsScript,
			MCP:   &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "whsec_" + strings.Repeat("A", 32)}}},
			Store: harness.NewStore(t),
			Lease: time.Hour,

			Approvals: onlyDestructive,

			Tenants: map[string]psych.Tenant{"acme": {Webhooks: map[string]journal.Webhook{"hook": {URL: receiver.URL, Credential: "key"}}}},
		})
		agent := harness.Agent(t, nil, losingLedger(t))
		runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
		schedules := runtime.Schedules(psych.Scope{Tenant: "acme", Principal: "ann"})
		created, err := schedules.Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: harness.Script([]string{"crm__write {}"}), Cron: "* * * * *"})
		check(t, err)

		time.Sleep(121 * time.Second) // no process serves, so the first time is missed
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go runtime.Serve(ctx)
		if event := <-events; event.Type != "run.completed" || !slices.Equal(event.Data.WarningCodes, []string{"write_unknown"}) {
			t.Errorf("got the event %+v", event)
		}
		time.Sleep(5 * time.Second)
		got, err := schedules.Get(t.Context(), created.ID)
		check(t, err)
		if recent := got.Recent; len(recent) != 2 || recent[0].WarningCodes != "write_unknown" || recent[1].WarningCodes != "schedule_missed" {
			t.Errorf("the recent times are %+v", recent)
		}
		wantCount(t, runtime, warning.ScheduleMissed, 1)
		wantCount(t, runtime, warning.WebhookDropped, 1)
	})
}

func TestStreamWith_ReportsAnOutageOnlyIfAsked(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var requests atomic.Int32
		recovering := modelFunc(func(model.Request, func(string)) (model.Response, error) {
			if requests.Add(1)%3 != 0 {
				return model.Response{}, failure.New(failure.KindModelError, "overloaded", &model.Unavailable{RetryAfter: 5 * time.Second})
			}
			return harness.Say("Hi."), nil
		})
		core, logs := observer.New(zap.WarnLevel)
		runtime := harness.Start(t, psych.Options{Model: psych.UseModel(recovering), Store: harness.NewStore(t), Logger: zap.New(core)})
		go runtime.Serve(t.Context())
		for _, options := range []psych.StreamOptions{{}, {Retries: true}} {
			id, err := runtime.Admit(t.Context(), acme, harness.Agent(t, nil), "go")
			check(t, err)
			var steps []string
			for update, err := range runtime.As(acme).StreamWith(t.Context(), id, options) {
				switch check(t, err); {
				case update.Retry != nil:
					steps = append(steps, update.Retry.Because)
				case update.Result != nil:
					wantWarnings(t, *update.Result)
				default:
					steps = append(steps, update.Text)
				}
			}
			if options.Retries {
				wantSteps(t, steps, "overloaded", "overloaded", "Hi.")
			} else {
				wantSteps(t, steps, "Hi.")
			}
		}
		lines := logs.FilterMessageSnippet("unavailable dependency").All()
		if len(lines) != 1 {
			t.Fatalf("the log has %+v, want one line a minute", lines)
		}
		if fields := lines[0].ContextMap(); strings.Contains(fields["because"].(string), "overloaded") || fields["tenant"] != acme.Tenant {
			t.Errorf("the line has the fields %v", fields)
		}
	})
}
