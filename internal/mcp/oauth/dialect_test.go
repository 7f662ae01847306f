package oauth

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/secret"
)

type cannedResponse struct {
	status            int
	contentType, body string
}

func (c cannedResponse) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: c.status, Header: http.Header{"Content-Type": {c.contentType}}, Body: io.NopCloser(strings.NewReader(c.body))}, nil
}

func refreshAgainst(t *testing.T, status int, contentType, body string) (Token, error) {
	client := Client{Resource: "https://mcp.example", HTTP: &http.Client{Transport: cannedResponse{status, contentType, body}}}
	return client.Refresh(t.Context(), Server{TokenEndpoint: "https://as.example/token"}, Identity{ID: "c"}, secret.NewText("old"), nil, "")
}

func TestToken_Dialects(t *testing.T) {
	for _, test := range []struct{ body, want string }{
		{`{"access_token":"a","token_type":"user"}`, "a||0s|[]"},
		{`{"access_token":"a","token_type":"bot","refresh_token":"r"}`, "a|r|0s|[]"},
		{`{"access_token":"a","token_type":"","expires_in":"60"}`, "a||1m0s|[]"},
		{`{"access_token":"a","expires_in":59.9,"scope":["x","y"]}`, "a||59s|[x y]"},
		{`{"access_token":"a","expires_in":"","refresh_token":null,"scope":null,"error":null}`, "a||0s|[]"},
		{"\xef\xbb\xbf" + `{"access_token":"a","expires_in":-1,"error":false}`, "a||0s|[]"},
		{`access_token=a&token_type=bearer&scope=x+y&expires_in=5&refresh_token=7`, "a|7|5s|[x y]"},
		{`{"ok":true,"authed_user":{"access_token":"u","refresh_token":"r","scope":"x","expires_in":5}}`, "u|r|5s|[x]"},
		{`{"access_token":"u","scope":"","authed_user":{"scope":"x"}}`, "u||0s|[x]"},
		{`{"access_token":"bot","authed_user":{"access_token":"u","refresh_token":"r","scope":"x"}}`, "bot||0s|[]"},
		{`{"access_token":"a","token_type":"MAC"}`, "*oauth.Unusable"},
		{`{"access_token":"a","token_type":"DPoP"}`, "*oauth.Unusable"},
		{`{"ok":false}`, "*oauth.Unusable"},
		{`{"ok":false,"error":"invalid_refresh_token"}`, "*oauth.GrantEnded"},
		{`error=bad_refresh_token`, "*oauth.GrantEnded"},
		{`{"error":{"code":"invalid_client","message":"unknown"}}`, "*oauth.ClientForgotten"},
		{`{"ok":false,"error":"ratelimited"}`, "*oauth.Temporary"},
		{`<html><a href="?a&error=invalid_grant&b">`, "*oauth.Temporary"},
	} {
		for _, contentType := range []string{"application/json", "text/plain", "application/x-www-form-urlencoded", ""} {
			token, err := refreshAgainst(t, http.StatusOK, contentType, test.body)
			got := fmt.Sprintf("%s|%s|%s|%v", token.Access.Reveal(), token.Refresh.Reveal(), token.ExpiresIn, token.Scopes)
			if err != nil {
				got = fmt.Sprintf("%T", err)
			}
			if got != test.want {
				t.Errorf("%s as %q: got %s (%v), want %s", test.body, contentType, got, err, test.want)
			}
		}
	}
}

func TestTokenChallenge_Dialects(t *testing.T) {
	for _, fields := range [][]string{
		{`DPoP algs="ES256", resource_metadata="/m", scope="a:r b:w"`},
		{`resource_metadata="/m", scope="a:r b:w"`},
		{`OAuth resource_metadata="/m" scope="a:r, b:w"`},
		{`Bearer resource_metadata='/m'; scope='a:r b:w'`},
		{`Bearer, scope=a:r b:w, resource_metadata=/m`},
		{`Basic scope="other"`, `Bearer resource_metadata="/m"`, `Bearer scope="a:r b:w"`},
	} {
		if got := TokenChallenge(fields); got.ResourceMetadata() != "/m" || strings.Join(got.Scopes(), " ") != "a:r b:w" {
			t.Errorf("%q: got %v", fields, got.Params)
		}
	}
}

func TestToken_AdvisesOnlyTheOperator(t *testing.T) {
	for _, test := range []struct {
		body, advice string
		identity     Identity
	}{
		{`{"error":"invalid_client"}`, "token_endpoint_auth_method", Identity{ID: "c", Secret: secret.NewText("s3cret")}},
		{`{"error":"invalid_client"}`, "", Identity{ID: "c"}}, // a public client has no other method
		{`{"access_token":"a","token_type":"DPoP"}`, "oauth.dpop", Identity{ID: "c"}},
	} {
		client := Client{Resource: "https://mcp.example", HTTP: &http.Client{Transport: cannedResponse{http.StatusOK, "application/json", test.body}}}
		_, err := client.Refresh(t.Context(), Server{TokenEndpoint: "https://as.example/token"}, test.identity, secret.NewText("old"), nil, "")
		forModel, advice, _ := strings.Cut(err.Error(), "; ")
		if !strings.Contains(advice, test.advice) || (advice == "") != (test.advice == "") || modeltext.Of(err) != forModel {
			t.Errorf("the operator reads %q, and a model %q", err, modeltext.Of(err))
		}
	}
}

func TestDiscovery_AdvisesOnlyTheOperator(t *testing.T) {
	const issuer = "https://as.example"
	discover := func(c *Client) error {
		_, _, err := c.Discover(t.Context(), Challenge{}, issuer, true)
		return err
	}
	discoverServer := func(c *Client) error {
		_, err := c.DiscoverServer(t.Context(), issuer, "")
		return err
	}
	confirm := func(c *Client) error {
		_, err := c.confirmIssuer(t.Context(), Server{Issuer: issuer}, issuer)
		return err
	}
	register := func(c *Client) error {
		_, err := c.Register(t.Context(), Server{Issuer: issuer}, Registration{})
		return err
	}
	for what, test := range map[string]struct {
		do func(*Client) error
		// body is the response to every request. If it is empty, the status is 404.
		body string
	}{
		"publishes no metadata":         {discoverServer, ""},
		"names no issuer":               {discoverServer, `{}`},
		"has the issuer":                {discoverServer, `{"issuer":"https://other.example"}`},
		"names no token_endpoint":       {discoverServer, `{"issuer":"https://as.example"}`},
		"confirms the Spec's issuer":    {discover, ""},
		`the Spec's issuer "https`:      {confirm, ""},
		"has no resource field":         {discover, `{}`},
		"describes":                     {discover, `{"resource":"https://other.example"}`},
		"names no authorization server": {discover, `{"resource":"https://mcp.example/a-key-in-the-path"}`},
		"dynamic registration":          {register, ""},
	} {
		response := cannedResponse{http.StatusOK, "application/json", test.body}
		if test.body == "" {
			response.status = http.StatusNotFound
		}
		err := test.do(&Client{Resource: "https://mcp.example/a-key-in-the-path", HTTP: &http.Client{Transport: response}})
		forModel, advice, _ := strings.Cut(err.Error(), "; ")
		if !strings.Contains(forModel, what) || !strings.Contains(advice, "set ") || modeltext.Of(err) != forModel {
			t.Errorf("%s: the operator reads %q, and a model %q", what, err, modeltext.Of(err))
		}
	}
}
