package demo

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"
)

func openTestDesk(t *testing.T) *Desk {
	t.Helper()
	desk, err := OpenDesk(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(desk.Close)
	return desk
}

func post(t *testing.T, url, body string, prepare func(*http.Request)) *http.Response {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	prepare(request)
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

func TestDesk_RejectsInvalidTokensAndAuditsRequests(t *testing.T) {
	desk := openTestDesk(t)
	desk.authority.tokens["fresh"] = accessToken{tenant: globex, serial: 2, expires: time.Now().Add(time.Hour)}
	desk.authority.tokens["expired"] = accessToken{tenant: globex, serial: 1, expires: time.Now().Add(-time.Second)}
	const body = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"find_order","_meta":{"psych/callId":"run_1/call_2"}}}`
	for _, test := range []struct {
		path, token string
		want        auditEntry
	}{
		{"/mcp", "", auditEntry{Rejected: true}},
		{"/mcp", "token-of-", auditEntry{Rejected: true}},
		{"/mcp", "token-of-acme", auditEntry{Tenant: acme}},
		{protectedPath, "token-of-acme", auditEntry{Rejected: true}},
		{protectedPath, "fresh", auditEntry{Tenant: globex, Token: 2}},
		{protectedPath, "expired", auditEntry{Tenant: globex, Token: 1, Rejected: true}},
	} {
		response := post(t, "http://"+desk.address+test.path, body, func(r *http.Request) {
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Authorization", "Bearer "+test.token)
		})
		if rejected := response.StatusCode == http.StatusUnauthorized; rejected != test.want.Rejected {
			t.Errorf("token %q at %s: status = %s", test.token, test.path, response.Status)
		}
		calls := desk.audit.calls()
		got := calls[len(calls)-1]
		got.Received = time.Time{}
		got.Closed = time.Time{}
		want := test.want
		want.Method = methodCall
		want.Tool = findTool
		want.RunID = "run_1"
		want.CallID = "call_2"
		if got != want {
			t.Errorf("token %q at %s: the audit has %+v, want %+v", test.token, test.path, got, want)
		}
	}
}

func TestAuthority_IssuesTokensOfTheSecretsTenant(t *testing.T) {
	desk := openTestDesk(t)
	for secret, want := range map[string]string{"secret-of-acme": acme, "secret-of-globex": globex, "wrong": "", "": ""} {
		response := post(t, "http://"+desk.address+tokenPath, "grant_type=client_credentials", func(r *http.Request) {
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.SetBasicAuth(clientID, secret)
		})
		var issued struct {
			Token string `json:"access_token"`
		}
		if err := json.NewDecoder(response.Body).Decode(&issued); err != nil {
			t.Fatal(err)
		}
		if got := desk.authority.lookUp(issued.Token).tenant; got != want {
			t.Errorf("the secret %q got a token of %q, want %q", secret, got, want)
		}
	}
}
