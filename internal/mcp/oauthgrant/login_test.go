package oauthgrant

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// willingUser consents to every login. It is its own [grant.Redirection].
type willingUser struct{ page string }

func (u *willingUser) Begin(context.Context, grant.Authorization) (grant.Redirection, error) {
	return u, nil
}

func (*willingUser) RedirectURI() string { return "http://127.0.0.1:7777/callback" }

func (u *willingUser) Visit(_ context.Context, page string) error {
	u.page = page
	return nil
}

func (u *willingUser) Callback(ctx context.Context) (url.Values, error) {
	return mcptest.Person{Name: "ann"}.Visit(ctx, u.page)
}

func (*willingUser) Finish(error) {}

// loginOptions returns the options of a Keeper whose user has yet to log in. changeMetadata may be nil.
func loginOptions(t *testing.T, store tokenstore.Store, changeMetadata func(map[string]any)) (Options, *willingUser) {
	t.Helper()
	issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{Metadata: changeMetadata})
	server := mcptest.NewServer(t, mcptest.Protected(issuer, mcptest.Protection{}))
	key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme", Principal: "ann"}, server.URL(), messages.TransportHTTP, "a grant")
	if err != nil {
		t.Fatal(err)
	}
	user := &willingUser{}
	return Options{
		Key:           key,
		Config:        &messages.Grant{Type: authorizationCode, AllowRegistration: true, ApplicationType: "native"},
		Server:        "crm",
		HTTP:          &http.Client{Transport: nettest.Transport(t)},
		Store:         store,
		Consents:      NewConsents(store),
		Registrations: NewRegistrations(store),
		Redirect:      user,
	}, user
}

// lossyStore fails the first write of a key that starts with prefix. If commits is true, only the response is lost.
type lossyStore struct {
	tokenstore.Store
	prefix    string
	commits   bool
	hasFailed bool
}

func (s *lossyStore) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	if s.hasFailed || !strings.HasPrefix(key.Name, s.prefix) {
		return s.Store.Swap(ctx, key, have, value, guards...)
	}
	s.hasFailed = true
	if s.commits {
		if _, err := s.Store.Swap(ctx, key, have, value, guards...); err != nil {
			return 0, err
		}
	}
	return 0, tokenstore.ErrAway
}

func TestLogin_CountsIfTheStoreLosesAResponse(t *testing.T) {
	for name, test := range map[string]struct {
		store     *lossyStore
		wantLogin bool
	}{
		"the grant":                {&lossyStore{prefix: grantPrefix, commits: true}, true},
		"the consent":              {&lossyStore{prefix: consentPrefix, commits: true}, true},
		"the consent is not saved": {&lossyStore{prefix: consentPrefix}, false},
	} {
		t.Run(name, func(t *testing.T) {
			test.store.Store = memory.New()
			options, _ := loginOptions(t, test.store, nil)
			_, err := NewKeeper(options).Obtain(t.Context(), nil, Refusal{}, true)
			if !test.store.hasFailed || errors.Is(err, messages.ErrStaleKey) != test.wantLogin {
				t.Fatalf("the login ended with %v; a write has failed: %t", err, test.store.hasFailed)
			}
			if !test.wantLogin {
				return
			}
			// Another process finds the grant.
			scope := options.Key.Scope()
			options.Config.Consent, err = NewConsents(test.store).Latest(t.Context(), scope, options.Key.URL(), messages.TransportHTTP, options.Config)
			if err != nil {
				t.Fatal(err)
			}
			options.Key, err = messages.NewPoolKey(scope, options.Key.URL(), messages.TransportHTTP, options.Config.Identity())
			if err != nil {
				t.Fatal(err)
			}
			if token, err := NewKeeper(options).Restore(t.Context()); token.Version == 0 {
				t.Errorf("no token is stored (%v)", err)
			}
		})
	}
}

func TestLogin_OmitOfflineAccess(t *testing.T) {
	for name, test := range map[string]struct {
		omit                  bool
		inSpec                []string
		challenge             string
		wantScope, wantPrompt string
	}{
		"by default":            {inSpec: []string{"read"}, wantScope: "offline_access read", wantPrompt: "consent"},
		"omitted":               {omit: true, inSpec: []string{"read"}, wantScope: "read"},
		"omitted, and no other": {omit: true},
		"named by the Spec":     {omit: true, inSpec: []string{offlineAccess}, wantScope: offlineAccess, wantPrompt: "consent"},
		"named by the server":   {omit: true, challenge: `Bearer scope="offline_access"`, wantScope: offlineAccess, wantPrompt: "consent"},
	} {
		t.Run(name, func(t *testing.T) {
			options, user := loginOptions(t, memory.New(), func(metadata map[string]any) {
				metadata["scopes_supported"] = []string{offlineAccess, "read"}
			})
			options.Override = grant.Override{OmitOfflineAccess: test.omit}
			options.Config.Scopes = test.inSpec
			refusal := Refusal{Status: http.StatusUnauthorized, Challenge: []string{test.challenge}}
			if _, err := NewKeeper(options).Obtain(t.Context(), nil, refusal, true); !errors.Is(err, messages.ErrStaleKey) {
				t.Fatal(err)
			}
			page, err := url.Parse(user.page)
			if err != nil {
				t.Fatal(err)
			}
			if query := page.Query(); query.Get("scope") != test.wantScope || query.Get("prompt") != test.wantPrompt {
				t.Errorf("the login page is %s", page)
			}
		})
	}
}

var errAbsentUser = failure.New(failure.KindAuthorizationRequired, "the user is absent", nil)

// absentUser starts no login.
type absentUser struct{}

func (absentUser) Begin(context.Context, grant.Authorization) (grant.Redirection, error) {
	return nil, errAbsentUser
}

func TestLogin_IsImpossibleOnlyWithoutAnyClient(t *testing.T) {
	const documentURL = "https://app.example/client.json"
	noRegistration := func(metadata map[string]any) { delete(metadata, "registration_endpoint") }
	onlyDocuments := func(metadata map[string]any) {
		noRegistration(metadata)
		metadata["client_id_metadata_document_supported"] = true
	}
	for name, test := range map[string]struct {
		config     *messages.Grant
		metadata   func(map[string]any)
		isPossible bool
	}{
		"registration":                 {&messages.Grant{AllowRegistration: true}, nil, true},
		"a preregistered client":       {&messages.Grant{ClientId: "app"}, noRegistration, true},
		"a metadata document":          {&messages.Grant{ClientIdMetadataUrl: documentURL}, onlyDocuments, true},
		"an unsupported document":      {&messages.Grant{ClientIdMetadataUrl: documentURL}, noRegistration, false},
		"the issuer registers nothing": {&messages.Grant{AllowRegistration: true}, onlyDocuments, false},
		"the Spec forbids registering": {&messages.Grant{}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			options, _ := loginOptions(t, memory.New(), test.metadata)
			options.Config = test.config
			options.Config.Type = authorizationCode
			options.Redirect = absentUser{}
			_, err := NewKeeper(options).Obtain(t.Context(), nil, Refusal{}, true)
			if errors.Is(err, errAbsentUser) != test.isPossible || (failure.KindOf(err) == failure.KindMcpProtocolError) == test.isPossible {
				t.Errorf("got %s: %v", failure.KindOf(err), err)
			}
		})
	}
}
