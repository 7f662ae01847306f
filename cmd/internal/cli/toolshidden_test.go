package cli

import (
	"regexp"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestTools_ShowsWhatABindingHides(t *testing.T) {
	t.Parallel()
	tool := mcptest.Tool{Name: "move"}
	tool.InputSchema = `{"type":"object","properties":{"page_id":{},"rows":{"items":{"properties":{"page_id":{}}}},` +
		`"parent":{"anyOf":[{"properties":{"page_id":{}}},{"properties":{"database_id":{}}}]}}}`
	server := mcptest.NewServer(t, mcptest.Tools(tool))
	dir := directoryOf(t, map[string]string{
		"agent.yaml": "name: one\nmodel: {model: m}\nmcp_servers: [{name: desk, url: '" + server.URL() + "'}]\n",
		"runtime.yaml": "egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n" +
			"bind: [{tools: [desk__move], arguments: {page_id: scope.tenant, parent.page_id: scope.tenant}}]\n",
	})
	out, errs := runIn(t, dir, "tools", "--scope", "acme")
	if !regexp.MustCompile(`BOUND +HIDDEN\ndesk__move .* page_id, parent.page_id +parent without page_id, rows\n`).MatchString(out) {
		t.Errorf("the command printed:\n%s%s", out, errs)
	}
}
