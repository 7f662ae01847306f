package authorization_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// persons lets the person who is named like the tenant consent to what is shown, in
// a browser of their own.
type persons struct{ asked atomic.Int64 }

// Begin implements [psych.AuthorizationRedirect].
func (p *persons) Begin(_ context.Context, about psych.Authorization) (psych.Redirection, error) {
	p.asked.Add(1)
	return &visit{person: mcptest.Person{Name: about.Scope.Tenant}, back: make(chan url.Values, 1)}, nil
}

// visit is one flow in a person's browser.
type visit struct {
	person mcptest.Person
	back   chan url.Values
}

func (*visit) RedirectURI() string { return "http://127.0.0.1:7777/callback" }

func (v *visit) Visit(ctx context.Context, authorizationURL string) error {
	callback, err := v.person.Visit(ctx, authorizationURL)
	if err == nil {
		v.back <- callback
	}
	return err
}

func (v *visit) Callback(ctx context.Context) (url.Values, error) {
	select {
	case callback := <-v.back:
		return callback, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (*visit) Finish(error) {}

// asking is a model that has the tool called four times at once, with the input of
// the Run in the arguments, and then ends.
type asking struct{}

func (asking) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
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

// storm is what befalls grants: a story of many tenants whose tokens end, are
// revoked and cannot be refreshed, while actors crash and runtimes are restarted.
type storm struct {
	tb       testing.TB
	as       *mcptest.AuthorizationServer
	server   *mcptest.Server
	persons  persons
	options  psych.Options
	versions map[string]spec.Version

	// foul says that things go wrong.
	foul atomic.Bool
	// failing is how many of the next token requests the authorization server does
	// not answer for the state that it is in.
	failing atomic.Int64

	// mu is held by Runs for reading: a runtime is closed over their heads, and not
	// while they start.
	mu      sync.RWMutex
	runtime *psych.Runtime

	// busy counts token requests under way, by client.
	busy    sync.Map
	overlap atomic.Int64
	// served counts the token requests that were answered as they should be, and
	// refused those of them that were not granted.
	served, refused atomic.Int64
}

const weatherTenants = 20

// interactive says which half of the tenants has a person.
func interactive(tenant int) bool { return tenant%2 == 0 }

func nameOf(tenant int) string { return fmt.Sprintf("tenant%02d", tenant) }

func newStorm(t *testing.T) *storm {
	t.Helper()
	w := &storm{tb: t, versions: map[string]spec.Version{}}
	var clients []mcptest.Client
	held := harness.Secrets{}
	for tenant := range weatherTenants {
		if !interactive(tenant) {
			clients = append(clients, mcptest.Client{ID: nameOf(tenant), Secret: "secret-of-" + nameOf(tenant)})
			held[nameOf(tenant)] = map[string]string{"secret": "secret-of-" + nameOf(tenant)}
		}
	}
	w.as = mcptest.NewAuthorizationServer(t, mcptest.Authority{Clients: clients, Lifetime: time.Second})
	w.as.On(mcptest.TokenEndpoint, mcptest.Do("weather", w.answer))
	w.server = mcptest.NewServer(t, mcptest.Tools(harness.Tool("whoami", func(c mcptest.Call) mcptest.Result {
		return mcptest.Text(fmt.Sprintf("%x", c.Token))
	})), mcptest.Protected(w.as, mcptest.Protection{}))
	for tenant := range weatherTenants {
		oauth := &spec.OAuth{Grant: spec.GrantAuthorizationCode}
		if !interactive(tenant) {
			oauth = &spec.OAuth{PreregisteredClientID: nameOf(tenant), ClientSecretCredential: "secret", Issuer: w.as.Issuer()}
		}
		w.versions[nameOf(tenant)] = harness.Agent(t, nil, spec.Server{Name: "crm", URL: w.server.URL(), OAuth: oauth})
	}
	store := memory.New()
	w.options = testhook.With(psych.Options{
		Egress: harness.Loopback, Model: psych.UseModel(asking{}),
		MCP: &psych.MCP{Secrets: held, Redirect: &w.persons, TokenStore: store},
	}, testhook.Settings{Middleware: testhook.Middleware{Connection: w.crashes(), TokenRefresh: w.crashes()}})

	w.open()
	t.Cleanup(w.close)
	return w
}

func (w *storm) open() {
	runtime, err := psych.New(w.options)
	if err != nil {
		w.tb.Fatal(err)
	}
	w.runtime = runtime
}

func (w *storm) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := w.runtime.Close(ctx); err != nil {
		w.tb.Errorf("the runtime does not close: %v", err)
	}
}

// answer answers a token request, and notices two at once of one client.
func (w *storm) answer(x *mcptest.Exchange) {
	client := x.Request.Form().Get("client_id")
	if name, _, basic := (&http.Request{Header: x.Request.Header}).BasicAuth(); basic {
		client = name
	}
	if _, twice := w.busy.LoadOrStore(client, true); twice {
		w.overlap.Add(1)
	}
	defer w.busy.Delete(client)
	time.Sleep(time.Duration(rand.Int64N(int64(20 * time.Millisecond))))
	if w.foul.Load() && w.failing.Add(-1) >= 0 {
		x.Writer().WriteHeader(http.StatusServiceUnavailable)
		return
	}
	w.served.Add(1)
	if !strings.Contains(x.Reply(), "access_token") {
		w.refused.Add(1)
	}
	x.Ordinary()
}

// crashes has an actor panic now and then.
func (w *storm) crashes() []actor.ReceiverMiddleware {
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if w.foul.Load() && rand.IntN(150) == 0 {
				panic("the weather")
			}
			next(ctx, envelope)
		}
	}}
}

