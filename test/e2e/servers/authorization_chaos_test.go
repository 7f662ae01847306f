//testenv:race

package servers_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// consentingUsers consents to every request, as a user named after the tenant.
type consentingUsers struct {
	consent  harness.Consent
	requests atomic.Int64
}

// Begin implements [psych.AuthorizationRedirect].
func (p *consentingUsers) Begin(ctx context.Context, about psych.Authorization) (psych.Redirection, error) {
	p.requests.Add(1)
	about.Scope.Principal = about.Scope.Tenant
	return p.consent.Begin(ctx, about)
}

// parallelCallModel makes four parallel calls with the Run's input as the argument, and then finishes.
type parallelCallModel struct{}

func (parallelCallModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	input := ""
	for _, message := range request.Messages {
		switch message.Role {
		case model.RoleUser:
			input = message.Text
		case model.RoleAssistant:
			return harness.Say("done"), nil
		}
	}
	var calls []model.ToolCall
	for i := range 4 {
		calls = append(calls, harness.Call(fmt.Sprint("c", i), "crm__whoami", fmt.Sprintf(`{"q":%q}`, input)))
	}
	return harness.Ask(calls...), nil
}

// chaos runs many tenants whose tokens expire, are revoked and fail to refresh, while actors crash and the
// runtime restarts.
type chaos struct {
	tb testing.TB
	// random chooses delays and panics. The sequence of the other faults has its own generator.
	random   *rand.Rand
	as       *mcptest.AuthorizationServer
	server   *mcptest.Server
	users    consentingUsers
	options  psych.Options
	versions map[string]spec.Version

	// faultsEnabled turns fault injection on.
	faultsEnabled atomic.Bool
	// failing is the number of upcoming token requests that get 503.
	failing atomic.Int64

	// lock is held while a Run starts, so the runtime may close during a Run but not during its start. It is a
	// channel, because waiting for a mutex stops the virtual clock.
	lock    chan struct{}
	runtime *psych.Runtime

	// busy holds the clients that have a token request in flight.
	busy    sync.Map
	overlap atomic.Int64
	// served counts the token requests that were handled normally. refused counts how many of them got no
	// token.
	served, refused atomic.Int64
}

const chaosTenants = 20

// interactive reports whether a tenant uses a user grant. Half of them do.
func interactive(tenant int) bool { return tenant%2 == 0 }

func nameOf(tenant int) string { return fmt.Sprintf("tenant%02d", tenant) }

func newChaos(t testing.TB, seed uint64) *chaos {
	t.Helper()
	w := &chaos{tb: t, random: testenv.SharedRandom(seed + 1), lock: make(chan struct{}, 1), versions: map[string]spec.Version{}}
	w.users.consent.Network = nettest.NetworkOf(t)
	var clients []mcptest.Client
	held := harness.Secrets{}
	for tenant := range chaosTenants {
		if !interactive(tenant) {
			clients = append(clients, mcptest.Client{ID: nameOf(tenant), Secret: "secret-of-" + nameOf(tenant)})
			held[nameOf(tenant)] = map[string]string{"secret": "secret-of-" + nameOf(tenant)}
		}
	}
	w.as = mcptest.NewAuthorizationServer(t, mcptest.Authority{Clients: clients, Lifetime: time.Second})
	w.as.On(mcptest.TokenEndpoint, mcptest.Do("flaky token endpoint", w.serveToken))
	w.server = mcptest.NewServer(t, mcptest.Tools(harness.Tool("whoami", func(c mcptest.Call) mcptest.Result {
		time.Sleep(time.Duration(w.random.Int64N(int64(20 * time.Millisecond)))) // so that faults occur while calls are in flight
		return mcptest.Text(fmt.Sprintf("%x", c.Token))
	})), mcptest.Protected(w.as, mcptest.Protection{}))
	for tenant := range chaosTenants {
		oauth := &spec.OAuth{Grant: spec.GrantAuthorizationCode}
		if !interactive(tenant) {
			oauth = &spec.OAuth{PreregisteredClientID: nameOf(tenant), ClientSecretCredential: "secret", Issuer: w.as.Issuer()}
		}
		w.versions[nameOf(tenant)] = harness.Agent(t, nil, spec.Server{Name: "crm", URL: w.server.URL(), OAuth: oauth})
	}
	store := memory.New()
	w.options = testhook.With(psych.Options{
		Egress: harness.Loopback, Model: psych.UseModel(parallelCallModel{}),
		MCP: &psych.MCP{Secrets: held, Redirect: &w.users, TokenStore: store},
	}, testhook.Settings{Dial: nettest.Dialer(t), Middleware: testhook.Middleware{Connection: w.crashes(), TokenRefresh: w.crashes()}})

	w.open()
	t.Cleanup(w.close)
	return w
}

func (w *chaos) open() {
	runtime, err := psych.New(w.options)
	if err != nil {
		w.tb.Fatal(err)
	}
	w.runtime = runtime
}

func (w *chaos) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := w.runtime.Close(ctx); err != nil {
		w.tb.Errorf("the runtime does not close: %v", err)
	}
}

func (w *chaos) restart() {
	w.lock <- struct{}{}
	defer func() { <-w.lock }()
	w.close()
	w.open()
}

