package targets

import (
	"context"
	"crypto/rand"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/identitytoken"
	"github.com/psych-systems/psych-go/internal/mcp/sessionstore"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

var acme = messages.Scope{Tenant: "acme", Principal: "ann"}

// oneSecret resolves every name to the same value, which is also the value's identity.
type oneSecret struct{ value string }

func (s *oneSecret) ResolveFor(context.Context, messages.Scope, string, string) (secret.Credential, error) {
	return secret.Credential{Value: secret.NewText(s.value), Identity: s.value}, nil
}

func (*oneSecret) Restricted(string, string, string) bool { return false }

func (*oneSecret) CatchUp(context.Context, string) {}

// fixture is a Targets whose policy allows everything at first, and one server.
type fixture struct {
	*Targets
	secrets *oneSecret
	server  *mcptest.Server
	// calls counts the calls that the server has received.
	calls atomic.Int32
	// fenced makes every call's fence fail with errFenced.
	fenced atomic.Bool
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{secrets: &oneSecret{"first"}}
	f.server = mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "pay", Call: func(context.Context, mcptest.Call) mcptest.Result {
		f.calls.Add(1)
		return mcptest.Text("paid")
	}}))
	out, err := egress.New(egress.Options{Policy: egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(out.Close)
	f.Targets, err = New(Options{
		Secrets:    f.secrets,
		Planes:     policy.NewPlanes(&policy.Policy{}, nil),
		Egress:     out,
		Logger:     zap.NewNop(),
		Identity:   identitytoken.New("https://runtime.example", []secret.Text{secret.NewText(rand.Text() + rand.Text())}),
		NewFence:   func() toolcall.Fence { return f.checkFence },
		TokenStore: tokenmemory.New(),
	})
	if err != nil {
		t.Fatal(err)
	}
	f.allowOnly(t, "crm", "billing")
	return f
}

var errFenced = failure.New(failure.KindMcpServerUnreachable, "the node's lease has expired", messages.ErrOwnFault)

func (f *fixture) checkFence() error {
	if f.fenced.Load() {
		return errFenced
	}
	return nil
}

// withFence returns the context that the connection gives a call of the session.
func withFence(t *testing.T, session connection.Session) context.Context {
	return toolcall.WithFence(t.Context(), session.(toolcall.Fencing).NewFence())
}

// allowOnly replaces the policy with one that lets the tenant use only the servers with the given aliases.
func (f *fixture) allowOnly(t *testing.T, aliases ...string) {
	t.Helper()
	tenant := policy.Tenant{Allow: map[string][]string{}, IdentityURLs: []string{f.server.URL()}}
	for _, alias := range aliases {
		tenant.Allow[alias] = []string{"*"}
	}
	next, err := policy.New(map[string]policy.Tenant{acme.Tenant: tenant})
	if err != nil {
		t.Fatal(err)
	}
	f.Planes.Swap(next)
}

// resolve returns the target of a Spec's server, whose URL it sets, and the dialer for that target's pool key.
func (f *fixture) resolve(t *testing.T, server spec.Server) (*messages.Target, *keyDialer) {
	t.Helper()
	target, err := f.Target(t.Context(), acme, f.located(server), "")
	if err != nil {
		t.Fatal(err)
	}
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		t.Fatal(err)
	}
	return target, &keyDialer{Targets: f.Targets, key: key, saved: sessionstore.Store{Journal: memory.New(0)}}
}

func (f *fixture) located(server spec.Server) spec.Server {
	server.URL = f.server.URL()
	server.Transport = messages.TransportHTTP
	return server
}

