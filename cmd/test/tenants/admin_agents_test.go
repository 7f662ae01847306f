package tenants_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestTenantSpec_ChecksCoverSubAgents(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	above := func(child string) string {
		return fmt.Sprintf(`{"name":"own","model":"m","agents":[{"name":"a","description":"d","spec":%s},{"name":"b","description":"d","spec":%[1]s}]}`, child)
	}
	for want, leaf := range map[string]string{
		"is not a secret that":   n.spec("leaf", "shared"),
		"with host tools":        `{"model":"m","tools":["shell"]}`,
		"unknown model endpoint": `{"model":{"model":"m","endpoint":"none"}}`,
		"launcher":               `{"model":"m","mcp_servers":[{"name":"s","launcher":"none"}]}`,
	} {
		got := n.send("admin", "PUT /v1/specs/own", above(above(leaf)))
		if got.status < 400 || !strings.Contains(got.text, want) || !strings.Contains(got.text, "agents[0].spec: agents[0].spec: ") {
			t.Errorf("got %d %s, want %q", got.status, got.text, want)
		}
	}
	got := n.want(400, "root", "PUT /v1/specs/own", `{"name":"own","model":"m","agents":[{"name":"a","description":"d","file":"specs/support.yaml"}]}`)
	if !strings.Contains(got.text, "only in the operator's Spec files") {
		t.Error(got.text)
	}
	n.want(201, "admin", "PUT /v1/tenants/acme/secrets/mine", `{"value":"tenant-value"}`)
	n.want(201, "admin", "PUT /v1/specs/own", above(n.spec("leaf", "mine")))
	n.want(404, "owner", "POST /v1/specs/own/servers/c%2Fcrm/probe", "{}")
	if got := n.want(200, "owner", "POST /v1/specs/own/servers/a%2Fcrm/probe", "{}"); got.Get("tool_count").Int() != 1 {
		t.Errorf("the probe of a sub-agent's server returned %s", got.text)
	}
	if tools := n.want(200, "owner", "GET /v1/specs/own/tools", "").text; !strings.Contains(tools, `"name":"a"`) {
		t.Errorf("the Spec's tools lack its agents: %s", tools)
	}
	if tools := n.want(200, "owner", "POST /mcp/own", listTools).text; strings.Contains(tools, `"name":"a"`) {
		t.Errorf("the gateway offers agents: %s", tools)
	}
}
