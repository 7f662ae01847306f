package interop_test

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/testutil/oidcprovider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// tenants is the number of tenants. Each has its own OAuth client and one user.
	tenants = 10
	// lifetime is the lifetime of an access token.
	lifetime = 5 * time.Second
)

// oauthFixture is a runtime and a server that accepts tokens from oidc-provider, a certified OpenID provider.
type oauthFixture struct {
	*testing.T
	tenants  int
	provider *oidcprovider.Provider
	server   *mcptest.Server
	runtime  *psych.Runtime
	consents atomic.Int64
	versions []spec.Version
	// grantsLost is set if users are expected to consent again.
	grantsLost bool
	// consentTimes holds how long a user takes to consent, by name. Other users consent immediately.
	consentTimes map[string]time.Duration
	// calls counts successful calls, and failed counts the others by error message.
	calls  atomic.Int64
	mu     sync.Mutex
	failed map[string]int
}

func tenantName(tenant int) string { return fmt.Sprint("tenant", tenant) }

// Resolve implements [secret.Resolver]: each tenant has its client's secret.
func (b *oauthFixture) Resolve(_ context.Context, scope messages.Scope, _ string) (secret.Credential, error) {
	return secret.Credential{Value: secret.NewText("secret-of-" + scope.Tenant), Identity: "1"}, nil
}

// Begin implements [psych.AuthorizationRedirect]. The user has the tenant's name.
func (b *oauthFixture) Begin(_ context.Context, about psych.Authorization) (psych.Redirection, error) {
	b.consents.Add(1)
	user := about.Scope.Tenant
	return &login{user: user, delay: b.consentTimes[user], back: make(chan url.Values, 1)}, nil
}

type login struct {
	user  string
	delay time.Duration
	back  chan url.Values
}

func (*login) RedirectURI() string { return "http://127.0.0.1:7777/callback" }

func (l *login) Visit(ctx context.Context, page string) error {
	time.Sleep(l.delay)
	callback, err := oidcprovider.Visit(ctx, l.user, page)
	if err == nil {
		l.back <- callback
	}
	return err
}

