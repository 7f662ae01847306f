package tenants_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// The test serves the guide's configuration with a mock help desk and identity provider, and sends the guide's requests.
func TestTwoTenantsGuide_KeepsTenantsApart(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "curl")
	testenv.Program(t, "openssl")
	s := newSite(t)
	host := newHost()
	issuer, sign := identityProvider(t)
	refund := harness.Tool("refund_order", nil)
	refund.Annotations = `{"destructiveHint": true}`
	desk := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find_order", nil), refund))
	local := strings.NewReplacer("http://127.0.0.1:7070/mcp", desk.URL(), "127.0.0.1:8080", host+":8080", "https://id.example.com", issuer)
	guide := local.Replace(harness.ReadFile(t, "docs/guides/tenants.md"))

	s.write("runtime.yaml", harness.Fenced(guide, "yaml")[0])
	s.shell("rm tokens.yaml\n" + harness.Fenced(guide, "sh files")[0])
	node := &lifecycleNode{s, host, s.command("exec runtime serve")}
	check(t, node.process.Start())
	t.Cleanup(node.kill)
	node.ready()

	var runs []gjson.Result
	for line := range strings.Lines(s.shell(harness.Fenced(guide, "sh requests")[0])) {
		runs = append(runs, gjson.Parse(line))
	}
	if len(runs) != 2 || runs[0].Get("status").Str != "suspended" || runs[1].Get("status").Str != "completed" {
		t.Fatalf("want a suspended Run of Ann and a completed one of Bob, got %s", runs)
	}
	annsRun := "/v1/runs/" + runs[0].Get("run_id").Str
	bobsRun := "/v1/runs/" + runs[1].Get("run_id").Str
	ann := strings.TrimSpace(s.shell("cat ann.token"))
	bob := strings.TrimSpace(s.shell("cat bob.token"))
	node.want(404, bob, "GET "+annsRun, "")
	node.want(404, ann, "GET "+bobsRun, "")
	if _, records := node.send(bob, "GET "+bobsRun+"/records", ""); !strings.Contains(records, `"outcome":"refused"`) {
		t.Errorf("Bob's refund was not refused: %s", records)
	}
	for token, want := range map[string]float64{ann: 2, bob: 1} {
		budget := node.want(200, token, "GET /v1/budget", "")
		if budget.Get("daily.max_cost").Num != want || budget.Get("daily.used.cost").Num == 0 {
			t.Errorf("want a daily budget of %v that is partly used, got %s", want, budget)
		}
	}

	member := func(tenant, group string) string {
		return sign(fmt.Sprintf(`"sub":"cho","org":%q,"groups":[%q]`, tenant, group))
	}
	node.want(404, member("initech", "psych-admin"), "POST /v1/runs", `{"spec": "support", "input": "Hello"}`)
	decision := fmt.Sprintf(`{"call_id": "call_2_1", "seen": %d, "wait": true}`, runs[0].Get("seq").Int())
	node.want(404, member("globex", "psych-approver"), "POST "+annsRun+"/approve", decision)
	node.want(404, member("acme", "approver"), "POST "+annsRun+"/approve", decision)
	node.want(200, member("acme", "psych-approver"), "POST "+annsRun+"/approve", decision)

	var keys []string
	for _, call := range desk.Requests("tools/call") {
		keys = append(keys, call.Header.Get("Authorization"))
	}
	if want := []string{"Bearer token-of-acme", "Bearer token-of-globex", "Bearer token-of-acme"}; !slices.Equal(keys, want) {
		t.Errorf("the help desk received the keys %q, want %q", keys, want)
	}
}
