//go:build !race

package tenants_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

func TestScale_FileTokensAndTenants(t *testing.T) {
	testenv.Heavy(t, "loads 100,000 tokens and 10,000 tenants")
	p := newPlatform(t, "sqlite:psych.db")
	var tenants, keys, tokens strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&tenants, "  t%d:\n    specs: [support]\n    allow: {crm: [whoami]}\n    describe: {crm: The customer records of this tenant}\n", i)
		fmt.Fprintf(&keys, "t%d:\n  \"*\": {key: value%[1]d}\n", i)
	}
	for i := range 100_000 {
		fmt.Fprintf(&tokens, "- {sha256: \"%x\", tenant: t%d, principal: u%d, roles: []}\n", sha256.Sum256(fmt.Append(nil, "token", i)), i%10_000, i)
	}
	p.write("runtime.yaml", fmt.Sprintf(configuration, "sqlite:psych.db")+tenants.String())
	p.write("secrets.yaml", secrets+keys.String())
	p.write("tokens.yaml", tokens.String())
	p.write("specs/support.yaml", p.spec("support", "key"))
	lap := stopwatch(t)
	n := p.start()
	lap("start")
	n.want(200, "token0", "GET /v1/caller", "")
	if _, records := n.run("token99999", "support"); !slices.Contains(p.server.Tokens(), "value9999") {
		t.Errorf("the tenant's secret was not sent: %s", records)
	}
	_, rest, _ := strings.Cut(tokens.String(), "\n")
	p.write("tokens.yaml", rest)
	lap = stopwatch(t)
	n.want(401, "token0", "GET /v1/caller", "")
	lap("first request after a change")
	n.want(200, "token1", "GET /v1/caller", "")
}

func TestScale_StoredTokensAndTenants(t *testing.T) {
	testenv.Heavy(t, "loads 100,000 tokens and 10,000 tenants")
	store := watch(harness.NewStore(t))
	resources := make([]journal.Resource, 110_000)
	var token string
	for i := range 10_000 {
		resources[i] = storedTenant(fmt.Sprint("t", i), `{"specs":["a*"],"allow":{"crm":["get_*"]},"egress":{"deny_hosts":["blocked.example"]}}`)
	}
	for i := range 100_000 {
		resources[10_000+i], token = storedToken(fmt.Sprint("t", i%10_000), strconv.Itoa(i), time.Time{})
	}
	store.seed(t, resources...)
	lap := stopwatch(t)
	rt := harness.Start(t, psych.Options{AdminStore: store})
	lap("start")
	auth := rt.Authenticator(nil)
	for range 100_000 {
		if caller, err := auth.Authenticate(t.Context(), token); caller.Scope.Tenant != "t9999" {
			t.Fatal(caller, err)
		}
	}
	lap("100,000 authentications")
	store.loaded.Store(0)
	_, err := rt.Admin().PutTenant(t.Context(), "t1", []byte("specs: [b]"), admin.AnyETag)
	check(t, err)
	lap("one policy change")
	if store.loaded.Load() != 1 || !bridge.Engine(rt).PermitsSpec("t1", "b") || bridge.Engine(rt).PermitsSpec("t2", "b") {
		t.Errorf("the change loaded %d resources, want it to affect one", store.loaded.Load())
	}
}

func stopwatch(t *testing.T) func(step string) {
	start := time.Now()
	return func(step string) {
		t.Log(step, time.Since(start))
		start = time.Now()
	}
}
