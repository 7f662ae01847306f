package clients_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// walkWiki is the walk's server with on_demand.
type walkWiki struct {
	declared spec.Server
	server   *mcptest.Server
	issuer   *mcptest.AuthorizationServer
	consents *browser.Redirect
	// browsing is held while ann changes her login, which she does in one browser tab.
	browsing sync.Mutex
	// logins counts the logins that ann has started.
	logins atomic.Int64
}

func newWalkWiki(t testing.TB) *walkWiki {
	issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	return &walkWiki{
		declared: spec.Server{Name: "wiki", URL: server.URL(), OAuth: harness.UserGrant, OnDemand: true},
		server:   server,
		issuer:   issuer,
		consents: &browser.Redirect{Store: memory.New(), Back: "https://agents.example.com/console/"},
	}
}

func (s takenStep) connect() {
	const route = "POST /v1/specs/agent/servers/wiki/"
	w := s.world
	if !w.wiki.browsing.TryLock() {
		return
	}
	defer w.wiki.browsing.Unlock()
	w.wiki.logins.Add(1)
	started := w.do("ann", route+"authorize", "{}")
	if page := started.Get("page").Str; page != "" {
		query, err := consentAt(w.t.Context(), w.client.Transport, page)
		check(w.t, err)
		w.do("ann", route+"authorized", fmt.Sprintf(`{"proof":%s,"query":%q}`, started.Get("proof").Raw, query))
	}
}

func (s takenStep) decline() {
	if run, wait := s.waitOf("authorization"); wait.Exists() {
		s.world.do("ann", "POST /v1/runs/"+run.run+"/deny", fmt.Sprintf(`{"call_id":%s}`, wait.Get("call_id").Raw))
	}
}

func (s takenStep) revoke() {
	if wiki := s.world.wiki; wiki.browsing.TryLock() {
		defer wiki.browsing.Unlock()
		wiki.issuer.RevokeGrants()
		wiki.issuer.RevokeTokens()
	}
}

func (s takenStep) disconnect() {
	if wiki := s.world.wiki; wiki.browsing.TryLock() {
		defer wiki.browsing.Unlock()
		_, _ = s.world.process.Load().runtime.Disconnect(s.world.t.Context(), harness.Acme, wiki.server.URL()) // the process may crash
	}
}

// checkLogins checks that the wiki gets no request before a login, and that ann can decline any request for one.
func (w *walkWorld) checkLogins() {
	if w.wiki.logins.Load() == 0 {
		if len(w.wiki.server.Requests(mcptest.Any))+len(w.wiki.issuer.Requests(mcptest.Any)) > 0 {
			w.report("the wiki was contacted before any login")
		}
		return
	}
	if _, wait := (takenStep{world: w}).waitOf("authorization"); wait.Exists() && !wait.Get("deniable").Bool() {
		w.report("a Run waits for a login that cannot be declined: %s", wait.Raw)
	}
}

// The walks prove nothing about logins unless the steps really connect and revoke.
func TestWalk_ConnectsAndRevokes(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		w := newWalkWorld(t, harness.NewStore(t), walkQuiet)
		// A listing in the background could meet the revocation before the call does. So the list lasts an hour, and the
		// chats outlast the one listing that follows the opening of the notification stream.
		w.wiki.server.On("tools/list", mcptest.Answer(`{"resultType": "complete", "ttlMs": 3600000, "cacheScope": "private",
			"tools": [{"name": "find", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": true}}]}`))
		steps := parseWalk(t, "send wiki; decline; send wiki; connect; send wiki; send chat; send chat; send chat; revoke; send wiki; send wiki")
		equal(t, "the broken guarantees", fmt.Sprint(w.walk(steps)), "[]")
		equal(t, "the accepted and the rejected call", len(w.wiki.server.Requests(mcptest.CallOf("find"))), 2)
	})
}
