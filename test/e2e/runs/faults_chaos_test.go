//testenv:race

package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// chaos is the state of the chaos test: a runtime, a server of each protocol generation, and what
// was observed.
type chaos struct {
	*stats
	seed   uint64
	length time.Duration
	tokens *faultTokens
	plan   *faults.Plan
	// panicTrigger crashes the pool on demand.
	panicTrigger panicTrigger
	scopes       []messages.Scope
	agents       []chaosAgent

	modern, legacy *mcptest.Server
	runtime        *psych.Runtime
	// dpop is an MCP server that requires DPoP tokens, which the authorization server in the next field
	// issues.
	dpop      *mcptest.Server
	authority *mcptest.AuthorizationServer
	// owners maps DPoP keys, tokens and stdio processes to their Scope.
	owners sync.Map
	// listing counts the changes of the tool lists.
	listing atomic.Int64
	done    atomic.Bool
}

// chaosAgent is a Spec and what the model needs to know about it.
type chaosAgent struct {
	version  spec.Version
	servers  []string
	deferred map[string]bool
}

// runInput is a Run's input, which directs the model.
type runInput struct {
	Tenant    string `json:"tenant"`
	Principal string `json:"principal"`
	Run       int    `json:"run"`
	Agent     int    `json:"agent"`
	Turns     int    `json:"turns"`
	// DPoP selects the server that requires DPoP.
	DPoP bool `json:"dpop"`
}

// Many tenants share the same servers while connections, servers and actors fail, secrets rotate,
// policies change and callers cancel. Afterwards the Runs' records are checked against the
// servers' logs.
func TestChaos_KeepsGuarantees(t *testing.T) {
	testenv.Heavy(t, "generates cases that a seed cannot repeat")
	t.Parallel()
	harness.Virtual(t, runChaos)
}

func runChaos(t testing.TB) {
	w := newChaos(t)
	var working sync.WaitGroup
	for i := range w.scopes {
		working.Go(func() { w.work(t.Context(), i) })
	}
	agent := harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = harness.ChaosDeadline },
		spec.Server{Name: "bound", URL: w.dpop.URL(), OAuth: &spec.OAuth{DPoP: true}, Headers: secretHeader, Optional: true})
	for _, scope := range w.scopes[:dpopScopes] {
		working.Go(func() { w.useDPoP(t, scope, agent) })
	}
	w.injectFaults(t)
	w.done.Store(true)
	w.plan.Hold()
	working.Wait()

	harness.Eventually(t, "every connection is idle and closed", func() bool { return w.openConnections(t) == 0 })
	harness.Eventually(t, "every stream has ended", func() bool { return w.modern.Streams()+w.legacy.Streams() == 0 })
	w.closeDuringRuns(t)
	w.modern.Stop()
	w.legacy.Stop()
	w.dpop.Stop()
	w.authority.Stop()
	harness.Eventually(t, "the runtime has closed its sockets", func() bool { return nettest.NetworkOf(t).OpenConnections() == 0 })

	w.checkRequests(w.modern, w.legacy)
	w.checkDPoP()
	w.checkCalls()
	w.checkCoverage()
	w.report(t)
}

func newChaos(t testing.TB) *chaos {
	seed := harness.Seed(t)
	w := &chaos{
		stats: newStats(), seed: seed, length: 5 * time.Second, tokens: newTokens(),
		plan: faults.New(t, append(actorPanics(), faults.Seed(seed))...),
	}
	for i := range harness.ChaosTenants {
		for principal := range 1 + oneIf(i%3 == 0) + oneIf(i%10 == 0) {
			w.scopes = append(w.scopes, messages.Scope{Tenant: fmt.Sprintf("t%02d", i), Principal: fmt.Sprint("p", principal)})
		}
	}
	w.modern = mcptest.NewServer(t, mcptest.Modern(), mcptest.Authenticate(w.toolsByToken()), mcptest.PageSize(5), mcptest.Cache(2*time.Second, "private"))
	w.legacy = mcptest.NewServer(t, mcptest.Legacy(mcptest.Version20251125), mcptest.Authenticate(w.toolsByToken()), mcptest.PageSize(5))
	w.authority, w.dpop = harness.Protected(t, mcptest.Authority{DPoP: true, DPoPNonce: "n"}, mcptest.Protection{})
	for _, server := range []*mcptest.Server{w.modern, w.legacy, w.dpop} {
		server.On(mcptest.Any, mcptest.Do("cookie", setCookie).Then(mcptest.Ordinary()))
	}
	w.resetScripts()
	w.agents = w.newAgents(t)
	w.runtime = harness.Start(t, testhook.With(psych.Options{
		Faults: w.plan,
		Model:  psych.UseModel(chaosModel{w}), Store: memory.New(1 << 20), TrustAnnotations: true,
		Approvals: approval.Rules{Selectors: []string{"@destructive"}},
		Tenants:   w.planes(rand.New(rand.NewPCG(seed, 2))),
		MCP: &psych.MCP{
			Secrets: w.tokens, IdleClose: time.Second, ConnectTimeout: 3 * time.Second,
			CallTimeout: 2 * time.Second, CatalogueTTL: 2 * time.Second,
		},
	}, testhook.Settings{Middleware: testhook.Middleware{
		Pool: w.panicTrigger.middleware(w.stats),
	}}))
	return w
}

