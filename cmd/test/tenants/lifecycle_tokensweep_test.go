package tenants_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestSweep_DeletesExpiredTokenRecords(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		ctx := t.Context()
		tokens, err := tokenstore.Seal(tokenmemory.New(), secret.NewText("a-key-for-this-test-only"))
		check(t, err)
		_, server := harness.Protected(t, mcptest.Authority{Lifetime: time.Hour}, mcptest.Protection{})
		runtime := harness.Start(t, psych.Options{Model: harness.ByInput(), Approvals: harness.NoApprovals, MCP: &psych.MCP{
			TokenStore: tokens, Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}, IdleClose: 24 * time.Hour,
		}})
		machine, user := harness.OAuthAgent(t, server, &spec.OAuth{}), harness.OAuthAgent(t, server, &spec.OAuth{Grant: spec.GrantAuthorizationCode})
		call := func(principal string, version spec.Version) error {
			return finish(t)(runtime.Start(ctx, psych.Scope{Tenant: "acme", Principal: principal}, version, harness.ServerSpec(server).Name+"__find"))
		}
		wantAfterSweep := func(want map[string]int) {
			t.Helper()
			_, err := runtime.Sweep(ctx)
			check(t, err)
			keys, err := tokens.List(ctx, tokenstore.Owner{Tenant: "acme"})
			got := map[string]int{}
			for _, key := range keys {
				kind, _, _ := strings.Cut(key.Name, "/")
				got[kind]++
			}
			if err != nil || !maps.Equal(got, want) {
				t.Errorf("the store has %v, want %v; %v", got, want, err)
			}
		}
		for i := range 5 {
			check(t, call(fmt.Sprint("visitor", i), machine))
		}
		check(t, call("ann", user))
		_, err = (&browser.Redirect{Store: tokens}).Open(ctx, bob, server.URL())
		check(t, err)
		// A user who never obtained a token leaves only an ownership record.
		_, err = tokens.Swap(ctx, tokenstore.Key{Owner: tokenstore.Owner{Tenant: "acme", Principal: "bob", URL: server.URL()}, Name: "owner/id"}, 0, []byte("{}"))
		check(t, err)
		wantAfterSweep(map[string]int{"client": 2, "grant": 6, "owner": 7, "consent": 1, "flow": 1})

		time.Sleep(3 * time.Hour)
		wantAfterSweep(map[string]int{"client": 2, "grant": 1, "owner": 1, "consent": 1})
		check(t, call("visitor0", machine)) // its connection is still open

		// A full quota rejects new users, and still refreshes stored grants.
		time.Sleep(3 * time.Hour)
		closeAll(t, runtime, inventory.TokenQuota)
		check(t, call("ann", user))
		check(t, call("visitor0", machine))
		for _, version := range []spec.Version{machine, user} {
			if err := call("newcomer", version); !isFull(err, inventory.TokenQuota) {
				t.Errorf("a new user got %v", err)
			}
		}
		wantAfterSweep(map[string]int{"client": 2, "grant": 2, "owner": 2, "consent": 1})
	})
}
