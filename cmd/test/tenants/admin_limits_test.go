package tenants_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

var (
	tenantAdmin = access.Caller{Scope: adminAnn, Roles: []access.Role{access.Admin}}
	secretKeys  = []secret.Text{secret.NewText("the current key of this test")}
)

func TestTenantAdmin_CannotUseVariantOfReservedURL(t *testing.T) {
	t.Parallel()
	const reserved = "servers:\n  erp: https://erp.example/mcp\n"
	store := watch(harness.NewStore(t))
	store.seed(t, storedTenant("acme", reserved))
	client := harness.Start(t, psych.Options{AdminStore: store, MCP: &psych.MCP{}}).Admin().As(tenantAdmin)
	write := func(url string, want failure.Kind) {
		_, specErr := client.PutSpec(t.Context(), "acme", harness.Agent(t, nil, spec.Server{Name: "other", URL: url}), "")
		_, policyErr := client.PutTenant(t.Context(), "acme", fmt.Appendf(nil, "%s  other: %q", reserved, url), admin.AnyETag)
		if failure.KindOf(specErr) != want || failure.KindOf(policyErr) != want {
			t.Errorf("%s: got %v and %v, want kind %q", url, specErr, policyErr, want)
		}
	}
	for _, suffix := range []string{"/mcp", "/mcp?a=1", "/mcp/", "//mcp", "/a/../mcp", "/MCP", "./mcp", ":0443/mcp"} {
		write("https://erp.example"+suffix, failure.KindAccessDenied)
	}
	write("https://erp.example/other", "")
}

func TestTenantAdmin_CannotSetServiceTierWhenCostIsLimited(t *testing.T) {
	t.Parallel()
	root := harness.Start(t, psych.Options{AdminStore: harness.NewStore(t)}).Admin()
	version := harness.Agent(t, func(s *spec.Spec) { s.Model.ExtraBody = `{"service_tier":"priority"}` })
	_, err := root.As(tenantAdmin).PutSpec(t.Context(), "acme", version, "")
	check(t, err)
	_, err = root.PutTenant(t.Context(), "acme", []byte("budget: {daily: {max_cost: 1}}"), "")
	check(t, err)
	if _, err := root.As(tenantAdmin).PutSpec(t.Context(), "acme", version, admin.AnyETag); failure.KindOf(err) != failure.KindAccessDenied {
		t.Errorf("PutSpec = %v, want AccessDenied", err)
	}
	_, err = root.PutSpec(t.Context(), "acme", version, admin.AnyETag)
	check(t, err)
}

func TestTenantAdmin_HasSizeQuotas(t *testing.T) {
	t.Parallel()
	full := func(kind string) journal.Resource {
		return journal.Resource{ResourceKey: journal.ResourceKey{Kind: kind, Tenant: "acme", Name: "large"}, Data: make([]byte, 8<<20)}
	}
	store := watch(harness.NewStore(t))
	store.seed(t, storedTenant("acme", "{}"), full(registry.KindSpec), full(registry.KindSecret))
	root := harness.Start(t, psych.Options{AdminStore: store, SecretKeys: secretKeys}).Admin()
	policy := []byte("specs: [agent" + strings.Repeat(", "+strings.Repeat("a", 100), 700) + "]")
	write := func(client admin.Client, etag, value string, want error) {
		t.Helper()
		_, policyErr := client.PutTenant(t.Context(), "acme", policy, admin.AnyETag)
		_, specErr := client.PutSpec(t.Context(), "acme", harness.Agent(t, nil), etag)
		_, secretErr := client.PutSecret(t.Context(), adminAnn, "key", secret.NewText(value), etag)
		if !errors.Is(policyErr, want) || !errors.Is(specErr, want) || !errors.Is(secretErr, want) {
			t.Errorf("got %v, %v and %v, want %v", policyErr, specErr, secretErr, want)
		}
	}
	write(root.As(tenantAdmin), "", "short", admin.ErrConflict)
	write(root, "", strings.Repeat("long", 20), nil)
	write(root.As(tenantAdmin), admin.AnyETag, "short", nil) // nothing grows
}

func TestTenantAdmin_CannotUseVariantOfReservedHost(t *testing.T) {
	t.Parallel()
	const reserved = "servers:\n  a: http://127.0.0.1:8/mcp\n  b: http://192.0.2.1:8/mcp\n  c: http://[2001:db8::1]:8/mcp\n  d: http://bücher.example:8/mcp\n"
	root := harness.Start(t, psych.Options{AdminStore: harness.NewStore(t), MCP: &psych.MCP{}}).Admin()
	_, err := root.PutTenant(t.Context(), "acme", []byte(reserved), "")
	check(t, err)
	client := root.As(tenantAdmin)
	for _, host := range []string{
		"[::ffff:127.0.0.1]", "localhost", "[::1]", "0.0.0.0", "127.1", "[::ffff:c000:201]", "0xc0000201", "0300.0.2.1", "１９２.0.2.1",
		"[2001:DB8:0::01]", "[2001:db8::1%25eth0]", "xn--bcher-kva.example..", "bu\u0308cher。example",
	} {
		url := "http://" + host + ":8/mcp"
		_, specErr := client.PutSpec(t.Context(), "acme", harness.Agent(t, nil, spec.Server{Name: "other", URL: url}), "")
		_, policyErr := client.PutTenant(t.Context(), "acme", fmt.Appendf(nil, "%s  other: %q", reserved, url), admin.AnyETag)
		if failure.KindOf(specErr) != failure.KindAccessDenied || failure.KindOf(policyErr) != failure.KindAccessDenied {
			t.Errorf("%s: got %v and %v, want AccessDenied", url, specErr, policyErr)
		}
	}
}

