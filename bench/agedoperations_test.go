package bench_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/tokenstore"
)

// agedReads and agedDeletions hold requests for [agedNode.send]. A user is also an approver, and so sees all of acme.
var agedReads = []string{
	"root GET /healthz",
	"root GET /readyz",
	"root GET /metrics",
	"root GET /v1/openapi.yaml",
	"{user} GET /v1/caller",
	"{user} GET /v1/names?principal={user}",
	"{user} GET /v1/models",
	"{user} GET /v1/models/support",
	"{user} GET /v1/connections",
	"{user} GET /v1/grants?principal={user}",

	"root GET /v1/runs",
	"{user} GET /v1/runs",
	"{user} GET /v1/runs?principal={user}",
	"{user} GET /v1/runs?principal={user}&q=absent",
	"{user} GET /v1/runs?conversation={run}&q={run}",
	"{user} GET /v1/runs?before={run}",
	"{user} GET /v1/runs?spec=support",
	"{user} GET /v1/runs?version={version}",
	"{user} GET /v1/runs?status=suspended",
	"{user} GET /v1/runs?status=failed",
	"{user} GET /v1/runs?status=running",
	"{user} GET /v1/runs?failed=true&since=24h",
	"{user} GET /v1/runs?tool=write_file",
	"{user} GET /v1/runs?feedback=-1",
	"{user} GET /v1/runs?metadata.plan=pro",
	"{user} GET /v1/runs?metadata.plan=pro&principal={user}",
	"{user} GET /v1/runs?metadata.order={user}",
	"{user} GET /v1/runs/{run}",
	"{user} GET /v1/runs/{run}/records",
	"{user} GET /v1/runs/{run}/events",
	"{user} GET /v1/runs/{run}/parts/{part}",
	"{user} GET /v1/runs/{run}/files/b.txt",
	"{user} GET /v1/runs/{run}/turns/{n}/request",
	"{user} GET /v1/runs/{run}/case",
	"{user} GET /v1/runs/{run}/feedback",

	"root GET /v1/conversations",
	"{user} GET /v1/conversations",
	"{user} GET /v1/conversations?principal={user}",
	"{user} GET /v1/conversations?search=refunds",
	"{user} GET /v1/conversations?thread={thread}",
	"{user} GET /v1/conversations?metadata.plan=pro",
	"{user} GET /v1/conversations?metadata.plan=pro&principal={user}",
	"{user} GET /v1/conversations?metadata.order={user}",
	"{user} GET /v1/conversations/{conversation}",
	"{user} GET /v1/conversations/{conversation}/messages",
	"{user} GET /v1/specs/support/ag-ui/{thread}/messages",
	"{user} GET /v1/specs/support/ai-sdk/{thread}/messages",
	"{user} GET /v1/specs/support/ai-sdk/{thread}/stream",
	"{user} GET /a2a/support",
	"{user} GET /a2a/support/.well-known/agent-card.json",
	`{user} POST /a2a/support {"jsonrpc":"2.0","id":1,"method":"ListTasks"}`,

	"{user} GET /v1/stats",
	"{user} GET /v1/stats?group_by=version&spec=support",
	"{user} GET /v1/stats?group_by=principal",
	"{user} GET /v1/warnings",
	"{user} GET /v1/usage",
	"{user} GET /v1/budget",
	"{user} GET /v1/totals",
	"{user} GET /v1/memory",
	"{user} GET /v1/memory/{memory}",
	"{user} GET /v1/memory/{memory}/MEMORY.md",
	"{user} GET /v1/schedules",
	"{user} GET /v1/schedules/{schedule}",

	"{user} GET /v1/specs",
	"{user} GET /v1/specs/support/tools",
	"root GET /v1/specs/{name}?tenant=acme",
	"root GET /v1/specs/{name}/reach?tenant=acme",
	"root GET /v1/specs/{name}/versions?tenant=acme",
	"root GET /v1/specs/{name}/versions/{version}?tenant=acme",
	"root GET /v1/specs/{name}/versions/{version}/skills/{skill}/files?tenant=acme",
	"root GET /v1/specs/{name}/versions/{version}/skills/{skill}/files/SKILL.md?tenant=acme",
	"root GET /v1/tenant-names",
	"root GET /v1/tenants",
	"root GET /v1/tenants/{name}",
	"root GET /v1/tenants/acme/secrets",
	"root GET /v1/tenants/acme/secrets/{name}",
	"root GET /v1/tenants/acme/tokens",
	"root GET /v1/tenants/acme/tokens/{name}",
	"root GET /v1/audit?tenant=acme",
	"root GET /v1/erasures",
}

var agedDeletions = []string{
	"{user} DELETE /v1/runs/{run}/feedback",
	"{user} DELETE /v1/runs/{run}/series",
	"{user} DELETE /v1/runs/{run}",
	"{user} DELETE /v1/conversations/{conversation}",
	"{user} DELETE /v1/memory/{memory}/MEMORY.md",
	"{user} DELETE /v1/schedules/{schedule}",
	"{user} POST /v1/grants/{grant}/disconnect {}",
	"root DELETE /v1/specs/{name}?tenant=acme",
	"root DELETE /v1/tenants/acme/secrets/{name}",
	"root DELETE /v1/tenants/acme/tokens/{name}",
	"root DELETE /v1/tenants/{name}",
}