// open opens a session as the server crm, and checks that a call succeeds.
func (f *fixture) open(t *testing.T) (connection.Session, *messages.CallTool) {
	t.Helper()
	target, dialer := f.resolve(t, spec.Server{Name: "crm"})
	session, err := dialer.Dial(t.Context(), target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(session.Close)
	call := &messages.CallTool{Tool: "pay", Target: target}
	if _, err := session.CallTool(t.Context(), call); err != nil {
		t.Fatal(err)
	}
	return session, call
}

func TestSession_SendsNoCallAfterTheNodeLosesItsLease(t *testing.T) {
	f := newFixture(t)
	session, call := f.open(t)
	f.fenced.Store(true)
	if _, err := session.CallTool(withFence(t, session), call); !errors.Is(err, errFenced) || f.calls.Load() != 1 {
		t.Errorf("the server received %d calls, want 1; the error is %v", f.calls.Load(), err)
	}
}

// fencingSecrets is a secret resolver that blocks until the node has lost its lease.
type fencingSecrets struct {
	*oneSecret
	fixture *fixture
	armed   *atomic.Bool
}

func (s fencingSecrets) ResolveFor(ctx context.Context, scope messages.Scope, name, url string) (secret.Credential, error) {
	s.fixture.fenced.Store(s.armed.Load())
	return s.oneSecret.ResolveFor(ctx, scope, name, url)
}

// fencingStore is a token store that blocks in the same way.
type fencingStore struct {
	tokenstore.Store
	fixture *fixture
	armed   *atomic.Bool
}

func (s fencingStore) List(ctx context.Context, owner tokenstore.Owner) ([]tokenstore.Key, error) {
	s.fixture.fenced.Store(s.armed.Load())
	return s.Store.List(ctx, owner)
}

// Another node may have repeated the call during the wait, and sent later ones.
func TestSession_SendsNoCallIfTheLeaseIsLostDuringAWait(t *testing.T) {
	for name, server := range map[string]spec.Server{
		"token store":       {Name: "crm", OAuth: &spec.OAuth{}},
		"secret":            {Name: "crm", Credential: "crm-key"},
		"a header's secret": {Name: "crm", Headers: map[string]spec.HeaderValue{"X-Key": {Credential: "crm-key"}}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			var armed atomic.Bool
			f.Secrets = fencingSecrets{f.secrets, f, &armed}
			f.grants.store = fencingStore{f.grants.store, f, &armed}
			target, dialer := f.resolve(t, server)
			if server.OAuth != nil {
				if _, err := dialer.keeperFor(target.GetGrant(), "crm").Restore(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			session, err := dialer.Dial(t.Context(), target)
			if err != nil {
				t.Fatal(err)
			}
			defer session.Close()
			armed.Store(true)
			_, err = session.CallTool(withFence(t, session), &messages.CallTool{Tool: "pay", Target: target})
			if !errors.Is(err, errFenced) || f.calls.Load() != 0 {
				t.Errorf("the server executed %d calls, want 0; the error is %v", f.calls.Load(), err)
			}
		})
	}
}

// Two aliases of one server share a session. The session's own callback for tokens checks only the alias that opened it.
func TestSession_ChecksThePolicyForTheAliasOfEachCall(t *testing.T) {
	f := newFixture(t)
	session, _ := f.open(t)
	billing, _ := f.resolve(t, spec.Server{Name: "billing"})
	f.allowOnly(t, "crm")
	_, err := session.CallTool(t.Context(), &messages.CallTool{Tool: "pay", Target: billing})
	if !errors.Is(err, policy.ErrServerClosed) || f.calls.Load() != 1 {
		t.Errorf("the server received %d calls, want 1; the error is %v", f.calls.Load(), err)
	}
}

func TestTarget_ChecksThePolicyAndEgress(t *testing.T) {
	f := newFixture(t)
	if _, err := f.Target(t.Context(), acme, f.located(spec.Server{Name: "payroll"}), ""); !errors.Is(err, policy.ErrServerClosed) {
		t.Errorf("a closed server: %v", err)
	}
	if err := f.Egress.SetTenants(map[string]egress.Policy{acme.Tenant: {DenyHosts: []string{"127.0.0.1"}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Target(t.Context(), acme, f.located(spec.Server{Name: "crm"}), ""); failure.KindOf(err) != failure.KindEgressDenied {
		t.Errorf("a denied host: %v", err)
	}
}

// A session also sends requests that are not calls, such as listings. Only its callback for tokens checks those.
func TestToken_ChecksThePolicyOnEachUse(t *testing.T) {
	for name, server := range map[string]spec.Server{
		"no credential": {Name: "crm"},
		"secret":        {Name: "crm", Credential: "crm-key"},
		"identity":      {Name: "crm", Identity: true},
		"OAuth":         {Name: "crm", OAuth: &spec.OAuth{}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			target, dialer := f.resolve(t, server)
			token := dialer.token(target)
			if server.OAuth != nil {
				if _, err := dialer.keeper.Restore(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := token(t.Context(), server.Credential); err != nil {
				t.Fatal(err)
			}
			f.allowOnly(t, "billing")
			if got, err := token(t.Context(), server.Credential); !errors.Is(err, policy.ErrServerClosed) || !got.Value.IsZero() {
				t.Errorf("after the server was closed: %v", err)
			}
		})
	}
}

func TestToken_RejectedIdentityNamesTheKeys(t *testing.T) {
	for name, server := range map[string]spec.Server{
		"identity": {Name: "crm", Identity: true},
		"secret":   {Name: "crm", Credential: "crm-key"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.server = mcptest.NewServer(t, mcptest.Authenticate(func(string) ([]mcptest.Tool, bool) { return nil, false }))
			f.allowOnly(t, "crm")
			target, dialer := f.resolve(t, server)
			_, err := dialer.Dial(t.Context(), target)
			if err == nil || !strings.Contains(err.Error(), "rejected the credential") {
				t.Fatalf("got %v", err)
			}
			if strings.Contains(err.Error(), `"runtime serve" is running`) != server.Identity {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestToken_MustHaveTheIdentityOfThePoolKey(t *testing.T) {
	f := newFixture(t)
	target, dialer := f.resolve(t, spec.Server{Name: "crm", Credential: "crm-key"})
	token := dialer.token(target)
	if got, err := token(t.Context(), "crm-key"); err != nil || got.Value.Reveal() != "first" {
		t.Fatal(err)
	}
	if _, err := token(t.Context(), ""); !errors.Is(err, messages.ErrStaleKey) {
		t.Errorf("a request without a credential: %v", err)
	}
	f.secrets.value = "second"
	if got, err := token(t.Context(), "crm-key"); !errors.Is(err, messages.ErrStaleKey) || !got.Value.IsZero() {
		t.Errorf("after a rotation: %v", err)
	}
}

func (*oneSecret) Lacks(context.Context, messages.Scope, string, func() error) bool { return false }
