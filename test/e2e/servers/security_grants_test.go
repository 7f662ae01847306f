package servers_test

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/sqlite"
)

const userGrant = "oauth: {grant: authorization_code}"

// restarter returns a function that closes the previous fixture and starts one on the same
// token store, with the given token key.
func restarter(t *testing.T, server *mcptest.Server, settings string) func(key string) *securityFixture {
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "tokens.db"))
	must(t, err)
	t.Cleanup(func() { store.Close() })
	var f *securityFixture
	return func(key string) *securityFixture {
		if f != nil {
			must(t, f.Close(t.Context()))
		}
		sealed, err := tokenstore.Seal(store, secret.NewText("a long enough key: "+key))
		must(t, err)
		f = newSecurityFixture(t, server, settings, func(o *psych.Options) { o.MCP.TokenStore = sealed })
		return f
	}
}

func (f *securityFixture) authorize() {
	f.t.Helper()
	_, consent := f.request("acme/ann", "POST /v1/specs/agent/servers/x/authorize", "{}")
	callback, err := mcptest.Person{Name: "ann"}.Visit(f.t.Context(), consent.Get("page").String())
	if err != nil {
		f.t.Fatalf("authorize returned %s: %v", consent, err)
	}
	body := fmt.Sprintf(`{"proof":%q,"query":%q}`, consent.Get("proof").String(), callback.Encode())
	if status, response := f.request("acme/ann", "POST /v1/specs/agent/servers/x/authorized", body); status != http.StatusOK {
		f.t.Fatalf("authorized returned %d %s", status, response)
	}
}

// grants returns the grants that a caller sees, after checking their number.
func (f *securityFixture) grants(caller string, want int) []gjson.Result {
	f.t.Helper()
	status, body := f.request(caller, "GET /v1/grants", "")
	grants := body.Get("grants").Array()
	if status != http.StatusOK || len(grants) != want {
		f.t.Fatalf("%s sees %d %s, want %d grants", caller, status, body, want)
	}
	return grants
}

func TestGrants_UndecryptableGrantIsKeptUntilReplaced(t *testing.T) {
	t.Parallel()
	_, server := protectedServer(t)
	restart := restarter(t, server, userGrant)
	restart("old").authorize()
	f := restart("wrong")
	if _, body := f.request("acme/ann", "POST /v1/specs/agent/servers/x/probe", "{}"); body.Get("error.kind").String() != "AuthorizationRequired" {
		t.Errorf("probe = %s", body)
	}
	if f.logs.FilterMessageSnippet("cannot decrypt").Len() == 0 {
		t.Error("the wrong key was not logged")
	}
	must(t, restart("old").run())
	f = restart("new")
	f.authorize()
	must(t, f.run())
	if grant := f.grants("acme/ann", 1)[0]; grant.Get("unreadable").Bool() {
		t.Errorf("grant = %s", grant)
	}
}

func TestGrants_UndecryptableClientGrantIsReplaced(t *testing.T) {
	t.Parallel()
	_, server := protectedServer(t)
	restart := restarter(t, server, "oauth: {}")
	must(t, restart("old").run())
	must(t, restart("new").run())
	if calls := server.Requests("tools/call"); len(calls) != 2 || calls[0].Token() == calls[1].Token() {
		t.Errorf("want two calls with different tokens, got %v", calls)
	}
}

func TestGrants_ListAndDisconnectAfterRestart(t *testing.T) {
	t.Parallel()
	for key, unreadable := range map[string]bool{"old": false, "new": true} {
		issuer, server := protectedServer(t)
		restart := restarter(t, server, userGrant)
		restart("old").authorize()
		f := restart(key)
		f.grants("acme/bob", 0)
		f.grants("globex/approver", 0)
		f.grants("globex/operator", 1)
		grant := f.grants("acme/ann", 1)[0]
		if grant.Get("unreadable").Bool() != unreadable || !unreadable && grant.Get("url").String() != server.URL() {
			t.Errorf("grant = %s", grant)
		}
		for _, step := range []struct {
			caller string
			status int
		}{{"globex/ann", 404}, {"acme/bob", 404}, {"acme/approver", 403}, {"acme/ann", 200}} {
			if status, body := f.request(step.caller, "POST /v1/grants/"+grant.Get("id").String()+"/disconnect", "{}"); status != step.status {
				t.Errorf("%s: %d %s", step.caller, status, body)
			}
		}
		f.grants("globex/operator", 0)
		if revoked := len(issuer.Requests(mcptest.RevokeEndpoint)) > 0; revoked == unreadable {
			t.Errorf("revoked = %v with the %s key", revoked, key)
		}
	}
}

