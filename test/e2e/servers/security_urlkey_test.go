package servers_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestURLKey_IsRedactedFromErrors(t *testing.T) {
	t.Parallel()
	const (
		pathKey  = "q7Zk2Lw9XbT4mRv8"
		queryKey = "8vRm4TbX9wL2kZ7q"
		quoted   = "customer-support-desk/" + pathKey + "?k=" + queryKey
		redacted = "customer-support-desk/[redacted]?k=[redacted]"
	)
	result := `{"content":[{"type":"text","text":"` + quoted + `"}],"isError":%v}`
	for name, test := range map[string]struct {
		request  string
		response mcptest.Behaviour
		want     string
	}{
		"an HTTP error":       {"tools/call", mcptest.Status(400, "text/plain", "bad: "+quoted), "/[redacted]?k=[redacted]"},
		"a JSON-RPC error":    {"tools/call", mcptest.Error(-32000, quoted, `"`+quoted+`"`), redacted},
		"a tool's error":      {"tools/call", mcptest.Answer(fmt.Sprintf(result, true)), redacted},
		"a listing's error":   {"tools/list", mcptest.Error(-32000, quoted, ""), redacted},
		"a successful result": {"tools/call", mcptest.Answer(fmt.Sprintf(result, false)), quoted}, // it may be a workspace's ID
	} {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		server.On(test.request, test.response)
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
		version := harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL() + "/" + quoted})
		call, end := callOnce(t, runtime, harness.Acme, version, "crm__find")
		records, err := json.Marshal([]any{call, end})
		check(t, err)
		hasKey := strings.Contains(string(records), pathKey) || strings.Contains(string(records), queryKey)
		if !strings.Contains(string(records), test.want) || hasKey != (test.want == quoted) {
			t.Errorf("%s: got %s, want %s", name, records, test.want)
		}
	}
}
