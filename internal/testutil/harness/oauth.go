package harness

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Consent simulates users who complete OAuth consent under the name of their principal.
type Consent struct {
	// URI is the redirect URI. The default is a loopback address.
	URI string
	// Change, if not nil, modifies the query of the redirect.
	Change func(callback url.Values)
	// Patience, if positive, is the timeout of each flow.
	Patience time.Duration
	// Thinking, if not nil, blocks every user until it is closed.
	Thinking <-chan struct{}
	// Network, if not nil, is the in-memory network of a [Virtual] test.
	Network *nettest.Network

	mu        sync.Mutex
	requests  []psych.Authorization
	pages     []string
	callbacks []url.Values
	outcomes  []error
}

// Begin implements [psych.AuthorizationRedirect].
func (c *Consent) Begin(_ context.Context, about psych.Authorization) (psych.Redirection, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, about)
	return &consentFlow{consent: c, person: mcptest.Person{Name: about.Scope.Principal}}, nil
}

// consentFlow is one authorization flow.
type consentFlow struct {
	consent *Consent
	person  mcptest.Person
	page    string
}

// RedirectURI implements [psych.Redirection].
func (f *consentFlow) RedirectURI() string {
	return cmp.Or(f.consent.URI, "http://127.0.0.1:7777/callback")
}

// Visit implements [psych.Redirection].
func (f *consentFlow) Visit(_ context.Context, page string) error {
	f.consent.mu.Lock()
	defer f.consent.mu.Unlock()
	f.page = page
	f.consent.pages = append(f.consent.pages, page)
	return nil
}

// Callback implements [psych.Redirection].
func (f *consentFlow) Callback(ctx context.Context) (url.Values, error) {
	if f.consent.Patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.consent.Patience)
		defer cancel()
	}
	if f.consent.Thinking != nil {
		select {
		case <-f.consent.Thinking:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	callback, err := f.visit(ctx)
	if errors.Is(err, mcptest.ErrNotSentBack) {
		<-ctx.Done() // the user is never redirected
		return nil, ctx.Err()
	}
	if err == nil && f.consent.Change != nil {
		f.consent.Change(callback)
	}
	f.consent.mu.Lock()
	defer f.consent.mu.Unlock()
	f.consent.callbacks = append(f.consent.callbacks, callback)
	return callback, err
}

// visit opens the authorization page as the user and returns the query of its redirect.
func (f *consentFlow) visit(ctx context.Context) (url.Values, error) {
	if f.consent.Network == nil {
		return f.person.Visit(ctx, f.page)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, f.page, nil)
	if err != nil {
		return nil, err
	}
	request.AddCookie(&http.Cookie{Name: "person", Value: url.QueryEscape(f.person.Name)})
	response, err := (&http.Transport{DialContext: f.consent.Network.Dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	_ = response.Body.Close()
	redirect, err := response.Location()
	if err != nil {
		return nil, mcptest.ErrNotSentBack
	}
	return redirect.Query(), nil
}

// Finish implements [psych.Redirection].
func (f *consentFlow) Finish(outcome error) {
	f.consent.mu.Lock()
	defer f.consent.mu.Unlock()
	f.consent.outcomes = append(f.consent.outcomes, outcome)
}

// Told returns the authorization requests, the pages opened and the results of the flows.
func (c *Consent) Told() (requests []psych.Authorization, pages []string, outcomes []error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.requests), slices.Clone(c.pages), slices.Clone(c.outcomes)
}

// The client-credentials and authorization-code grants.
var (
	ClientGrant = &spec.OAuth{}
	UserGrant   = &spec.OAuth{Grant: spec.GrantAuthorizationCode}
)

// WhoAmI returns a tool that responds with the token of its call, in hexadecimal so that it
// is not redacted.
func WhoAmI() mcptest.Tool {
	return Tool("whoami", func(c mcptest.Call) mcptest.Result { return mcptest.Text(hex.EncodeToString([]byte(c.Token))) })
}

// FromHex decodes a result such as that of [WhoAmI]. It returns any other text unchanged.
func FromHex(result string) string {
	if decoded, err := hex.DecodeString(result); err == nil {
		return string(decoded)
	}
	return result
}

// Protected starts an authorization server and an MCP server that accepts its tokens.
func Protected(t testing.TB, authority mcptest.Authority, protection mcptest.Protection, options ...mcptest.Option) (*mcptest.AuthorizationServer, *mcptest.Server) {
	t.Helper()
	as := mcptest.NewAuthorizationServer(t, authority)
	options = append([]mcptest.Option{mcptest.Tools(WhoAmI(), Tool("find", nil))}, options...)
	return as, mcptest.NewServer(t, append(options, mcptest.Protected(as, protection))...)
}

// Probe connects to the server as [Acme].
func Probe(t testing.TB, runtime *psych.Runtime, server *mcptest.Server, grant *spec.OAuth) (psych.ProbeReport, error) {
	t.Helper()
	return runtime.Probe(t.Context(), Acme, psych.ProbeTarget{URL: server.URL(), Transport: ServerSpec(server).Transport, OAuth: grant})
}

// OAuthAgent returns a Spec with one OAuth server.
func OAuthAgent(t testing.TB, server *mcptest.Server, grant *spec.OAuth) spec.Version {
	t.Helper()
	entry := ServerSpec(server)
	entry.OAuth = grant
	return Agent(t, nil, entry)
}

// ByInput returns a model that concurrently calls the tools named in the Run's input.
func ByInput() psych.Model {
	return psych.UseModel(ToolCaller(func(input string) []string { return strings.Fields(input) }))
}

// Timeout returns a context that expires after timeout or with the test.
func Timeout(t testing.TB, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// FlakyTokenStore is a token store that can be made unavailable.
type FlakyTokenStore struct {
	tokenstore.Store
	// Away makes every operation fail.
	Away atomic.Bool
	// Fails, if set to n > 0, makes the nth operation from now fail. Refused counts the operations that
	// failed.
	Fails   atomic.Int64
	Refused atomic.Int64
}

var errStoreDown = fmt.Errorf("the database does not respond: %w", tokenstore.ErrAway)

func (f *FlakyTokenStore) injectError() error {
	if !f.Away.Load() && f.Fails.Add(-1) != 0 {
		return nil
	}
	f.Refused.Add(1)
	return errStoreDown
}

// Load implements [tokenstore.Store].
func (f *FlakyTokenStore) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	if err := f.injectError(); err != nil {
		return tokenstore.Record{}, err
	}
	return f.Store.Load(ctx, key)
}

// List implements [tokenstore.Store].
func (f *FlakyTokenStore) List(ctx context.Context, owner tokenstore.Owner) ([]tokenstore.Key, error) {
	if err := f.injectError(); err != nil {
		return nil, err
	}
	return f.Store.List(ctx, owner)
}

// Swap implements [tokenstore.Store].
func (f *FlakyTokenStore) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	if err := f.injectError(); err != nil {
		return 0, err
	}
	return f.Store.Swap(ctx, key, have, value, guards...)
}

// Take appends the pages and results that another Consent recorded to those of c.
func (c *Consent) Take(other *Consent) {
	_, pages, outcomes := other.Told()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pages = append(c.pages, pages...)
	c.outcomes = append(c.outcomes, outcomes...)
}

// ScopedServer requires one scope to list tools and more to call them.
func ScopedServer() mcptest.Protection {
	return mcptest.Protection{Scopes: map[string][]string{
		mcptest.CallOf("find"):   {"write"},
		mcptest.CallOf("whoami"): {"admin"},
		mcptest.Any:              {"read"},
	}}
}