func TestTenantAdmin_CannotCreateAfterManyDeletions(t *testing.T) {
	t.Parallel()
	store := &churnedStore{watchedStore: watch(harness.NewStore(t))}
	for tenant, at := range map[string]time.Time{"acme": time.Now(), "globex": time.Now().Add(-registry.DeletionWindow)} {
		tombstone := journal.Resource{ResourceKey: journal.ResourceKey{Kind: registry.KindToken, Tenant: tenant, Name: "old"}, At: at}
		store.extra = append(store.extra, slices.Repeat([]journal.Resource{tombstone}, 100_000)...)
	}
	root := harness.Start(t, psych.Options{AdminStore: store}).Admin()
	_, _, err := root.CreateToken(t.Context(), "acme", admin.Token{Name: "leaked", Principal: "ann"})
	check(t, err)
	for tenant, want := range map[string]error{"acme": admin.ErrConflict, "globex": nil} {
		client := root.As(access.Caller{Scope: psych.Scope{Tenant: tenant, Principal: "ann"}, Roles: tenantAdmin.Roles})
		if _, _, err := client.CreateToken(t.Context(), tenant, admin.Token{Principal: "ann"}); !errors.Is(err, want) {
			t.Errorf("%s: CreateToken = %v, want %v", tenant, err, want)
		}
	}
	check(t, root.As(tenantAdmin).RevokeToken(t.Context(), "acme", "leaked", ""))
}

// churnedStore prepends the resources in extra to the first page of ResourceChanges.
type churnedStore struct {
	*watchedStore
	extra []journal.Resource
}

func (s *churnedStore) ResourceChanges(ctx context.Context, after int64, limit int) (changes []journal.Resource, err error) {
	if after == 0 {
		changes = slices.Clone(s.extra)
	}
	stored, err := s.watchedStore.ResourceChanges(ctx, after, limit)
	return append(changes, stored...), err
}

func TestPutSpec_PrunesHistoryWithoutAffectingRuns(t *testing.T) {
	testenv.Computing(t)
	t.Parallel()
	p := newPlatform(t, "sqlite:psych.db")
	n := p.start()
	check(t, n.runtime.Reload(nil, approval.Rules{Always: []string{"crm__whoami"}}, harness.Loopback))
	first := n.want(201, "admin", "PUT /v1/specs/own", n.spec("own", "")).Get("version").Str
	id := n.want(202, "owner", "POST /v1/runs", `{"spec":"own","input":"crm__whoami"}`).Get("run_id").Str
	records := func(part string) func() bool {
		return func() bool {
			return strings.Contains(n.want(200, "owner", "GET /v1/runs/"+id+"/records", "").text, part)
		}
	}
	harness.Eventually(t, "the Run is suspended", records(`"suspended"`))

	for i := range 10 {
		large := fmt.Sprintf(`{"name":"own","model":{"model":"m"},"instructions":"%d%s"}`, i, strings.Repeat("x", 1_000_000))
		n.want(200, "admin", "PUT /v1/specs/own", large, anyETag...)
	}
	var kept int64
	for after, more := "", true; more; more = after != "" { // such large Versions take several pages
		page := n.want(200, "admin", "GET /v1/specs/own/versions?after="+after, "")
		kept, after = kept+page.Get("versions.#").Int(), page.Get("next").Str
	}
	if kept != 8 {
		t.Errorf("the history has %d Versions, want 8", kept)
	}
	n.want(400, "admin", "POST /v1/specs/own/rollback", fmt.Sprintf(`{"version":%q}`, first), anyETag...)

	other := p.start() // it has never seen the pruned Version
	check(t, n.runtime.Close(t.Context()))
	n = other
	n.want(200, "approver", "POST /v1/runs/"+id+"/approve", "")
	harness.Eventually(t, "the call succeeds", records(`"outcome":"ok"`))
}

func TestTenantAdmin_HasErasureQuota(t *testing.T) {
	testenv.Bulky(t)
	t.Parallel()
	store := &churnedStore{watchedStore: watch(harness.NewStore(t))}
	for i := range 100_000 {
		store.extra = append(store.extra, registry.Marker(registry.KindPurge, "acme", fmt.Sprint(i)))
	}
	store.seed(t, storedTenant("acme", "{}"))
	root := harness.Start(t, psych.Options{Store: harness.NewStore(t), AdminStore: store}).Admin()
	if err := root.As(tenantAdmin).StartErasure(t.Context(), adminAnn); !errors.Is(err, admin.ErrConflict) {
		t.Errorf("StartErasure = %v, want a conflict", err)
	}
	check(t, root.As(tenantAdmin).StartErasure(t.Context(), psych.Scope{Tenant: "acme", Principal: "7"}))
	check(t, root.StartErasure(t.Context(), adminAnn))
}
