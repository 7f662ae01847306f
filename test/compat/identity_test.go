package compat_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// Each Spec has its own URL and therefore its own connection, so the node of the previous release owns about half of them.
func TestIdentity_IsNeverOmittedByAnOlderNode(t *testing.T) {
	t.Parallel()
	const specs = 30
	released := lastRelease.binary(t)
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
	serveIn(t, released, configureNode("old", "127.0.0.25"))
	directory := configureNode("new", "127.0.0.26")
	for i := range specs {
		writeFile(t, filepath.Join(directory, "specs", fmt.Sprintf("s%d.yaml", i)),
			fmt.Sprintf(`{name: s%[1]d, model: m, mcp_servers: [{name: shop, url: "%[2]s?n=%[1]d", identity: true}]}`, i, shop.URL()))
	}
	current := serveIn(t, binary, directory)

	var ids []string
	for i := range specs {
		ids = append(ids, current.post("runs", fmt.Sprintf(`{"spec": "s%d", "input": "lookup"}`, i)).Get("run_id").Str)
	}
	for _, id := range ids {
		current.completes(id, "lookup done")
	}
	calledBy := map[string]int{}
	for _, request := range shop.Requests("tools/call") {
		calledBy[gjson.GetBytes(request.Params, `_meta.io\.modelcontextprotocol/clientInfo.version`).Str]++
	}
	if len(calledBy) != 2 {
		t.Errorf("the calls were made by %v, want both releases", calledBy)
	}
	for _, request := range shop.Requests("") {
		if request.Token() == "" {
			t.Errorf("%s %s has no token", request.Method, request.Path)
		}
	}
}
