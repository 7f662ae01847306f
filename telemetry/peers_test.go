package telemetry_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

func TestTraces_DescribePeerAsHTTPServer(t *testing.T) {
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprintf(w, `{"supportedInterfaces":[{"url":%q,"protocolBinding":"HTTP+JSON","protocolVersion":"1.0"}]}`, "http://"+r.Host)
		} else {
			fmt.Fprint(w, `{"message":{"parts":[{"text":"done"}]}}`)
		}
	}))
	t.Cleanup(peer.Close)
	model, traces := callingModel(t, mcptest.ModelCall{ID: "one", Name: "research__ask", Arguments: `{"task":"go"}`}), newCollector(t)
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, model, func(o *psych.Options) { o.Approvals.Never = []string{"*"} })
	run, err := p.Start(t.Context(), testScope, agent(t, func(s *spec.Spec) { s.Peers = []spec.Peer{{Name: "research", URL: peer.URL}} }), canary)
	awaitRun(t, run, err)
	p.shutdown()
	wantAttributes(t, traces.received(t)["execute_tool research__ask"],
		"psych.outcome=ok", "server.address=127.0.0.1", "network.transport=tcp", "!mcp.method.name", "!mcp.protocol.version")
}