// run has a tenant's agent call, and returns how many of its calls came back. What
// came back is the tenant's own, whatever the weather.
func (w *storm) run(tenant int) (good int, why string) {
	name := nameOf(tenant)
	w.mu.RLock()
	run, err := w.runtime.Start(w.tb.Context(), messages.Scope{Tenant: name, Principal: "p"}, w.versions[name], name)
	w.mu.RUnlock()
	if err != nil {
		return 0, err.Error()
	}
	got := harness.Follow(w.tb, run)
	why = fmt.Sprintf("%+v", got.End.Error)
	for id, outcome := range got.Finished {
		if outcome.Outcome == journal.OutcomeOK {
			good++
			if owner, known := w.as.Owner(harness.FromHex(outcome.Result)); !known || owner.Subject != name {
				w.tb.Errorf("the call %s of %s went with a token of %q", id, name, owner.Subject)
			}
			continue
		}
		why = outcome.Result
	}
	return good, why
}

// befall does one thing.
func (w *storm) befall(random *rand.Rand) {
	switch random.IntN(12) {
	case 0:
		w.mu.Lock()
		w.close()
		w.open()
		w.mu.Unlock()
	case 1, 2, 3:
		// A token that is refused before it was ever taken is a reason to ask a person.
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

// However calls, ends of tokens, revocations, failures of the authorization server,
// crashes of actors and restarts of the runtime follow each other: no token goes on
// another tenant's call, no grant is refreshed twice at once, and no refresh token is
// lost, which would cost another consent.
func TestGrantsInFoulWeather(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("goes on for seconds")
	}
	seed := rand.Uint64()
	if given := os.Getenv(harness.ChaosSeed); given != "" {
		seed, _ = strconv.ParseUint(given, 10, 64)
	}
	t.Logf("%s=%d", harness.ChaosSeed, seed)
	w := newStorm(t)
	calm := func(when string) {
		for tenant := range weatherTenants {
			if good, why := w.run(tenant); good != 4 {
				t.Errorf("%s: %d calls of %s came back: %s", when, good, nameOf(tenant), why)
			}
		}
	}
	calm("before")
	w.foul.Store(true)
	var running sync.WaitGroup
	var came, lost atomic.Int64
	for tenant := range weatherTenants {
		running.Go(func() {
			for w.foul.Load() {
				good, _ := w.run(tenant)
				came.Add(int64(good))
				lost.Add(int64(4 - good))
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	random := rand.New(rand.NewPCG(seed, 0))
	for end := time.Now().Add(12 * time.Second); time.Now().Before(end) && !t.Failed(); {
		w.befall(random)
		time.Sleep(time.Duration(random.Int64N(int64(120 * time.Millisecond))))
	}
	w.foul.Store(false)
	running.Wait()
	w.mu.Lock()
	w.close()
	w.open()
	w.mu.Unlock()
	calm("after")
	if overlap := w.overlap.Load(); overlap > 0 {
		t.Errorf("%d token requests came while another of the same client was under way", overlap)
	}
	if asked := w.persons.asked.Load(); asked != weatherTenants/2 {
		t.Errorf("%d consents were asked for, want one of each of %d persons", asked, weatherTenants/2)
	}
	if refused := w.refused.Load(); refused > 0 {
		t.Errorf("%d token requests were refused", refused)
	}
	if came.Load() == 0 || w.served.Load() < 2*weatherTenants {
		t.Errorf("%d calls came back and %d tokens were issued: there was no weather", came.Load(), w.served.Load())
	}
	t.Logf("%d calls came back, %d did not; %d token requests", came.Load(), lost.Load(), w.served.Load())
	for _, request := range w.server.Requests(mcptest.CallOf("whoami")) {
		owner, _ := w.as.Owner(request.Token())
		if token := request.Token(); token != "" && !strings.Contains(string(request.Params), owner.Subject) {
			t.Errorf("a token of %q went with %s", owner.Subject, request.Params)
		}
	}
}
