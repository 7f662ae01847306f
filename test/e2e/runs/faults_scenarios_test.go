package runs_test

import (
	"context"
	"net/http"
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// scenario is a sequence of actions that is repeated under many faults.
type scenario struct {
	name      string
	authority mcptest.Authority
	server    []mcptest.Option
	options   func(*psych.Options)
	durable   bool
	// sandboxed scenarios start real processes, so they run on the real clock.
	sandboxed bool
	// faults are needed to produce the scenario's messages.
	faults []faults.Fault
	play   func(*faultFixture)
}

// ownSession gives each Run its own session.
func ownSession(agent *spec.Spec) { agent.MCPServers[0].Session = spec.SessionRun }

// firstN returns a fault for each of the first n messages.
func firstN(n int, what faults.What, where, on string) []faults.Fault {
	var all []faults.Fault
	for i := range n {
		all = append(all, faults.Fault{What: what, Where: where, On: on, When: faults.Nth(uint64(i + 1))})
	}
	return all
}

// rateLimitedFor makes the model reject every request for the given time.
func rateLimitedFor(length time.Duration) func(*psych.Options) {
	return func(o *psych.Options) {
		until := time.Now().Add(length)
		o.Model = psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
			if time.Now().After(until) {
				return scenarioTurn(request, turn)
			}
			cause := &model.Unavailable{RetryAfter: 3 * time.Second, Err: provider.ParseRejection(http.StatusTooManyRequests, nil)}
			return scripted.Turn{}, failure.New(failure.KindModelError, "rate limit reached", cause)
		}))
	}
}

// readsLargeNote gives the tool "note" a large result, which the model reads in its second turn.
func readsLargeNote(o *psych.Options) {
	o.Tools = []psych.HostTool{psych.NewTool("note", "Notes it.", func(context.Context, psych.Scope, toolArgs) (string, error) {
		return strings.Repeat("noted ", 10_000), nil
	})}
	o.Model = psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		last := request.Messages[len(request.Messages)-1]
		if turn != 2 || !strings.Contains(last.Text, "noted") {
			return scenarioTurn(request, turn)
		}
		return scripted.Turn{ToolCalls: []scripted.Call{{Name: "read_tool_output", Arguments: map[string]string{"handle": last.CallID}}}}, nil
	}))
}

