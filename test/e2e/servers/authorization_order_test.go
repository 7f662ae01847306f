package servers_test

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// round is a set of tenants that call concurrently, and an event that occurs meanwhile.
type round struct {
	tenants []int
	event   string
	// number is how many token requests fail, or the message at which an actor panics.
	number int
}

func (h round) String() string { return fmt.Sprintf("%v call, %s (%d)", h.tenants, h.event, h.number) }

// drawRounds generates the rounds of one test case.
func drawRounds(t *rapid.T) []round {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) round {
		return round{
			rapid.SliceOfNDistinct(rapid.IntRange(0, chaosTenants-1), 1, 4, rapid.ID).Draw(t, "tenants"),
			rapid.SampledFrom([]string{
				"nothing", "tokens are revoked", "refreshes fail", "an owner crashes", "a connection crashes", "a restart", "a restart in the middle",
			}).Draw(t, "event"),
			rapid.IntRange(1, 12).Draw(t, "number"),
		}
	}), 1, 12).Draw(t, "hours")
}

// For any order of twenty tenants' calls, revocations, failures, crashes and restarts: each token is sent only
// on its tenant's calls, each grant has at most one token request in flight, and no grant needs a second
// consent, as it would after losing a rotated refresh token. rapid shrinks a failing order.
func TestGrants_InvariantsHoldForAnyEventOrder(t *testing.T) {
	testenv.Heavy(t, "runs many cases")
	// Each case starts several runtimes, so run fewer than the default.
	if checks := flag.Lookup("rapid.checks"); checks.Value.String() == checks.DefValue {
		_ = flag.Set("rapid.checks", "12")
		t.Cleanup(func() { _ = flag.Set("rapid.checks", checks.DefValue) })
	}
	harness.Virtual(t, checkEventOrders)
}

func checkEventOrders(t testing.TB) {
	owner, connection := &harness.PanicInjector{}, &harness.PanicInjector{}
	w := newChaos(t, harness.Seed(t))
	w.close()
	w.faultsEnabled.Store(true) // enables only the scheduled failures, because the random crashes are replaced below
	rapid.Check(t, func(r *rapid.T) {
		mcp := *w.options.MCP
		mcp.TokenStore = memory.New()
		w.options.MCP = &mcp
		w.options = testhook.With(w.options, testhook.Settings{
			Dial:       nettest.Dialer(t),
			Middleware: testhook.Middleware{Connection: connection.Middleware(), TokenRefresh: owner.Middleware()},
		})
		w.failing.Store(0)
		w.server.Forget()
		asked, overlap, refused := w.users.requests.Load(), w.overlap.Load(), w.refused.Load()
		w.open()
		rounds, used := drawRounds(r), map[int]bool{}
		for _, one := range rounds {
			for _, tenant := range one.tenants {
				used[tenant] = true
			}
		}
		// Obtain the consents first: a code is sent only once, so a fault could lose it.
		w.runAll(slices.Collect(maps.Keys(used)))
		for _, one := range rounds {
			w.runRound(one, owner, connection)
		}
		w.close()
		owner.Over(0, false)
		connection.Over(0, false)
		w.failing.Store(0)
		w.open()
		defer w.close()
		persons := 0
		for tenant := range used {
			if good, why := w.run(tenant); good != 4 {
				r.Errorf("in the end %d calls of %s succeeded: %s", good, nameOf(tenant), why)
			}
			persons += boolToInt(interactive(tenant))
		}
		if got := w.users.requests.Load() - asked; got != int64(persons) {
			r.Errorf("%d consents were requested, want %d", got, persons)
		}
		if got := w.overlap.Load() - overlap; got > 0 {
			r.Errorf("%d token requests overlapped with another of the same client", got)
		}
		if got := w.refused.Load() - refused; got > 0 {
			r.Errorf("%d token requests were refused", got)
		}
		for _, request := range w.server.Requests(mcptest.CallOf("whoami")) {
			whose, _ := w.as.Owner(request.Token())
			if token := request.Token(); token != "" && !strings.Contains(string(request.Params), whose.Subject) {
				r.Errorf("a token of %q was sent with %s", whose.Subject, request.Params)
			}
		}
	})
	w.open() // for the cleanup of newChaos to close
}

// runAll runs the tenants' agents concurrently.
func (w *chaos) runAll(tenants []int) {
	var running sync.WaitGroup
	for _, tenant := range tenants {
		running.Go(func() { w.run(tenant) })
	}
	running.Wait()
}

// runRound runs a round's agents and injects its event.
func (w *chaos) runRound(h round, owner, connection *harness.PanicInjector) {
	var running sync.WaitGroup
	running.Go(func() { w.runAll(h.tenants) })
	switch h.event {
	case "tokens are revoked":
		// Wait until the tokens have been accepted. Rejecting a new token would require another consent.
		running.Wait()
		w.as.RevokeTokens(w.server.Tokens()...)
	case "refreshes fail":
		running.Wait()
		w.failing.Store(int64(h.number))
		w.as.RevokeTokens(w.server.Tokens()...)
	case "an owner crashes":
		owner.Over(h.number, h.number%2 == 0)
	case "a connection crashes":
		connection.Over(h.number, h.number%2 == 0)
	case "a restart":
		running.Wait()
		fallthrough
	case "a restart in the middle":
		w.restart()
	}
	running.Wait()
}