// agedOperation is a request or a background job.
type agedOperation struct {
	name string
	do   func(*agedNode, agedUser)
	// method and path are empty for a background job.
	method, path string
	// slow is set if the operation is too slow to repeat. It may then be measured before its statements are warm.
	slow bool
	// grows is the reason why the cost rightly grows with the store, if it does.
	grows string
}

func agedRequest(line string) agedOperation {
	fields := strings.Fields(line)
	return agedOperation{
		name:   "`" + fields[1] + " " + fields[2] + "`",
		do:     func(n *agedNode, user agedUser) { n.send(user, line) },
		method: fields[1],
		path:   fields[2],
	}
}

func (o agedOperation) growing(reason string) agedOperation {
	o.slow = true
	o.grows = reason
	return o
}

// agedOperations returns all operations, in an order in which none deletes what a later one needs.
func agedOperations() (all []agedOperation) {
	for _, line := range slices.Concat(agedReads, agedDeletions) {
		all = append(all, agedRequest(line))
	}
	erasure := agedRequest("root POST /v1/tenants/acme/erase?principal={user}")
	erasure.slow = true
	all = append(all,
		agedOperation{name: "Retention, and the expiry of notes, skills and totals", do: (*agedNode).expireChat},
		agedOperation{name: "The polls of an idle node", do: (*agedNode).poll},
		agedRequest("{user} GET /v1/runs?q=absent").growing("text has no index"),
		agedRequest("root GET /v1/tenants/acme/export?principal={user}").growing("it searches the tenant's whole audit log for the user"),
		agedRequest("{user} GET /v1/grants").growing("it returns all of the tenant's grants"),
		agedOperation{name: "Counting for quotas", do: (*agedNode).countQuotas}.growing("it counts what the tenant has stored"),
		agedOperation{name: "The hourly search for expired tokens", do: (*agedNode).scanTokens}.growing("a token's expiry is encrypted with it"),
		erasure,
	)
	return all
}

// checkCoverage fails if the API has a route that reads or deletes, and no operation uses it.
func (n *agedNode) checkCoverage() {
	mux := http.NewServeMux()
	unused := map[string]bool{}
	for _, route := range n.api.Routes() {
		if strings.HasPrefix(route, "GET ") || strings.HasPrefix(route, "DELETE ") {
			mux.Handle(route, n.api)
			unused[route] = true
		}
	}
	for _, operation := range agedOperations() {
		if operation.path != "" {
			_, route := mux.Handler(httptest.NewRequest(operation.method, operation.path, nil))
			delete(unused, route)
		}
	}
	for route := range unused {
		n.t.Errorf("add a request for %s to agedReads or agedDeletions", route)
	}
}

// backdate makes the selected Runs older than any copy, and than the retention period of [agedNode.sweep].
func (s *agedStore) backdate(condition string) {
	s.Exec(fmt.Sprintf(`UPDATE runs SET started_at = started_at - %d, changed_at = changed_at - %[1]d WHERE %s`, 1000*journal.Day, condition))
}

func (n *agedNode) expireChat(user agedUser) {
	n.backdate(fmt.Sprintf(`principal = '%s' AND '%s' IN (run_id, conversation)`, user["{user}"], user["{expiring}"]))
	n.sweep(3)
}

// sweep applies retention, which must delete the given number of Runs. It uses a runtime without the token store, whose
// sweep is measured separately.
func (n *agedNode) sweep(want int) {
	retention := journal.Retention{Runs: 900 * journal.Day, GatewayCalls: 900 * journal.Day}
	runtime, err := psych.New(psych.Options{Store: n.store, Model: psych.UseModel(agedModel{}), Retention: retention})
	must(n.t, err)
	defer runtime.Close(n.t.Context())
	if deleted, err := runtime.Sweep(n.t.Context()); deleted != want || err != nil {
		n.t.Errorf("the sweep deleted %d Runs, want %d: %v", deleted, want, err)
	}
}

// poll sends the queries with which a serving node looks for work.
func (n *agedNode) poll(agedUser) {
	ctx := n.t.Context()
	features := storeext.Resolve(n.store)
	_, err := n.store.Orphans(ctx, time.Now(), 100)
	must(n.t, err)
	_, err = features.OwnedLister.Owned(ctx, "owner")
	must(n.t, err)
	_, err = n.store.Renew(ctx, "owner", time.Second)
	must(n.t, err)
	_, err = n.store.DueWebhooks(ctx, time.Now())
	must(n.t, err)
	_, err = n.store.DueTenants(ctx, time.Now())
	must(n.t, err)
	_, err = n.store.DueSchedules(ctx, "acme", time.Now(), 100)
	must(n.t, err)
	_, err = n.store.AdminRevision(ctx)
	must(n.t, err)
	must(n.t, features.Internal.CollectGarbage(ctx))
}

func (n *agedNode) countQuotas(agedUser) {
	for _, quota := range inventory.Quotas() {
		if quota != inventory.TokenQuota && quota != inventory.DirectoryQuota { // the journal does not count these
			_, err := n.store.CountStored(n.t.Context(), quota.Name, "acme", 1<<40)
			must(n.t, err)
		}
	}
}

func (n *agedNode) scanTokens(agedUser) {
	must(n.t, tokenstore.Scan(n.t.Context(), n.tokens, func(tokenstore.Key, tokenstore.Record) error { return nil }))
}
