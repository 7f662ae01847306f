package compat_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

func TestRollingUpgrade_ReleaseMakesNoCallUnderStoredRules(t *testing.T) {
	t.Parallel()
	released, binary := secondRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		running := serve(t, released, db, peers)
		running.authorize()
		second := serve(t, released, db, peers) // it could not start after the migration
		callGateway := func(p *process) string {
			_, response, _ := p.exchange("POST", "/mcp/support", `{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "shop__slow",
				"_meta": {"io.modelcontextprotocol/protocolVersion": "2026-07-28", "io.modelcontextprotocol/clientCapabilities": {}}}}`,
				"Accept", "application/json, text/event-stream", "Mcp-Protocol-Version", "2026-07-28", "Mcp-Method", "tools/call", "Mcp-Name", "shop__slow")
			return response
		}
		close(peers.release)
		if response := callGateway(running); !strings.Contains(response, "slow done") {
			t.Fatalf("without rules, the gateway responded with %s", response)
		}
		suspended := running.start("refund")
		running.await(suspended, "suspended")

		// This build stores a rule that restricts nothing, and then leaves the store to the release.
		current := serve(t, binary, db, peers)
		current.token = strings.TrimSpace(execute(t, current.directory, binary, "admin", "tokens", "create", "platform/root", "--role", "admin,operator"))
		harness.WaitUntil(t, "the policy to be stored", func() bool {
			_, err := current.request("PUT", "tenants/acme", `{"rules": [{"name": "other", "tools": ["other__tool"], "then": "deny"}]}`)
			return err == nil
		})
		current.kill()

		for _, old := range []*process{running, second} {
			harness.WaitUntil(t, "the release to load the policy", func() bool { return strings.Contains(readFile(t, old.log), "its tenant is denied") })
			harness.WaitUntil(t, "the release to deny the tenant", func() bool {
				_, err := old.request("GET", "specs/support", "")
				return err != nil
			})
			if run, err := old.request("POST", "runs", `{"spec": "support", "input": "slow"}`); err == nil {
				t.Errorf("the release started %s", run)
			}
			if response := callGateway(old); peers.slow.Load() != 1 {
				t.Errorf("the release made the call, and its gateway responded with %s", response)
			}
		}
		// The release claims an approved Run from before the rules, but does not make its call.
		execute(t, running.directory, binary, "runs", "approve", suspended, "--by", "ann")
		store := db.open()
		harness.WaitUntil(t, "the Run to finish", func() bool {
			records, err := store.Read(t.Context(), suspended, 0)
			check(t, err)
			return records[len(records)-1].Entry.Type() == journal.TypeRunFinished
		})
		if got := peers.refunds.Load(); got != 0 {
			t.Errorf("the release made %d refunds", got)
		}
	})
}
