package policy_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

func TestBind_ModelNeitherReadsNorUsesWhatIsHidden(t *testing.T) {
	c := newCRM(t, false)
	const schema = `{"type":"object","properties":{"title":{},"rows":{"items":{"properties":{"page_id":{}}}},` +
		`"parent":{"anyOf":[{"properties":{"page_id":{}}},{"properties":{"database_id":{}}}]}}}`
	c.server.AddTool(&mcp.Tool{Name: "move", InputSchema: json.RawMessage(schema), Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}, c.serve)
	c.configure(`bind: [{tools: [crm__move], arguments: {parent.page_id: scope.tenant}}]`)

	tools := must(c.runtime.Tools(t.Context(), harness.Acme, c.specs["direct"]))(t)
	if got := tools.Hidden["crm__move"]; !slices.Equal(got, []string{"parent without page_id", "rows"}) || len(tools.Hidden) != 1 {
		t.Errorf("Tools reports %q as hidden", tools.Hidden)
	}
	for _, arguments := range []string{`{"rows":[{"page_id":"other"}]}`, `{"parent":{"database_id":"other"}}`, `{"title":"t"}`} {
		c.callAs("ann", "direct", "move", arguments)
	}
	calls, requests := c.take()
	if len(calls) != 1 || calls[0].arguments != `{"parent":{"page_id":"acme"},"title":"t"}` {
		t.Errorf("the server got %+v", calls)
	}
	shown := fmt.Sprintf("%s", requests[0].Tools)
	if !strings.Contains(shown, "crm__move") || strings.Contains(shown, `"rows"`) || strings.Contains(shown, "database_id") {
		t.Errorf("the model was shown %s", shown)
	}
}
