package authorization_test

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
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/test/internal/harness"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// hour is tenants whose agents call at the same time, and what happens meanwhile.
type hour struct {
	tenants []int
	event   string
	// number is how many token requests fail, or at which message an actor does.
	number int
}

func (h hour) String() string { return fmt.Sprintf("%v call, %s (%d)", h.tenants, h.event, h.number) }

// hours draws the hours of a story.
func hours(t *rapid.T) []hour {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) hour {
		return hour{
			rapid.SliceOfNDistinct(rapid.IntRange(0, weatherTenants-1), 1, 4, rapid.ID).Draw(t, "tenants"),
			rapid.SampledFrom([]string{
				"nothing", "tokens are revoked", "refreshes fail", "an owner crashes", "a connection crashes", "a restart", "a restart in the middle",
			}).Draw(t, "event"),
			rapid.IntRange(1, 12).Draw(t, "number"),
		}
	}), 1, 12).Draw(t, "hours")
}

// In whatever order calls of twenty tenants, revocations, failures, crashes and
// restarts come: each token goes on its own tenant's call, one request for a token of a
// grant is under way at most, and no grant has to be consented to a second time, which
// it has when a rotated refresh token is lost. An order that fails is made short.
func TestGrantsInAnyOrder(t *testing.T) {
	if testing.Short() {
		t.Skip("plays many stories")
	}
	// A story takes about a second.
	if checks := flag.Lookup("rapid.checks"); checks.Value.String() == checks.DefValue {
		_ = flag.Set("rapid.checks", "12")
		t.Cleanup(func() { _ = flag.Set("rapid.checks", checks.DefValue) })
	}
	owner, connection := &harness.PanicInjector{}, &harness.PanicInjector{}
	w := newStorm(t)
	w.close()
	w.foul.Store(true) // only what fails by number does
	rapid.Check(t, func(r *rapid.T) {
		mcp := *w.options.MCP
		mcp.TokenStore = memory.New()
		w.options.MCP = &mcp
		w.options = testhook.With(w.options, testhook.Settings{
			Middleware: testhook.Middleware{Connection: connection.Middleware(), TokenRefresh: owner.Middleware()},
		})
		w.failing.Store(0)
		w.server.Forget()
		asked, overlap, refused := w.persons.asked.Load(), w.overlap.Load(), w.refused.Load()
		w.open()
		story, used := hours(r), map[int]bool{}
		for _, one := range story {
			for _, tenant := range one.tenants {
				used[tenant] = true
			}
		}
		// A code is sent once: a consent that is given in bad weather may be lost.
		w.all(slices.Collect(maps.Keys(used)))
		for _, one := range story {
			w.pass(one, owner, connection)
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
				r.Errorf("in the end %d calls of %s came back: %s", good, nameOf(tenant), why)
			}
			persons += number(interactive(tenant))
		}
		if got := w.persons.asked.Load() - asked; got != int64(persons) {
			r.Errorf("%d consents were asked for, of %d persons", got, persons)
		}
		if got := w.overlap.Load() - overlap; got > 0 {
			r.Errorf("%d token requests came while another of the same client was under way", got)
		}
		if got := w.refused.Load() - refused; got > 0 {
			r.Errorf("%d token requests were refused", got)
		}
		for _, request := range w.server.Requests(mcptest.CallOf("whoami")) {
			whose, _ := w.as.Owner(request.Token())
			if token := request.Token(); token != "" && !strings.Contains(string(request.Params), whose.Subject) {
				r.Errorf("a token of %q went with %s", whose.Subject, request.Params)
			}
		}
	})
	w.open() // what the storm closes in the end
}

// all has the agents of some tenants call at the same time.
func (w *storm) all(tenants []int) {
	var running sync.WaitGroup
	for _, tenant := range tenants {
		running.Go(func() { w.run(tenant) })
	}
	running.Wait()
}

// pass lets an hour pass.
func (w *storm) pass(h hour, owner, connection *harness.PanicInjector) {
	var running sync.WaitGroup
	running.Go(func() { w.all(h.tenants) })
	switch h.event {
	case "tokens are revoked":
		// One that was taken: a token that is refused before that is a reason to ask a person.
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
		w.mu.Lock()
		w.close()
		w.open()
		w.mu.Unlock()
	}
	running.Wait()
}
