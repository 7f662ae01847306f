package compat_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// Each Spec has its own URL and therefore its own connection, so the other node owns about half of them.
// Whichever node has the connection, the write finishes, and its equal repeat is held.
func TestStop_HoldsTheRepeatAcrossNodes(t *testing.T) {
	t.Parallel()
	const specs = 14
	for name, test := range map[string]struct {
		binary func(*testing.T) string
		host   string
	}{
		"of this release":     {func(t *testing.T) string { return testenv.RuntimeBinary(t) }, "127.0.0.37"},
		"of the last release": {lastRelease.binary, "127.0.0.38"},
	} {
		t.Run(name, func(t *testing.T) {
			db := &database{url: postgrestest.Start(t).Database(), tokenKey: signingKey}
			ca := linktest.NewCA(t)
			peers := startPeers(t, "127.0.0.1:0", "access-token")
			pay := func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("paid") }
			bank := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "pay", Annotations: `{"destructiveHint":false}`, Call: pay}))
			reached := make(chan struct{})
			bank.On(mcptest.CallOf("pay"), mcptest.Tell(reached).Then(mcptest.Delay(2*time.Second)))
			configureNode := func(name string) string {
				authority, certificate, key := ca.Files(t, name, test.host)
				return configure(t, db, peers, fmt.Sprintf("cluster: {node: %s, listen: %q, lease: 1m, tls: {ca: %q, certificate: %q, key: %q}}",
					name, testenv.ReservePort(t, test.host), authority, certificate, key))
			}
			other := serveIn(t, test.binary(t), configureNode("other"))
			directory := configureNode("own")
			for i := range specs {
				writeFile(t, filepath.Join(directory, "specs", fmt.Sprintf("s%d.yaml", i)),
					fmt.Sprintf(`{name: s%[1]d, model: m, mcp_servers: [{name: bank, url: "%[2]s?n=%[1]d"}]}`, i, bank.URL()))
			}
			own := serveIn(t, testenv.RuntimeBinary(t), directory)

			for i := range specs {
				request := fmt.Sprintf(`{"spec": "s%[1]d", "input": "1 times bank__pay {\"order\": %[1]d}"}`, i)
				stopped := own.post("runs", request).Get("run_id").Str
				<-reached
				other.post("runs/"+stopped+"/cancel", "{}")
				own.await(stopped, "aborted")
				outcome := own.get("runs/" + stopped + "/records").Get(`records.#(type=="tool_call_finished").outcome`).Str
				if outcome != "ok" {
					t.Errorf("the stopped write %d has the outcome %s", i, outcome)
				}

				repeat := own.post("runs", request).Get("run_id").Str
				own.await(repeat, "suspended")
				if wait := own.get("runs/" + repeat).Get("waits.0"); !wait.Get("unknown.calls.0.made").Bool() {
					t.Errorf("after the outcome %s, the wait is %s", outcome, wait)
				}
				other.post("runs/"+repeat+"/cancel", "{}")
			}
		})
	}
}
