package compat_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// depotReport is the model's report at the turn limit of the Spec "limited".
const depotReport = `{"crates_left":3}`

// depot holds what clients of the tenant "cyberdyne" obtained while they stored the data of format 12.
type depot struct {
	Token string
	// Browsing is a follow-up that used its conversation's session.
	Browsing string
	// Queued has a held refund, and a call that waits behind it.
	Queued string
	// Limited failed at its turn limit, with output.
	Limited string
}

func depotSpec(peers *peers) string {
	return fmt.Sprintf(`{"name": "stored", "model": "m", "call_order": "strict", "mcp_servers": [
		{"name": "shop", "url": "%[1]s/mcp", "credential": "shop-key", "credential_header": "X-Api-Key"},
		{"name": "browser", "url": "%[1]s/browser", "session": "conversation"}]}`, peers.origin)
}

// generateDepot has the release write the fixtures of format 12.
func generateDepot(old *process, db *database, r release, peers *peers) {
	t := old.t
	token := execute(t, old.directory, r.binary(t), "admin", "tokens", "create", "platform/depot", "--role", "admin,operator,approver")
	operator := old.as(strings.TrimSpace(token))
	operator.awaitAccess("caller")
	limited := fmt.Sprintf(`{"name": "limited", "model": "m", "limits": {"max_turns": 1, "wrap_up": true},
		"output_schema": {"type": "object", "properties": {"crates_left": {"type": "integer"}}},
		"mcp_servers": [{"name": "tickets", "url": "%s/tickets"}]}`, peers.origin)
	for _, resource := range [][2]string{
		{"tenants/cyberdyne", "{}"},
		{"tenants/cyberdyne/secrets/shop-key", fmt.Sprintf(`{"value": %q}`, apiKey)},
		{"specs/stored?tenant=cyberdyne", depotSpec(peers)},
		{"specs/limited?tenant=cyberdyne", limited},
	} {
		_, err := operator.request("PUT", resource[0], resource[1])
		check(t, err)
	}
	kept := depot{Token: operator.post("tenants/cyberdyne/tokens", `{"principal": "ann", "roles": ["approver"]}`).Get("token").Str}
	user := old.as(kept.Token)

	opener := user.startStored("browser__look {}", "")
	user.completes(opener, "look done")
	kept.Browsing = user.followUp(opener, "browser__look {}")
	user.completes(kept.Browsing, "look done")

	kept.Queued = user.startStored("together refund, lookup", "")
	user.await(kept.Queued, "suspended")

	kept.Limited = user.post("runs", `{"spec": "limited", "input": "tickets__owner {}"}`).Get("run_id").Str
	user.await(kept.Limited, "failed")

	unannotated := user.startStored("lookup", "")
	user.completes(unannotated, "lookup done")
	writeFile(t, r.fixture("depot-case.yaml"), execute(t, old.directory, r.binary(t), "eval", "add", unannotated))

	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "depot.json"), string(encoded)+"\n")
}

// checkDepot uses everything that generateDepot wrote.
func checkDepot(current *process, db *database, r release, peers *peers) {
	t := current.t
	var kept depot
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "depot.json"))), &kept))
	user := current.as(kept.Token)

	// The mock numbers its sessions, so a new one could get the ID of the stored one. Use up the first numbers.
	for range 3 {
		user.completes(user.startStored("browser__look {}", ""), "look done")
	}
	peers.browser.DropSessions()
	got := user.await(user.followUp(kept.Browsing, "browser__look {}"), "completed")
	if !strings.Contains(got, "look done") || !strings.Contains(got, "session") {
		t.Errorf("the follow-up read %q, want the result and a note about its new session", got)
	}

	user.post("runs/"+kept.Queued+"/approve", "{}")
	user.completes(kept.Queued, "lookup done")
	user.has("runs/"+kept.Queued+"/records", `records.#(type=="tool_call_finished")#.result`, `["refund done","lookup done"]`)

	user.has("runs/"+kept.Limited, "status", "failed")
	user.has("runs/"+kept.Limited, "output", depotReport)

	writeFile(t, filepath.Join(current.directory, "depot.yaml"), depotSpec(peers))
	writeFile(t, filepath.Join(current.directory, "depot-case.yaml"), readFile(t, r.fixture("depot-case.yaml")))
	execute(t, current.directory, testenv.RuntimeBinary(t), "eval", "depot.yaml", "depot-case.yaml")
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat12(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(twelfthRelease)
		checkHasField(t, db, "run_started@12", "sessions.browser")
		checkHasField(t, db, "run_finished@12", "output")
		checkHasField(t, db, "model_call_finished", "tool_calls.1.queued")
		checkHasField(t, db, "tool_call_started", "unannotated")
		if len(column[string](db, `SELECT name FROM notes WHERE name LIKE 'run-sessions/%'`)) == 0 {
			t.Error("the fixture has no note of a conversation's session")
		}
	})
	if !strings.Contains(readFile(t, twelfthRelease.fixture("depot-case.yaml")), "unannotated") {
		t.Error("the case has no tool without annotations")
	}
}
