package compat_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// Each Spec has its own URL and therefore its own connection, so the node of 0.8.0 owns about half of them.
func TestSendMetadata_IsNeverOmittedByAnOlderNode(t *testing.T) {
	t.Parallel()
	const specs = 30
	released := eighthRelease.binary(t)
	binary := testenv.RuntimeBinary(t)
	db := &database{url: postgrestest.Start(t).Database(), tokenKey: signingKey}
	ca := linktest.NewCA(t)
	peers := startPeers(t, "127.0.0.1:0", "access-token")
	shop := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "lookup", Call: peers.call}))
	configureNode := func(name, host string) string {
		authority, certificate, key := ca.Files(t, name, host)
		return configure(t, db, peers, fmt.Sprintf("cluster: {node: %s, listen: %q, lease: 1m, tls: {ca: %q, certificate: %q, key: %q}}",
			name, testenv.ReservePort(t, host), authority, certificate, key))
	}
	serveIn(t, released, configureNode("old", "127.0.0.27"))
	directory := configureNode("new", "127.0.0.28")
	for i := range specs {
		writeFile(t, filepath.Join(directory, "specs", fmt.Sprintf("s%d.yaml", i)),
			fmt.Sprintf(`{name: s%[1]d, model: m, mcp_servers: [{name: shop, url: "%[2]s?n=%[1]d", send_metadata: [workspace]}]}`, i, shop.URL()))
	}
	current := serveIn(t, binary, directory)

	var ids []string
	for i := range specs {
		body := fmt.Sprintf(`{"spec": "s%d", "input": "lookup", "metadata": {"workspace": "w1"}}`, i)
		ids = append(ids, current.post("runs", body).Get("run_id").Str)
	}
	sent := 0
	for _, id := range ids {
		harness.WaitUntil(t, id+" to finish", func() bool { return journal.Status(current.get("runs/" + id).Get("status").Str).Ended() })
		run := current.get("runs/" + id)
		if run.Get("text").Str == "lookup done" {
			sent++
		} else if !strings.Contains(run.Get("text").Str, "the call was not sent: node old owns the connection") {
			t.Errorf("got %s", run)
		}
	}
	calls := shop.Requests("tools/call")
	if sent == 0 || sent == specs || len(calls) != sent {
		t.Errorf("%d of %d Runs sent their call, and the server received %d", sent, specs, len(calls))
	}
	for _, call := range calls {
		if gjson.GetBytes(call.Params, "_meta.psych/metadata.workspace").Str != "w1" {
			t.Errorf("the server received %s", call.Params)
		}
	}
}
