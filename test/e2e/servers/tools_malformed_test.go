package servers_test

import (
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestCatalogue_KeepsListIfItsReplacementIsMalformed(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{CatalogueTTL: 10 * time.Second}})
		version := harness.Agent(t, nil, harness.ServerSpec(server))
		expect := func(tools int, lastError string) {
			t.Helper()
			time.Sleep(time.Minute)
			got, err := runtime.Tools(t.Context(), harness.Acme, version)
			if err != nil || len(got.Tools) != tools {
				t.Fatalf("got %+v, %v; want %d tools", got, err, tools)
			}
			time.Sleep(2 * time.Second) // the connection reports its status
			connections, err := runtime.Connections(t.Context(), harness.Acme.Tenant)
			if err != nil || len(connections) != 1 || !strings.Contains(connections[0].LastError, lastError) || lastError == "" && connections[0].LastError != "" {
				t.Errorf("got %+v, %v; want the error %q", connections, err, lastError)
			}
		}
		expect(1, "")
		server.On("tools/list", mcptest.JSON(`{"jsonrpc":"2.0","id":$ID,"result":{"tools":null}}`))
		expect(1, "without a valid tools array")
		expect(1, "without a valid tools array")
		if _, err := runtime.Refresh(t.Context(), harness.Acme, server.URL()); err == nil || !strings.Contains(err.Error(), "without a valid tools array") {
			t.Errorf("a refresh gave %v, want the error", err)
		}
		server.On("tools/list", mcptest.JSON(`{"jsonrpc":"2.0","id":$ID,"result":{"tools":[]}}`))
		expect(0, "")
	})
}