func oneIf(holds bool) int {
	if holds {
		return 1
	}
	return 0
}

// newAgents returns Specs that cover both protocol generations, preloaded and deferred tools, and
// per-Run sessions.
func (w *chaos) newAgents(t testing.TB) []chaosAgent {
	servers := map[string]spec.Server{
		"crm":   {URL: w.modern.URL(), Preload: new(true)},
		"vault": {URL: w.modern.URL(), Preload: new(false)},
		"old":   {URL: w.legacy.URL(), Preload: new(true)},
		"attic": {URL: w.legacy.URL(), Preload: new(false)},
		"own":   {URL: w.legacy.URL(), Preload: new(true), Session: spec.SessionRun},
	}
	var made []chaosAgent
	for i, aliases := range [][]string{{"crm", "vault"}, {"old", "attic"}, {"crm", "own"}, {"crm", "vault", "old", "attic"}} {
		one := chaosAgent{servers: aliases, deferred: map[string]bool{}}
		var chosen []spec.Server
		for _, alias := range aliases {
			server := servers[alias]
			server.Name, server.Credential, server.Optional = alias, "key", i > 0
			if i != 1 { // one Spec keeps the plain pool key
				server.Headers = secretHeader
			}
			one.deferred[alias] = !*server.Preload
			chosen = append(chosen, server)
		}
		one.version = harness.Agent(t, func(s *spec.Spec) { s.Limits = spec.Limits{MaxTurns: 12, Deadline: harness.ChaosDeadline} }, chosen...)
		made = append(made, one)
	}
	return made
}

// work starts one principal's Runs in sequence, and cancels some of them.
func (w *chaos) work(ctx context.Context, index int) {
	random := rand.New(rand.NewPCG(w.seed, 1000+uint64(index)))
	for n := 0; !w.done.Load(); n++ {
		in := w.newInput(index, n, random)
		cancelled, viaContext, after := random.IntN(8) == 0, random.IntN(2) == 0, time.Duration(random.IntN(300))*time.Millisecond
		runCtx, cancel := context.WithCancel(ctx)
		run := w.start(runCtx, in)
		if run != nil {
			if cancelled {
				w.count("cancelled runs")
				call := run.Cancel
				if viaContext {
					call = cancel
				}
				time.AfterFunc(after, call)
			}
			w.checkRun(run, in)
		}
		cancel()
		time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond) // limits the CPU time of the test
	}
}

func (w *chaos) newInput(index, n int, random *rand.Rand) runInput {
	scope := w.scopes[index]
	return runInput{
		Tenant: scope.Tenant, Principal: scope.Principal, Run: index*100_000 + n,
		Agent: random.IntN(len(w.agents)), Turns: 2 + random.IntN(4),
	}
}

func (w *chaos) start(ctx context.Context, in runInput) *psych.Run {
	input, err := json.Marshal(in)
	if err != nil {
		w.errorf("cannot encode the input: %v", err)
		return nil
	}
	run, err := w.runtime.Start(ctx, messages.Scope{Tenant: in.Tenant, Principal: in.Principal}, w.agents[in.Agent].version, string(input))
	if err != nil {
		w.errorf("cannot start a run: %v", err)
		return nil
	}
	w.count("runs")
	return run
}

// openConnections counts the connections that are not closed.
func (w *chaos) openConnections(t testing.TB) int {
	connections, err := w.runtime.Connections(t.Context(), "")
	if err != nil {
		return -1
	}
	count := 0
	for _, one := range connections {
		count += oneIf(one.State != "closed")
	}
	return count
}

// closeDuringRuns closes the runtime while every principal has a Run in flight.
func (w *chaos) closeDuringRuns(t testing.TB) {
	random := rand.New(rand.NewPCG(w.seed, 3))
	before := len(w.modern.Requests("tools/call"))
	var checking sync.WaitGroup
	for i := range w.scopes {
		in := w.newInput(i, 99_000, random)
		in.Agent = 0
		if run := w.start(t.Context(), in); run != nil {
			checking.Go(func() { w.checkRun(run, in) })
		}
	}
	harness.Eventually(t, "calls are in flight", func() bool { return len(w.modern.Requests("tools/call")) >= before+5 })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := w.runtime.Close(ctx); err != nil {
		t.Errorf("Close: %v", err)
	}
	checking.Wait()
}