func (l *login) Callback(ctx context.Context) (url.Values, error) {
	select {
	case callback := <-l.back:
		return callback, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (*login) Finish(error) {}

// fourCalls is a model that calls each of two servers twice in one turn, passing the server's and the tenant's
// names, and then finishes.
type fourCalls struct{}

func (fourCalls) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	tenant := ""
	for _, message := range request.Messages {
		switch message.Role {
		case model.RoleUser:
			tenant = message.Text
		case model.RoleAssistant:
			return model.Response{Text: "done"}, nil
		}
	}
	var calls []model.ToolCall
	for i, server := range []string{"own", "own", "person", "person"} {
		calls = append(calls, model.ToolCall{
			ID: fmt.Sprint(i), Name: server + "__whoami", Arguments: fmt.Sprintf(`{"q":%q}`, server+" of "+tenant),
		})
	}
	return model.Response{ToolCalls: calls}, nil
}

func newOAuthFixture(t *testing.T, tenants int) *oauthFixture {
	b := &oauthFixture{T: t, tenants: tenants, failed: map[string]int{}}
	var clients []oidcprovider.Client
	for tenant := range tenants {
		clients = append(clients, oidcprovider.Client{ID: tenantName(tenant), Secret: "secret-of-" + tenantName(tenant)})
	}
	b.provider = oidcprovider.Start(t, lifetime, clients...)
	whoami := mcptest.Tool{
		Name: "whoami", Annotations: `{"readOnlyHint":true}`,
		InputSchema: `{"type":"object","properties":{"q":{"type":"string"}}}`,
		Call: func(_ context.Context, c mcptest.Call) mcptest.Result {
			// A token that expired in flight still identifies its owner.
			return mcptest.Text(c.Token)
		},
	}
	b.server = mcptest.NewServer(t, mcptest.Tools(whoami), mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) {
		_, err := b.provider.Accept(token, b.server.URL())
		return nil, err == nil
	}))
	b.server.On("/.well-known/oauth-protected-resource/mcp", mcptest.JSON(fmt.Sprintf(
		`{"resource":%q,"authorization_servers":[%q],"scopes_supported":["read"]}`, b.server.URL(), b.provider.Origin())))
	runtime, err := psych.New(psych.Options{
		Model: psych.UseModel(fourCalls{}), MCP: &psych.MCP{Secrets: b, Redirect: b},
		Egress: egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	b.runtime = runtime
	t.Cleanup(func() {
		ending, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := runtime.Close(ending); err != nil {
			t.Error(err)
		}
	})
	for tenant := range tenants {
		version, err := spec.New(spec.Spec{Name: "bearer", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{
			{Name: "own", URL: b.server.URL(), OAuth: &spec.OAuth{
				PreregisteredClientID: tenantName(tenant), ClientSecretCredential: "secret", Issuer: b.provider.Origin(),
			}},
			{Name: "person", URL: b.server.URL(), OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		b.versions = append(b.versions, version)
	}
	return b
}

// run executes one Run for a tenant and records its failures.
func (b *oauthFixture) run(tenant int) {
	name := tenantName(tenant)
	run, err := b.runtime.Start(b.Context(), messages.Scope{Tenant: name, Principal: "p"}, b.versions[tenant], name)
	if err != nil {
		b.Error(err)
		return
	}
	for record := range run.Records() {
		switch entry := record.Entry.(type) {
		case journal.ToolCallFinished:
			if entry.Outcome == journal.OutcomeOK {
				b.calls.Add(1)
			} else {
				b.note(entry.Result)
			}
		case journal.RunFinished:
			if entry.State != journal.StateCompleted {
				b.note(entry.Error.Message)
			}
		}
	}
}

func (b *oauthFixture) note(why string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failed[why]++
}

// busy executes Runs for all tenants in the background and calls the meanwhile function. It stops once the
// duration has passed and that function has returned.
func (b *oauthFixture) busy(length time.Duration, meanwhile func()) {
	var working sync.WaitGroup
	stopped := make(chan struct{})
	for tenant := range b.tenants {
		working.Go(func() {
			for {
				select {
				case <-stopped:
					return
				default:
					b.run(tenant)
					time.Sleep(100 * time.Millisecond)
				}
			}
		})
	}
	ending := time.After(length)
	meanwhile()
	<-ending
	close(stopped)
	working.Wait()
}

// checkTokenOwners checks that every token belongs to a tenant, and that every call carried the token of its
// own tenant and grant. It returns the number of tokens that each client presented.
func (b *oauthFixture) checkTokenOwners() (shown map[string]int) {
	b.Helper()
	owners := map[string]oidcprovider.Owner{}
	shown = map[string]int{}
	for _, token := range b.server.Tokens() {
		owner, err := b.provider.Owner(token)
		if err != nil || !strings.HasPrefix(owner.Subject, tenantName(0)[:len(tenantName(0))-1]) {
			b.Errorf("a token of %+v came: %v", owner, err)
		}
		owners[token] = owner
		shown[owner.Client]++
	}
	if len(shown) != 2*b.tenants {
		b.Errorf("tokens of %d clients came, want two of each tenant", len(shown))
	}
	for _, request := range b.server.Requests(mcptest.CallOf("whoami")) {
		token := request.Token()
		if token == "" {
			continue
		}
		owner, server := owners[token], "person"
		if owner.Client == owner.Subject {
			server = "own"
		}
		if !strings.Contains(string(request.Params), fmt.Sprintf("%q", server+" of "+owner.Subject)) {
			b.Errorf("a token of %+v went with %s", owner, request.Params)
		}
	}
	return shown
}

// checkRefreshRate checks that each refresh token was sent once, and that no client replaced a token in the
// first half of its lifetime. The first token is exempt: it may be refreshed at any time, to spread out tokens
// that were issued together.
//
// A token that has been used is refreshed in the background, before anything needs its successor. If the client then
// makes no call, the successor is never presented. That is correct for the last token. It also happens once to a
// tenant's own client, if its token expires while the tenant's first Run waits for the user's consent.
func (b *oauthFixture) checkRefreshRate(shown map[string]int) {
	b.Helper()
	requests := b.provider.TokenRequests()
	if len(requests) != 2*b.tenants {
		b.Errorf("%d clients asked for tokens, want two of each tenant", len(requests))
	}
	total := 0
	for client, each := range requests {
		total += len(each)
		mayBeUnused := 1
		for i := 1; i < len(each); i++ {
			age := each[i].At.Sub(each[i-1].At)
			if age >= lifetime && strings.HasPrefix(client, "tenant") {
				mayBeUnused = 2
			}
			if i > 1 && age < lifetime/2 {
				b.Errorf("%s asked for a token %s after the one before", client, age)
			}
		}
		if unused := len(each) - shown[client]; unused < 0 || unused > mayBeUnused {
			b.Errorf("%s asked for %d tokens and presented %d", client, len(each), shown[client])
		}
	}
	for token, times := range b.refreshTokens() {
		if times != 1 {
			b.Errorf("the refresh token %s was sent %d times", token, times)
		}
	}
	b.Logf("%d calls succeeded; %d token requests of %d clients", b.calls.Load(), total, len(requests))
}

// refreshTokens counts how often each refresh token was sent. It also checks the resource and grant type of
// each token request.
func (b *oauthFixture) refreshTokens() map[string]int {
	b.Helper()
	sent := map[string]int{}
	for client, each := range b.provider.TokenRequests() {
		for i, request := range each {
			if request.Resource != b.server.URL() {
				b.Errorf("%s asked for the resource %q", client, request.Resource)
			}
			want := "client_credentials"
			switch {
			case strings.HasPrefix(client, "tenant"):
			case i == 0:
				want = "authorization_code"
			case request.Refresh != "":
				want = "refresh_token"
				sent[request.Refresh]++
			}
			if request.Grant != want && !(b.grantsLost && request.Grant == "authorization_code") {
				b.Errorf("%s asked with %s, want %s", client, request.Grant, want)
			}
		}
	}
	return sent
}

func TestOIDCProvider_IssuesOneTokenPerExpiry(t *testing.T) {
	t.Parallel()
	b := newOAuthFixture(t, tenants)
	// While this user hesitates, their first Run waits, and a refreshed token of the tenant's own client expires unused.
	b.consentTimes = map[string]time.Duration{tenantName(0): 2 * lifetime}
	b.busy(11*lifetime, func() {})
	// The last token that was used is now refreshed, and its successor stays unused.
	time.Sleep(lifetime)
	for why, times := range b.failed {
		t.Errorf("%d calls failed: %s", times, why)
	}
	if asked := b.consents.Load(); asked != tenants {
		t.Errorf("%d consents, want one of each tenant", asked)
	}
	b.checkRefreshRate(b.checkTokenOwners())
}
