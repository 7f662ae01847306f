package compat_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// Each Spec has its own URL and therefore its own connection, so the node of 0.5.0 owns about half of them.
func TestIdentity_IsNeverOmittedByAnOlderNode(t *testing.T) {
	t.Parallel()
	const specs = 30
	released := fifthRelease.binary(t)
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
	old := serveIn(t, released, configureNode("old", "127.0.0.25"))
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
	completed := 0
	for _, id := range ids {
		harness.WaitUntil(t, id+" to finish", func() bool { return journal.Status(current.get("runs/" + id).Get("status").Str).Ended() })
		run := current.get("runs/" + id)
		if run.Get("text").Str == "lookup done" {
			completed++
		} else if !strings.Contains(run.Get("error.message").Str, "the credential was rotated") {
			t.Errorf("got %s", run)
		}
		if _, err := old.request("POST", "runs/"+id+"/follow-up", `{"input": "lookup"}`); err == nil {
			t.Errorf("the release continued %s", id)
		}
	}
	if completed == 0 || completed == specs {
		t.Errorf("%d of %d Runs completed, so one node owned every connection", completed, specs)
	}
	for _, request := range shop.Requests("") {
		if request.Token() == "" {
			t.Errorf("%s %s has no token", request.Method, request.Path)
		}
	}
}