// serveToken handles a token request and counts concurrent requests from one client.
func (w *chaos) serveToken(x *mcptest.Exchange) {
	client := x.Request.Form().Get("client_id")
	if name, _, basic := (&http.Request{Header: x.Request.Header}).BasicAuth(); basic {
		client = name
	}
	if _, twice := w.busy.LoadOrStore(client, true); twice {
		w.overlap.Add(1)
	}
	defer w.busy.Delete(client)
	time.Sleep(time.Duration(w.random.Int64N(int64(20 * time.Millisecond))))
	if w.faultsEnabled.Load() && w.failing.Add(-1) >= 0 {
		x.Writer().WriteHeader(http.StatusServiceUnavailable)
		return
	}
	w.served.Add(1)
	if !strings.Contains(x.Reply(), "access_token") {
		w.refused.Add(1)
	}
	x.Ordinary()
}

// crashes returns middleware that makes an actor panic at random.
func (w *chaos) crashes() []actor.ReceiverMiddleware {
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if w.faultsEnabled.Load() && w.random.IntN(150) == 0 {
				panic("injected panic")
			}
			next(ctx, envelope)
		}
	}}
}

// run executes a tenant's agent and returns the number of successful calls. It checks that each of them
// carried the tenant's own token.
func (w *chaos) run(tenant int) (good int, why string) {
	name := nameOf(tenant)
	w.lock <- struct{}{}
	run, err := w.runtime.Start(w.tb.Context(), messages.Scope{Tenant: name, Principal: "p"}, w.versions[name], name)
	<-w.lock
	if err != nil {
		return 0, err.Error()
	}
	got := harness.Follow(w.tb, run)
	why = fmt.Sprintf("%+v", got.End.Error)
	for id, outcome := range got.Finished {
		if outcome.Outcome == journal.OutcomeOK {
			good++
			if owner, known := w.as.Owner(harness.FromHex(outcome.Result)); !known || owner.Subject != name {
				w.tb.Errorf("the call %s of %s carried a token of %q", id, name, owner.Subject)
			}
			continue
		}
		why = outcome.Result
	}
	return good, why
}

// injectFault injects at most one random fault.
func (w *chaos) injectFault(random *rand.Rand) {
	switch random.IntN(12) {
	case 0:
		w.restart()
	case 1, 2, 3:
		// Revoke only tokens that have been accepted. Rejecting a new token would require another consent.
		var taken []string
		for _, request := range w.server.Requests(mcptest.CallOf("whoami")) {
			if token := request.Token(); token != "" && time.Since(request.At) > 200*time.Millisecond {
				taken = append(taken, token)
			}
		}
		if len(taken) > 0 {
			w.as.RevokeTokens(taken...)
		}
	case 4, 5:
		w.failing.Store(random.Int64N(15))
	case 6:
		w.server.Forget()
	}
}

// For any sequence of calls, token expiries, revocations, authorization server failures, actor crashes and
// restarts: no token is sent on another tenant's call, no grant is refreshed concurrently, and no refresh
// token is lost, which would require another consent.
func TestGrants_SurviveRandomFaults(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t, "depends on the order of goroutines")
	seed := harness.Seed(t)
	harness.Virtual(t, func(t testing.TB) {
		w := newChaos(t, seed)
		calm := func(when string) {
			for tenant := range chaosTenants {
				if good, why := w.run(tenant); good != 4 {
					t.Errorf("%s: %d calls of %s succeeded: %s", when, good, nameOf(tenant), why)
				}
			}
		}
		calm("before")
		w.faultsEnabled.Store(true)
		var running sync.WaitGroup
		var came, lost atomic.Int64
		for tenant := range chaosTenants {
			running.Go(func() {
				for w.faultsEnabled.Load() {
					good, _ := w.run(tenant)
					came.Add(int64(good))
					lost.Add(int64(4 - good))
					time.Sleep(time.Duration(w.random.IntN(400)) * time.Millisecond) // limits the CPU time of the test
				}
			})
		}
		random := rand.New(rand.NewPCG(seed, 0))
		for end := time.Now().Add(12 * time.Second); time.Now().Before(end) && !t.Failed(); {
			w.injectFault(random)
			time.Sleep(time.Duration(random.Int64N(int64(120 * time.Millisecond))))
		}
		w.faultsEnabled.Store(false)
		running.Wait()
		w.restart()
		calm("after")
		if overlap := w.overlap.Load(); overlap > 0 {
			t.Errorf("%d token requests overlapped with another of the same client", overlap)
		}
		if asked := w.users.requests.Load(); asked != chaosTenants/2 {
			t.Errorf("%d consents were requested, want one for each of %d users", asked, chaosTenants/2)
		}
		if refused := w.refused.Load(); refused > 0 {
			t.Errorf("%d token requests were refused", refused)
		}
		if came.Load() == 0 || w.served.Load() < 2*chaosTenants {
			t.Errorf("only %d calls succeeded and %d tokens were issued; the test exercised too little", came.Load(), w.served.Load())
		}
		t.Logf("%d calls succeeded, %d failed; %d token requests", came.Load(), lost.Load(), w.served.Load())
		for _, request := range w.server.Requests(mcptest.CallOf("whoami")) {
			owner, _ := w.as.Owner(request.Token())
			if token := request.Token(); token != "" && !strings.Contains(string(request.Params), owner.Subject) {
				t.Errorf("a token of %q was sent with %s", owner.Subject, request.Params)
			}
		}
	})
}
