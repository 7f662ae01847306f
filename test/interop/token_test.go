package interop_test

import (
	"bytes"
	"maps"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

// With two tenants' Runs in parallel, each request carries its own tenant's token, and no session serves both.
func testTenantTokens(t *testing.T, h *fixture) {
	version := h.agent(nil)
	runs := map[messages.Scope]*conversation{acme: h.start(acme, version), globex: h.start(globex, version)}
	const turns, each = 3, 4
	for range turns {
		for scope, c := range runs {
			for range each {
				arguments, _ := h.peer.echo("said by " + scope.Tenant)
				c.batch = append(c.batch, call("echo", arguments))
			}
			if h.peer.customTools {
				c.batch = append(c.batch, call("whoami", `{}`))
			}
		}
		for _, c := range runs {
			c.request(c.batch...)
			c.batch = nil
		}
		for scope, c := range runs {
			outcomes := c.outcomes()
			for _, outcome := range outcomes {
				if outcome.Outcome != journal.OutcomeOK {
					t.Errorf("%s: a call ended %+v", scope.Tenant, outcome)
				}
			}
			if h.peer.customTools && outcomes[each].Result != "Bearer [redacted]" {
				t.Errorf("%s: the server reported the token %q", scope.Tenant, outcomes[each].Result)
			}
		}
	}
	for _, c := range runs {
		c.finish()
	}
	h.sync()
	requests := h.seen(mcptest.Any)
	tokens, sessions := map[string]int{}, map[string]string{}
	for _, request := range requests {
		tokens[request.Token()]++
		if session := sessionOf(request); session != "" {
			if before, known := sessions[session]; known && before != request.Token() {
				t.Errorf("one session served %q and %q", before, request.Token())
			}
			sessions[session] = request.Token()
		}
	}
	if len(tokens) != 2 || tokens[tokenOf(acme)] == 0 || tokens[tokenOf(globex)] == 0 {
		t.Errorf("of %d requests, %v came with each token", len(requests), tokens)
	}
	for _, request := range h.seen(mcptest.CallOf("echo")) {
		for scope := range runs {
			if bytes.Contains(request.Params, []byte("said by "+scope.Tenant)) && request.Token() != tokenOf(scope) {
				t.Errorf("a call of %s came with %q", scope.Tenant, request.Token())
			}
		}
	}
	if calls, want := len(h.seen(mcptest.CallOf("echo"))), len(runs)*turns*each; calls != want {
		t.Errorf("%d calls came, not %d", calls, want)
	}
	// A request that the previous scenario abandoned may arrive late, in that scenario's session.
	begun := map[string]bool{}
	for _, request := range h.seen("notifications/initialized") {
		begun[sessionOf(request)] = true
	}
	maps.DeleteFunc(sessions, func(id, _ string) bool { return !begun[id] })
	if want := len(runs); h.peer.sessions && len(sessions) != want {
		t.Errorf("there were the sessions %v", sessions)
	}
}

// sessionOf returns a request's session ID, from the header or from the HTTP+SSE endpoint URL.
func sessionOf(request mcptest.Request) string {
	if id := request.Session(); id != "" {
		return id
	}
	_, id, _ := strings.Cut(request.Path, "=") // the parameter is sessionId or session_id
	return id
}
