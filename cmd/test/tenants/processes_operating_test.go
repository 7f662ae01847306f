package tenants_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

// In a cluster, the connections of an outage are on both nodes, and the successful test is on only one.
func TestProcesses_ASuccessfulTestEndsAnOutage(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, p pair) {
		server := mcptest.NewServer(t)
		p.a.publish("admin", "acme", shopSpec("shop", server.URL(), ""))
		server.Stop()
		test := func(token string) bool {
			return !p.a.want(200, token, "POST /v1/specs/shop/servers/shop/probe", "{}").Get("error.message").Exists()
		}
		users := []string{"user0", "user1", "user2", "user3", "admin", "approver", "founder"}
		if slices.ContainsFunc(users, test) {
			t.Fatal("the stopped server responded")
		}
		wantFailing := func(want int) {
			harness.Eventually(t, fmt.Sprint(want, " connections are failing"), func() bool {
				return len(p.a.want(200, "approver", "GET /v1/connections", "").Get("connections.#(failing==true)#").Array()) == want
			})
			if strings.HasSuffix(t.Name(), "/cluster") {
				harness.Eventually(t, fmt.Sprint("cluster ls has ", want, " errors"), func() bool {
					return strings.Count(p.a.shell("HOST="+p.a.host+" NODE=a runtime cluster ls --json --config runtime.yaml"), `"error":`) == want
				})
			}
		}
		wantFailing(len(users))
		for range 6 { // these make the backoff last for seconds
			test("user0")
		}
		server.Start()
		if !test("user0") {
			t.Fatal("the test failed, although the server is back")
		}
		wantFailing(0)
	})
}

func TestProcesses_OnlyAnOperatorListsAllTenants(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, p pair) {
		p.a.publish("root", "*", `{"name": "greeter", "model": "m"}`)
		for _, token := range []string{"user0", "newcomer0"} {
			p.a.want(201, token, "POST /v1/schedules", `{"spec": "greeter", "input": "hello", "cron": "0 0 1 1 *"}`)
		}
		first := p.b.want(200, "root", "GET /v1/schedules?tenant=*&limit=1", "")
		second := p.b.want(200, "root", "GET /v1/schedules?tenant=*&after="+first.Get("next").Str, "")
		tenants := []string{first.Get("schedules.0.scope.tenant").Str, second.Get("schedules.0.scope.tenant").Str}
		if slices.Sort(tenants); !slices.Equal(tenants, []string{"acme", "new0"}) {
			t.Errorf("the schedules belong to %q", tenants)
		}
		p.b.want(403, "admin", "GET /v1/schedules?tenant=*", "")
		p.b.want(400, "root", "GET /v1/schedules?tenant=*&principal=user0", "")

		p.a.want(201, "root", "POST /v1/tenants/acmee/tokens", `{"principal": "ci"}`)
		for token, want := range map[string]string{"root": `["acme","acmee"]`, "admin": `["acme"]`} {
			if got := p.b.want(200, token, "GET /v1/tenant-names", "").Get("names|@ugly").Raw; got != want {
				t.Errorf("%s gets the names %s, want %s", token, got, want)
			}
		}

		// An admin's totals cover all users, but must not reveal what their Runs contain.
		p.a.call("user0", "greeter", "confidential")
		for filter, want := range map[string]bool{"": true, "&q=confidential": false} {
			buckets := p.a.want(200, "admin", "GET /v1/stats?until=2100-01-01T00:00:00Z&since=1h&step=1000000h"+filter, "")
			if got := buckets.Get("buckets.#(runs>0)").Exists(); got != want {
				t.Errorf("with the filter %q, the admin gets %s", filter, buckets)
			}
		}

		if got := p.a.want(200, "root", "POST /v1/tenants/acme/check", `{"budget": {"daily": {"max_cost": 1}}}`); !strings.Contains(got.Raw, "has no price") {
			t.Errorf("a budget for a model without a price gets %s", got)
		}
		if got := p.a.want(200, "root", "POST /v1/tenants/acme/check", `{"specs": ["other"], "budget": {"daily": {"max_cost": 1}}}`); got.Get("warnings").Exists() {
			t.Errorf("a policy that permits none of the Specs gets %s", got)
		}
	})
}