func TestAuthorize_ProceedsIfGrantCannotBeRefreshed(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusBadRequest, http.StatusBadGateway} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			t.Parallel()
			as, server := protectedServer(t)
			f := newSecurityFixture(t, server, userGrant, nil)
			f.authorize()
			must(t, f.run())
			as.On("refresh_token", mcptest.Status(status, "text/html", "<html>Error"))
			as.RevokeTokens()
			if _, body := f.request("acme/ann", "POST /v1/specs/agent/servers/x/probe", "{}"); body.Get("error.kind").Str != "McpServerUnreachable" {
				t.Errorf("probe = %s", body)
			}
			f.authorize()
			must(t, f.run())
		})
	}
}

// openServer returns a server that requires a token only for calls.
func openServer(t *testing.T) (*mcptest.AuthorizationServer, *mcptest.Server) {
	issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	open := []string{"server/discover", "initialize", "notifications/initialized", "subscriptions/listen", "tools/list"}
	return issuer, mcptest.NewServer(t, mcptest.Tools(findTool), mcptest.Protected(issuer, mcptest.Protection{Open: open}))
}

func TestAuthorize_ProceedsIfOnlyCallsRejectTheToken(t *testing.T) {
	t.Parallel()
	for name, breakRefresh := range map[string]func(*mcptest.AuthorizationServer){
		"error page": func(as *mcptest.AuthorizationServer) {
			as.On("refresh_token", mcptest.Status(http.StatusBadGateway, "text/html", "<html>Error"))
		},
		"ended grant": (*mcptest.AuthorizationServer).RevokeGrants,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			as, server := openServer(t)
			f := newSecurityFixture(t, server, userGrant, nil)
			f.authorize()
			breakRefresh(as)
			as.RevokeTokens()
			if _, body := f.request("acme/ann", "POST /v1/specs/agent/servers/x/probe", "{}"); body.Get("grant.state").Str != "valid" {
				t.Fatalf("a probe without a login noticed the fault: %s", body)
			}
			f.authorize()
			must(t, f.run())
			f.grants("acme/ann", 1)
		})
	}
}

func TestAuthorize_StartsNoLoginIfRefreshWorks(t *testing.T) {
	t.Parallel()
	_, server := openServer(t)
	f := newSecurityFixture(t, server, userGrant, nil)
	f.authorize()
	status, body := f.request("acme/ann", "POST /v1/specs/agent/servers/x/authorize", "{}")
	if status != http.StatusOK || body.Get("page").Str != "" {
		t.Errorf("authorize = %d %s", status, body)
	}
	must(t, f.run())
}

func TestAuthorize_KeepsGrantIfUserDeclinesNewLogin(t *testing.T) {
	t.Parallel()
	as, server := protectedServer(t)
	f := newSecurityFixture(t, server, userGrant, nil)
	f.authorize()
	as.On("refresh_token", mcptest.Status(http.StatusBadGateway, "text/html", "<html>Error"))
	as.RevokeTokens()
	_, consent := f.request("acme/ann", "POST /v1/specs/agent/servers/x/authorize", "{}")
	page, err := url.Parse(consent.Get("page").Str)
	if err != nil || page.Host == "" {
		t.Fatalf("authorize = %s", consent)
	}
	denial := url.Values{"error": {"access_denied"}, "state": {page.Query().Get("state")}}
	f.request("acme/ann", "POST /v1/specs/agent/servers/x/authorized", fmt.Sprintf(`{"proof":%q,"query":%q}`, consent.Get("proof").Str, denial.Encode()))
	as.On("refresh_token")
	harness.WaitFor(t, func() bool { return f.run() == nil })
}

func TestAuthorize_StartsNoLoginIfOnlyTheServerFails(t *testing.T) {
	t.Parallel()
	_, server := protectedServer(t)
	f := newSecurityFixture(t, server, userGrant, nil)
	f.authorize()
	server.On("tools/list", mcptest.Status(http.StatusInternalServerError, "text/html", "<html>Error"))
	status, body := f.request("acme/ann", "POST /v1/specs/agent/servers/x/authorize", "{}")
	if status != http.StatusBadGateway || strings.Contains(body.Raw, "login") {
		t.Errorf("authorize = %d %s", status, body)
	}
}
