package servers_test

import (
	"net/http"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// A request waits for a login unless the application detaches it. Either way, the login outlasts the connection's idle
// time and an outage of the token store, and another node then uses its grant.
func TestBrowserLogin_RequestsWaitUnlessDetached(t *testing.T) {
	eachVirtual(t, map[string]bool{"detached": true, "not detached": false}, func(t testing.TB, detach bool) {
		_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		store := &harness.FlakyTokenStore{Store: memory.New()}
		redirect := &browser.Redirect{Store: store, Back: "https://app.example.com/callback"}
		options := psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: store, IdleClose: 5 * time.Second}, Model: harness.ByInput()}
		owner := harness.Start(t, options)
		other := harness.Start(t, options)

		proof, err := redirect.Open(t.Context(), harness.Acme, server.URL())
		check(t, err)
		probed := make(chan error, 1)
		go func() {
			_, err := harness.Probe(t, owner, server, harness.UserGrant)
			probed <- err
		}()
		page, err := redirect.Page(t.Context(), harness.Acme, server.URL(), proof)
		check(t, err)
		if detach {
			check(t, redirect.Detach(t.Context(), harness.Acme, server.URL(), proof))
		}
		time.Sleep(time.Second)
		if hasEnded := len(probed) > 0; hasEnded != detach {
			t.Errorf("the probe has ended: %v", hasEnded)
		}
		_, err = harness.Probe(t, other, server, harness.UserGrant)
		checkFailure(t, "on the other node", err, failure.KindAuthorizationRequired)

		store.Away.Store(true)
		time.Sleep(4 * time.Second)
		store.Away.Store(false)
		time.Sleep(time.Minute)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, page, nil)
		check(t, err)
		response, err := nettest.Transport(t).RoundTrip(request)
		check(t, err)
		defer response.Body.Close()
		back, err := response.Location()
		check(t, err)
		check(t, redirect.Return(t.Context(), harness.Acme, server.URL(), proof, back.Query()))
		if err := <-probed; (failure.KindOf(err) == failure.KindAuthorizationRequired) != detach {
			t.Errorf("the probe ended with %v", err)
		}
		time.Sleep(time.Second)
		if stale, err := owner.Connections(t.Context(), "acme"); detach && (err != nil || len(stale) > 0) {
			t.Errorf("the login's connection stays open with its stale key: %+v (%v)", stale, err)
		}
		for _, runtime := range []*psych.Runtime{owner, other} {
			checkCall(t, "after the login", runtime, harness.OAuthAgent(t, server, harness.UserGrant), "crm__find")
		}
		time.Sleep(time.Minute)
		if left, err := owner.Connections(t.Context(), "acme"); err != nil || len(left) > 0 {
			t.Errorf("connections stay open: %+v (%v)", left, err)
		}
	})
}