// scenarios together produce every message of every actor. The cheap ones come first.
var scenarios = []scenario{
	{name: "the runtime is closed during a call", play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__slow")
		s.await(func() bool { return len(s.server.Requests(mcptest.CallOf("slow"))) > 0 })
		s.close()
	}},
	{name: "calls, a list, a disconnection", play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay", "crm__pay", "note")
		s.start(bob, nil, "crm__pay")
		s.checking.Wait()
		s.connections()
		_ = s.request("a disconnection", func(ctx context.Context) error {
			_, err := s.runtime.Disconnect(ctx, bob, s.server.URL())
			return err
		})
	}},
	{name: "a run is cancelled", server: []mcptest.Option{mcptest.Legacy("2025-11-25")}, play: func(s *faultFixture) {
		run := s.start(faultAnn, ownSession, "crm__slow")
		s.start(bob, ownSession, "crm__pay")
		s.await(func() bool { return len(s.server.Requests(mcptest.CallOf("slow"))) > 0 })
		run.Cancel()
	}},
	{name: "a run exceeds its deadline", options: func(o *psych.Options) { o.MCP.CallTimeout = time.Hour }, play: func(s *faultFixture) {
		s.start(faultAnn, func(agent *spec.Spec) { agent.Limits.Deadline = 500 * time.Millisecond }, "crm__slow")
	}},
	// In the previous scenario, the call's timeout and the Run's deadline coincide, so either may come first.
	// This scenario forces the deadline to come first.
	{name: "an outcome arrives after the deadline",
		faults: []faults.Fault{{What: faults.Delay, Where: "run", On: "CallDone", When: faults.Nth(1), For: 2 * time.Second}},
		play: func(s *faultFixture) {
			s.start(faultAnn, func(agent *spec.Spec) { agent.Limits.Deadline = time.Second }, "crm__pay")
		}},
	{name: "an outcome is lost", options: func(o *psych.Options) { o.MCP.CallTimeout = time.Second },
		faults: firstN(1, faults.Drop, "run", "CallDone"), play: func(s *faultFixture) { s.start(faultAnn, nil, "crm__pay") }},
	{name: "a durable run is handed over", durable: true, play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
		s.start(bob, func(agent *spec.Spec) { agent.Limits.Deadline = 6 * time.Second }, "crm__slow")
		s.await(func() bool { return len(s.server.Requests(mcptest.CallOf("slow"))) > 0 })
		s.close()
	}},
	{name: "a durable run may finish its answer", durable: true, options: func(o *psych.Options) { o.DrainTime = time.Second }, play: func(s *faultFixture) {
		s.start(bob, func(agent *spec.Spec) { agent.Limits.Deadline = 6 * time.Second }, "crm__slow")
		s.await(func() bool { return len(s.server.Requests(mcptest.CallOf("slow"))) > 0 })
		s.close()
	}},
	{name: "a durable run is cancelled through the store", durable: true, play: func(s *faultFixture) {
		run := s.start(faultAnn, nil, "crm__slow")
		s.await(func() bool { return len(s.server.Requests(mcptest.CallOf("slow"))) > 0 })
		_ = s.request("a cancellation", func(ctx context.Context) error { return psych.NewRuns(s.options.Store).Cancel(ctx, run.ID(), "eve") })
	}},
	{name: "a durable run waits for its model", durable: true, options: func(o *psych.Options) { o.MCP.IdleClose = 200 * time.Millisecond },
		server: []mcptest.Option{mcptest.Legacy("2025-11-25")},
		faults: []faults.Fault{{What: faults.Outage, Where: "model", On: "Generate", When: faults.Nth(2), For: time.Second}},
		play: func(s *faultFixture) {
			s.start(faultAnn, ownSession, "crm__pay")
		}},
	{name: "a durable run waits for a rate limit", durable: true, options: rateLimitedFor(5 * time.Second), play: func(s *faultFixture) {
		// It takes about 30 rejections to pause the queue. Of the later Runs, only one is sent to test the limit.
		for range 40 {
			s.start(faultAnn, nil, "crm__pay")
			time.Sleep(20 * time.Millisecond)
		}
	}},
	{name: "a server fails until it is checked", play: func(s *faultFixture) {
		s.server.On(mcptest.CallOf("pay"), mcptest.Status(502, "", "").Times(5))
		s.start(faultAnn, nil, "crm__pay", "crm__pay", "crm__pay", "crm__pay", "crm__pay")
		s.checking.Wait()
		time.Sleep(3 * time.Second) // the check's timer fires even if a listing has had a response
		s.start(faultAnn, nil, "crm__pay")
	}},
	{name: "a task reports progress and is cancelled", durable: true, play: func(s *faultFixture) {
		const task = `"taskId":"t","status":"working","statusMessage":"busy","pollIntervalMs":1}`
		s.server.On(mcptest.CallOf("slow"), mcptest.Answer(`{"resultType":"task",`+task))
		s.server.On("tasks/get", mcptest.Answer(`{`+task))
		run := s.start(faultAnn, nil, "crm__slow")
		s.await(func() bool { return len(s.server.Requests("tasks/get")) > 0 })
		run.Cancel()
	}},
	{name: "a file is written twice", play: func(s *faultFixture) {
		s.start(faultAnn, func(agent *spec.Spec) { agent.Files = true }, "write_file", "write_file")
	}},
	{name: "a file is sent", play: func(s *faultFixture) {
		s.start(faultAnn, func(agent *spec.Spec) {
			agent.Files = true
			agent.MCPServers[0].SendFiles = true
		}, "write_file", "a payment with a file")
	}},
	{name: "a large result is read", options: readsLargeNote, play: func(s *faultFixture) { s.start(faultAnn, nil, "note") }},
	{name: "the model asks for a server on demand", play: func(s *faultFixture) {
		wiki := spec.Server{Name: "wiki", URL: s.server.URL() + "/wiki", OAuth: harness.UserGrant, OnDemand: true}
		s.start(faultAnn, func(agent *spec.Spec) { agent.MCPServers = append(agent.MCPServers, wiki) }, "connect_server", "crm__pay")
	}},
	{name: "the policy is reloaded", play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		if err := s.runtime.SetTenants(nil); err != nil {
			s.Error(err)
		}
	}},
	{name: "actors panic", faults: append(append(
		firstN(1, faults.PanicBefore, "connection", "CallTool"), firstN(1, faults.PanicBefore, "catalog", "GetCatalogue")...),
		firstN(1, faults.PanicAfter, "run", "modelDone")...), play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		s.start(bob, nil, "crm__pay")
		s.checking.Wait()
		s.start(faultAnn, nil, "crm__pay")
		s.start(bob, nil, "crm__pay")
	}},
	{name: "the list changes and its stream ends", options: func(o *psych.Options) { o.MCP.CatalogueTTL = time.Second }, play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
		s.await(func() bool { return s.server.Streams() > 0 })
		s.server.SetTools(s.tool("pay", 0), s.tool("more", 0))
		s.server.NotifyToolsChanged()
		s.server.NotifyToolsChanged()
		lists := len(s.server.Requests("tools/list"))
		s.await(func() bool { return len(s.server.Requests("tools/list")) > lists })
		opened := len(s.server.Requests("subscriptions/listen"))
		s.server.CloseStreams()
		s.await(func() bool { return len(s.server.Requests("subscriptions/listen")) > opened })
		s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
		lists = len(s.server.Requests("tools/list"))
		s.await(func() bool { return len(s.server.Requests("tools/list")) > lists })
	}},
	{name: "a session is lost, a list fails, a header is missing", server: []mcptest.Option{mcptest.Legacy("2025-11-25")},
		options: func(o *psych.Options) { o.MCP.CatalogueTTL = time.Millisecond }, play: func(s *faultFixture) {
			s.server.On("initialize", mcptest.Status(500, "", "").Times(2))
			s.await(func() bool {
				s.probe(faultAnn, time.Second)
				return s.server.Streams() > 0
			})
			s.server.On(mcptest.CallOf("pay"), mcptest.Error(-32020, "Header mismatch", "").Once())
			s.start(faultAnn, nil, "crm__pay")
			s.checking.Wait()
			time.Sleep(time.Second) // the tool list expires
			s.server.On("tools/list", mcptest.Status(500, "", "").Times(2))
			s.probe(faultAnn, eventTimeout)
			s.server.DropSessions()
			s.start(faultAnn, nil, "crm__pay")
		}},
	{name: "a token comes too late for its call", options: func(o *psych.Options) { o.MCP.CallTimeout = 500 * time.Millisecond }, play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
		s.authority.On(mcptest.TokenEndpoint, mcptest.Status(503, "", "").Once(), mcptest.Delay(time.Second).Then(mcptest.Ordinary()).Once())
		s.authority.RevokeTokens()
		s.start(faultAnn, nil, "crm__pay")
	}},
	{name: "an event stream is a session", server: []mcptest.Option{mcptest.HTTPSSE()}, play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
		s.server.CloseStreams()
		s.start(faultAnn, nil, "crm__pay")
	}},
	{name: "responses are late", options: func(o *psych.Options) { o.MCP.ConnectTimeout = 2 * time.Second }, play: func(s *faultFixture) {
		s.authority.On(mcptest.TokenEndpoint, mcptest.Delay(time.Second).Then(mcptest.Ordinary()).Once())
		s.server.On("tools/list", mcptest.Delay(1500*time.Millisecond).Then(mcptest.Ordinary()).Once())
		s.probe(faultAnn, 300*time.Millisecond)
		s.await(func() bool { return len(s.server.Requests("tools/list")) > 0 })
		s.probe(faultAnn, 500*time.Millisecond)
	}},
	{name: "tokens expire while their server is down", authority: mcptest.Authority{Lifetime: 2 * time.Second}, play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
		s.authority.On(mcptest.TokenEndpoint, mcptest.Status(503, "", "").Times(2))
		s.await(func() bool { return len(s.authority.Requests(mcptest.TokenEndpoint)) > 3 })
		s.authority.RevokeTokens()
		s.start(faultAnn, nil, "crm__pay")
	}},
	{name: "the token store is down", options: func(o *psych.Options) { o.MCP.TokenStore = &harness.FlakyTokenStore{Store: memory.New()} }, play: func(s *faultFixture) {
		store := s.options.MCP.TokenStore.(*harness.FlakyTokenStore)
		store.Away.Store(true)
		back := time.AfterFunc(time.Second/2, func() { store.Away.Store(false) })
		defer back.Stop()
		s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
	}},
	{name: "a connection is idle", options: func(o *psych.Options) { o.MCP.IdleClose = time.Second }, play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
		s.await(func() bool {
			all, err := bridge.Engine(s.runtime).Held(s.Context())
			return err == nil && len(all) == 0
		})
	}},
	{name: "the pool is full", options: func(o *psych.Options) { o.MCP.MaxConnections = 1 }, play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
		s.start(bob, nil, "crm__pay")
	}},
	{name: "a program calls a tool", sandboxed: true, play: func(s *faultFixture) {
		s.start(faultAnn, harness.WithPrograms(nil), "a program that pays", "crm__pay")
		s.start(bob, harness.WithPrograms(nil), "a program that pays")
	}},
	{name: "a program leaves a call behind", sandboxed: true, play: func(s *faultFixture) {
		// The deadline must outlast the sandbox's start and the wait for the call.
		s.start(faultAnn, func(agent *spec.Spec) {
			harness.WithPrograms(nil)(agent)
			agent.Limits.Deadline = responseTimeout / 2
		}, "a program that leaves a slow call behind")
	}},
	{name: "a run is no longer restarted", faults: firstN(9, faults.PanicBefore, "run", "Started"), play: func(s *faultFixture) {
		s.start(faultAnn, nil, "crm__pay")
	}},
	{name: "the list changes between two Runs of a conversation", durable: true, play: func(s *faultFixture) {
		first := s.start(faultAnn, nil, "crm__pay")
		s.checking.Wait()
		s.server.SetTools(s.tool("pay", 0), s.tool("more", 0))
		_ = s.request("a refresh", func(ctx context.Context) error {
			_, err := s.runtime.Refresh(ctx, faultAnn, s.server.URL())
			return err
		})
		s.startWith([]psych.StartOption{psych.Following(first.ID())}, faultAnn, nil)
	}},
}
