package harness

import (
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
	// URI is where a person comes back to; "" is a port of this machine.
	URI string
	// Change changes what a person comes back with; nil leaves it.
	Change func(callback url.Values)
	// Patience bounds each flow, as that of a program does; 0 leaves it to the flow.
	Patience time.Duration
	// Thinking holds every person up until it is closed; nil holds up nobody.
	Thinking <-chan struct{}
	// Network, if not nil, is the in-memory network of a [Virtual] test.
	Network *nettest.Network

	mu       sync.Mutex
	asked    []psych.Authorization
	pages    []string
	came     []url.Values
	outcomes []error
}

// Begin implements [psych.AuthorizationRedirect].
func (d *Consent) Begin(_ context.Context, about psych.Authorization) (psych.Redirection, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.asked = append(d.asked, about)
	return &consentFlow{desk: d, person: mcptest.Person{Name: about.Scope.Principal}}, nil
}

// consentFlow is one authorization flow.
type consentFlow struct {
	desk   *Consent
	person mcptest.Person
	page   string
}

// RedirectURI implements [psych.Redirection].
func (e *consentFlow) RedirectURI() string {
	return OrElse(e.desk.URI, "http://127.0.0.1:7777/callback")
}

// Visit implements [psych.Redirection].
func (e *consentFlow) Visit(_ context.Context, page string) error {
	e.desk.mu.Lock()
	defer e.desk.mu.Unlock()
	e.page, e.desk.pages = page, append(e.desk.pages, page)
	return nil
}

// Callback implements [psych.Redirection].
func (e *consentFlow) Callback(ctx context.Context) (url.Values, error) {
	if e.desk.Patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, e.desk.Patience)
		defer cancel()
	}
	if e.desk.Thinking != nil {
		select {
		case <-e.desk.Thinking:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	callback, err := e.visit(ctx)
	if errors.Is(err, mcptest.ErrNotSentBack) {
		<-ctx.Done() // nobody ever comes back
		return nil, ctx.Err()
	}
	if err == nil && e.desk.Change != nil {
		e.desk.Change(callback)
	}
	e.desk.mu.Lock()
	defer e.desk.mu.Unlock()
	e.desk.came = append(e.desk.came, callback)
	return callback, err
}

// visit opens the authorization page as the user and returns the query of its redirect.
func (e *consentFlow) visit(ctx context.Context) (url.Values, error) {
	if e.desk.Network == nil {
		return e.person.Visit(ctx, e.page)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, e.page, nil)
	if err != nil {
		return nil, err
	}
	request.AddCookie(&http.Cookie{Name: "person", Value: url.QueryEscape(e.person.Name)}) //nolint:gosec // a request cookie has no attributes
	response, err := (&http.Transport{DialContext: e.desk.Network.Dial, DisableKeepAlives: true}).RoundTrip(request)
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
func (e *consentFlow) Finish(outcome error) {
	e.desk.mu.Lock()
	defer e.desk.mu.Unlock()
	e.desk.outcomes = append(e.desk.outcomes, outcome)
}

// Told returns the recorded requests, pages and outcomes.
func (d *Consent) Told() (asked []psych.Authorization, pages []string, outcomes []error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.asked), slices.Clone(d.pages), slices.Clone(d.outcomes)
}

// OrElse returns text, or other if text is empty.
func OrElse(text, other string) string {
	if text == "" {
		return other
	}
	return text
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
func Protected(t testing.TB, authority mcptest.Authority, how mcptest.Protection, options ...mcptest.Option) (*mcptest.AuthorizationServer, *mcptest.Server) {
	t.Helper()
	as := mcptest.NewAuthorizationServer(t, authority)
	options = append([]mcptest.Option{mcptest.Tools(WhoAmI(), Tool("find", nil))}, options...)
	return as, mcptest.NewServer(t, append(options, mcptest.Protected(as, how))...)
}

// Probe connects to the server as [Acme].
func Probe(t testing.TB, runtime *psych.Runtime, server *mcptest.Server, grant *spec.OAuth) (psych.ProbeReport, error) {
	t.Helper()
	return runtime.Probe(t.Context(), Acme, psych.ProbeTarget{URL: server.URL(), Transport: ServerSpec(server).Transport, OAuth: grant})
}

// OAuthAgent returns a Spec with one OAuth server.
func OAuthAgent(t testing.TB, server *mcptest.Server, grant *spec.OAuth) spec.Version {
	t.Helper()
	made := ServerSpec(server)
	made.OAuth = grant
	return Agent(t, nil, made)
}

// ByInput returns a model that concurrently calls the tools named in the Run's input.
func ByInput() psych.Model {
	return psych.UseModel(ToolCaller(func(input string) []string { return strings.Fields(input) }))
}

// Timeout returns a context that expires.
func Timeout(t testing.TB, patience time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// FlakyTokenStore is a token store that can be made unavailable.
type FlakyTokenStore struct {
	tokenstore.Store
	Away atomic.Bool
	// Fails is after how many questions one is refused.
	Fails   atomic.Int64
	Refused atomic.Int64
}

var errFickle = fmt.Errorf("the database does not answer: %w", tokenstore.ErrAway)

func (f *FlakyTokenStore) gone() error {
	if !f.Away.Load() && f.Fails.Add(-1) != 0 {
		return nil
	}
	f.Refused.Add(1)
	return errFickle
}

// Load implements [tokenstore.Store].
func (f *FlakyTokenStore) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	if err := f.gone(); err != nil {
		return tokenstore.Record{}, err
	}
	return f.Store.Load(ctx, key)
}

// List implements [tokenstore.Store].
func (f *FlakyTokenStore) List(ctx context.Context, of tokenstore.Owner) ([]tokenstore.Key, error) {
	if err := f.gone(); err != nil {
		return nil, err
	}
	return f.Store.List(ctx, of)
}

// Swap implements [tokenstore.Store].
func (f *FlakyTokenStore) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	if err := f.gone(); err != nil {
		return 0, err
	}
	return f.Store.Swap(ctx, key, have, value, guards...)
}

// Take adds the records of another Consent.
func (d *Consent) Take(other *Consent) {
	_, pages, outcomes := other.Told()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pages, d.outcomes = append(d.pages, pages...), append(d.outcomes, outcomes...)
}

// ScopedServer requires one scope to list tools and more to call them.
func ScopedServer() mcptest.Protection {
	return mcptest.Protection{Scopes: map[string][]string{
		mcptest.CallOf("find"): {"write"}, mcptest.CallOf("whoami"): {"admin"}, mcptest.Any: {"read"},
	}}
}
