package oidcprovider

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

var (
	//go:embed package.json package-lock.json
	packages embed.FS
	//go:embed provider.mjs
	scripts embed.FS
)

// Client is a client that uses the client_credentials grant.
type Client struct{ ID, Secret string }

// Provider is a running authorization server. Only the test's goroutine may stop and restart it.
type Provider struct {
	*npm.Server
	tb   testing.TB
	keys jose.JSONWebKeySet
	// drains counts the graceful stops.
	drains int
}

// Start runs a provider until the test ends, with preregistered clients and the given access token lifetime in
// whole seconds. See package npm for what happens on a machine without Node.js.
func Start(tb testing.TB, lifetime time.Duration, clients ...Client) *Provider {
	tb.Helper()
	directory := npm.Install(tb, "oidcprovider", packages)
	arguments := []string{filepath.Join(tb.TempDir(), "state.json"), strconv.Itoa(int(lifetime.Seconds()))}
	for _, client := range clients {
		arguments = append(arguments, client.ID+":"+client.Secret)
	}
	p := &Provider{tb: tb, Server: npm.Serve(tb, directory, npm.Scripts(tb, directory, scripts)+"/provider.mjs", arguments...)}
	response, err := browser(nil).Get(p.Origin() + "/jwks")
	testfail.On(tb, err)
	defer func() { _ = response.Body.Close() }()
	testfail.On(tb, json.NewDecoder(response.Body).Decode(&p.keys))
	return p
}

// RegisterPage registers a public client for a web page at redirectURI, and returns its ID. In a browser, the provider shows a
// form with the field "User" and the button "Log in". Every user's tokens have the tenant acme and the role approver. A user
// whose name has a dot, such as fay.Finance, has the role /Staff/Finance instead.
func (p *Provider) RegisterPage(redirectURI string) string {
	p.tb.Helper()
	metadata, err := json.Marshal(map[string]any{
		"redirect_uris":              []string{redirectURI},
		"grant_types":                []string{"authorization_code", "refresh_token"},
		"token_endpoint_auth_method": "none",
	})
	testfail.On(p.tb, err)
	response, err := browser(nil).Post(p.Origin()+"/reg", "application/json", bytes.NewReader(metadata))
	testfail.On(p.tb, err)
	defer func() { _ = response.Body.Close() }()
	var client struct {
		ID string `json:"client_id"`
	}
	testfail.On(p.tb, json.NewDecoder(response.Body).Decode(&client))
	if client.ID == "" {
		p.tb.Fatalf("oidcprovider: the registration failed with %s", response.Status)
	}
	return client.ID
}

// Owner identifies who an access token was issued to.
type Owner struct {
	// Subject is the user's name, or the client ID if the client acts on its own behalf.
	Subject, Client string
}

// Accept validates an access token as a resource server would. It fails if the token has another issuer or
// audience, or has expired.
func (p *Provider) Accept(token, resource string) (Owner, error) {
	owner, claims, err := p.read(token)
	if err != nil {
		return Owner{}, err
	}
	expected := jwt.Expected{Issuer: p.Origin(), AnyAudience: jwt.Audience{resource}, Time: time.Now()}
	return owner, claims.ValidateWithLeeway(expected, 0)
}

// Owner returns the owner of a token, even an expired one. It fails if this provider did not issue the token.
func (p *Provider) Owner(token string) (Owner, error) {
	owner, _, err := p.read(token)
	return owner, err
}

func (p *Provider) read(token string) (Owner, jwt.Claims, error) {
	parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{jose.RS256})
	if err != nil {
		return Owner{}, jwt.Claims{}, err
	}
	var standard jwt.Claims
	var own struct {
		Client string `json:"client_id"`
	}
	if err := parsed.Claims(p.keys, &standard, &own); err != nil {
		return Owner{}, standard, err
	}
	return Owner{Subject: standard.Subject, Client: own.Client}, standard, nil
}

// commandTimeout limits the wait for the effect of a command.
const commandTimeout = 20 * time.Second

// Drain stops the provider gracefully: it closes the listener and finishes the requests in flight.
func (p *Provider) Drain() {
	p.tb.Helper()
	p.drains++
	p.Order("drain")
	p.await("its end", func() bool { return p.Printed("drained") == p.drains })
	p.Stop()
}

// Hold makes the provider execute token requests but never respond, until it stops.
func (p *Provider) Hold() {
	p.tb.Helper()
	p.Order("hold")
}

// Held waits until the provider has held the given number of requests, across restarts.
func (p *Provider) Held(requests int) {
	p.tb.Helper()
	p.await("requests to hold", func() bool { return p.Printed("held") >= requests })
}

func (p *Provider) await(what string, holds func() bool) {
	p.tb.Helper()
	for deadline := time.Now().Add(commandTimeout); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.tb.Fatalf("oidcprovider: %s did not come", what)
		}
	}
}

// ErrNotSentBack indicates that the authorization did not redirect to the client.
var ErrNotSentBack = errors.New("oidcprovider: the authorization page did not redirect")

// maxPages limits the redirects of one authorization.
const maxPages = 12

// Visit logs in as the named user, consents at an authorization URL, and returns the query of the callback.
func Visit(ctx context.Context, person, authorizationURL string) (url.Values, error) {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	client := browser(jar)
	at, err := url.Parse(authorizationURL)
	if err != nil {
		return nil, err
	}
	issuer := at.Host
	back := at.Query().Get("redirect_uri")
	for range maxPages {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
		if err != nil {
			return nil, err
		}
		request.Header.Set("X-Person", person)
		response, err := client.Do(request)
		if err != nil {
			return nil, err
		}
		_ = response.Body.Close()
		next, err := response.Location()
		if err != nil {
			return nil, fmt.Errorf("%w: %s answered %s", ErrNotSentBack, at.Path, response.Status)
		}
		if strings.HasPrefix(next.String(), back) {
			return next.Query(), nil
		}
		if next.Host != issuer {
			return nil, ErrNotSentBack
		}
		at = next
	}
	return nil, ErrNotSentBack
}

// browser returns a client that neither reuses connections nor follows redirects.
func browser(jar http.CookieJar) *http.Client {
	return &http.Client{
		Jar:           jar,
		Transport:     &http.Transport{DisableKeepAlives: true},
		Timeout:       30 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// TokenRequests returns each client's token requests, oldest first.
func (p *Provider) TokenRequests() map[string][]TokenRequest {
	requests := map[string][]TokenRequest{}
	for _, request := range p.Requests() {
		if path, _, _ := strings.Cut(request.Path, "?"); path != "/token" {
			continue
		}
		form := request.Form()
		client := form.Get("client_id")
		if id, _, basic := (&http.Request{Header: request.Header}).BasicAuth(); basic {
			client, _ = url.QueryUnescape(id)
		}
		requests[client] = append(requests[client], TokenRequest{
			request.At, form.Get("grant_type"), form.Get("resource"), form.Get("refresh_token"),
		})
	}
	for _, each := range requests {
		slices.SortFunc(each, func(a, b TokenRequest) int { return a.At.Compare(b.At) })
	}
	return requests
}

// TokenRequest is a recorded token request.
type TokenRequest struct {
	At                       time.Time
	Grant, Resource, Refresh string
}
