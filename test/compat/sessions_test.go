package compat_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// Each Spec has its own URL and therefore its own connection, so the node of the previous release owns about half of them.
func TestConversationSession_IsKeptByAnOlderNode(t *testing.T) {
	t.Parallel()
	const specs = 24
	released := lastRelease.binary(t)
	binary := testenv.RuntimeBinary(t)
	db := &database{url: postgrestest.Start(t).Database(), tokenKey: signingKey}
	ca := linktest.NewCA(t)
	peers := startPeers(t, "127.0.0.1:0", "access-token")
	report := func(_ context.Context, call mcptest.Call) mcptest.Result {
		return mcptest.Text(call.Header.Get("Mcp-Session-Id"))
	}
	shop := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(mcptest.Tool{Name: "lookup", Call: report}))
	configureNode := func(name, host string) string {
		authority, certificate, key := ca.Files(t, name, host)
		return configure(t, db, peers, fmt.Sprintf("cluster: {node: %s, listen: %q, lease: 1m, tls: {ca: %q, certificate: %q, key: %q}}",
			name, testenv.ReservePort(t, host), authority, certificate, key))
	}
	serveIn(t, released, configureNode("old", "127.0.0.35"))
	directory := configureNode("new", "127.0.0.36")
	for i := range specs {
		writeFile(t, filepath.Join(directory, "specs", fmt.Sprintf("s%d.yaml", i)),
			fmt.Sprintf(`{name: s%[1]d, model: m, mcp_servers: [{name: shop, url: "%[2]s?n=%[1]d", session: conversation}]}`, i, shop.URL()))
	}
	current := serveIn(t, binary, directory)

	firstRuns := map[string]string{} // by session
	for i := range 2 * specs {
		id := current.post("runs", fmt.Sprintf(`{"spec": "s%d", "input": "lookup"}`, i/2)).Get("run_id").Str
		firstRuns[current.await(id, "completed")] = id
	}
	if len(firstRuns) != 2*specs {
		t.Fatalf("%d conversations have %d sessions", 2*specs, len(firstRuns))
	}
	time.Sleep(20 * time.Second) // each connection looks for the sessions of finished Runs every 15 seconds
	for session, first := range firstRuns {
		id := current.post("runs/"+first+"/follow-up", `{"input": "lookup"}`).Get("run_id").Str
		if got := current.await(id, "completed"); got != session {
			t.Errorf("a follow-up got %q, want the session %s", got, session)
		}
	}
	openedBy := map[string]int{}
	for _, request := range shop.Requests("initialize") {
		openedBy[gjson.GetBytes(request.Params, "clientInfo.version").Str]++
	}
	if len(openedBy) != 2 {
		t.Errorf("the sessions were opened by %v, want both releases", openedBy)
	}
}
