package oauth

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/grant"
)

func TestRegister_AssumesRequestedMethodIfResponseNamesNone(t *testing.T) {
	for _, test := range []struct {
		requested string
		supported []string
		member    string
		want      string
	}{
		{"", []string{methodPost}, "", methodPost},
		{methodPost, nil, "", methodPost},
		{methodPost, []string{methodBasic, methodPost}, `,"token_endpoint_auth_method":null`, methodPost},
		{"", []string{methodNone}, "", methodNone},
		{methodNone, nil, "", methodBasic},
		{methodNone, []string{methodPost}, "", methodPost},
		{methodPrivateKey, []string{methodPost}, "", methodPost},
		{"", nil, "", methodBasic},
		{methodPost, nil, `,"token_endpoint_auth_method":"client_secret_basic"`, methodBasic},
	} {
		response := cannedResponse{http.StatusCreated, "application/json", `{"client_id":"c","client_secret":"s"` + test.member + `}`}
		client := Client{Resource: "https://mcp.example", HTTP: &http.Client{Transport: response}}
		server := Server{RegistrationEndpoint: "https://as.example/register", TokenEndpointAuthMethods: test.supported}
		if got, err := client.Register(t.Context(), server, Registration{AuthMethod: test.requested}); err != nil || got.Method != test.want {
			t.Errorf("%+v: got %q, %v", test, got.Method, err)
		}
	}
}

func TestAuthorizationURL_KeepsTheEndpointsPrompt(t *testing.T) {
	client := Client{Resource: "https://mcp.example", Override: grant.Override{AssumeS256: true}}
	request := AuthorizationRequest{ClientID: "c", RedirectURI: "https://app.example", State: "s", Verifier: "v", Scopes: []string{"offline_access"}}
	for own, want := range map[string]string{"": "consent", "login": "login consent", "none": "consent", "consent": "consent"} {
		page, err := client.AuthorizationURL(Server{AuthorizationEndpoint: "https://as.example/authorize?prompt=" + own}, request)
		if parsed, _ := url.Parse(page); err != nil || parsed.Query().Get("prompt") != want {
			t.Errorf("prompt %q: got %s, %v", own, page, err)
		}
	}
}

func TestReply_ReadsRetryAfterAsDate(t *testing.T) {
	got := reply{header: http.Header{"Retry-After": {time.Now().Add(48 * time.Hour).UTC().Format(http.TimeFormat)}}}
	if delay := got.retryAfter(); delay != maxRetryAfter {
		t.Errorf("got %s, want %s", delay, maxRetryAfter)
	}
}
