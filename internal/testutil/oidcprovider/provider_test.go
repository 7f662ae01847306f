//testenv:gate This package has no quick test.

package oidcprovider_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/oidcprovider"
)

const resource = "http://127.0.0.1:1/mcp"

// httpClient does not reuse connections.
var httpClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// tokenRequest returns a client_credentials request.
func tokenRequest(t *testing.T, p *oidcprovider.Provider) *http.Request {
	t.Helper()
	form := url.Values{"grant_type": {"client_credentials"}, "resource": {resource}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.Origin()+"/token", strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth("acme", "secret")
	return request
}

func doJSON(t *testing.T, request *http.Request) (int, map[string]any) {
	t.Helper()
	response, err := httpClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	var document map[string]any
	if err := json.NewDecoder(response.Body).Decode(&document); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, document
}

func TestProvider_IssuesResourceBoundTokensAcrossRestarts(t *testing.T) {
	p := oidcprovider.Start(t, 5*time.Second, oidcprovider.Client{ID: "acme", Secret: "secret"})
	for _, end := range []func(){p.Drain, p.Stop, p.Drain} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, p.Origin()+"/.well-known/openid-configuration", nil)
		if err != nil {
			t.Fatal(err)
		}
		if status, found := doJSON(t, request); status != http.StatusOK || found["issuer"] != p.Origin() || found["registration_endpoint"] == nil {
			t.Errorf("its metadata is %d %v", status, found)
		}
		status, issued := doJSON(t, tokenRequest(t, p))
		token, _ := issued["access_token"].(string)
		if status != http.StatusOK || issued["expires_in"] != 5.0 {
			t.Fatalf("it answers %d %v", status, issued)
		}
		if owner, err := p.Accept(token, resource); err != nil || owner != (oidcprovider.Owner{Subject: "acme", Client: "acme"}) {
			t.Errorf("the token is of %+v (%v)", owner, err)
		}
		if _, err := p.Accept(token, resource+"/other"); err == nil {
			t.Error("the token is good for another resource")
		}
		end()
		p.Start()
	}
	if requests := p.TokenRequests()["acme"]; len(requests) != 3 || requests[0].Grant != "client_credentials" || requests[0].Resource != resource {
		t.Errorf("TokenRequests = %+v", requests)
	}
}

func TestHold_WithholdsTokenResponses(t *testing.T) {
	p := oidcprovider.Start(t, 5*time.Second, oidcprovider.Client{ID: "acme", Secret: "secret"})
	request := tokenRequest(t, p)
	unanswered := make(chan error, 1)
	p.Hold()
	go func() {
		response, err := httpClient.Do(request)
		if err == nil {
			_ = response.Body.Close()
		}
		unanswered <- err
	}()
	p.Held(1)
	p.Stop()
	if err := <-unanswered; err == nil {
		t.Error("a request that is held was answered")
	}
}
