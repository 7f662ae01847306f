package compat_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

// bankPolicy has each limit of format 7. Its periods are months, so that one rarely ends during a test.
const bankPolicy = `{"budget": {"per_user": {"monthly": {"max_tokens": 100000000}}}, "rules": [
	{"name": "after-unknown", "when": "tool.name in unknown", "then": "ask"},
	{"name": "payments", "tools": ["bank__pay"], "total": {"of": "args.amount", "max": 250, "per": "user", "period": "month"}, "then": "ask"}]}`

// bank holds what clients of the tenant "stark" obtained while they stored the data of format 7 and schema 6.
type bank struct {
	// Token belongs to the user, who is also an approver, and Backend to a delegate.
	Token, Backend string
	// OverTotal waits because of the total, and Repeating because of its own earlier call, whose outcome is unknown.
	OverTotal, Repeating string
	// Lost has completed with an unknown outcome, in the thread "wires".
	Lost string
	// Delegated waits for a function that the backend has offered.
	Delegated string
	// Tokens is what the user has spent of their budget.
	Tokens int64
}

// generateBank has the release write the fixtures of format 7.
func generateBank(old *process, db *database, r release, peers *peers) {
	t := old.t
	operator := old.as(strings.TrimSpace(execute(t, old.directory, r.binary(t), "admin", "tokens", "create", "platform/bank", "--role", "admin,operator,approver,delegate")))
	operator.awaitAccess("caller")
	_, err := operator.request("PUT", "tenants/stark", bankPolicy)
	check(t, err)
	_, err = operator.request("PUT", "specs/stored?tenant=stark", fmt.Sprintf(`{"name": "stored", "model": "m", "client_tools": true,
		"limits": {"wrap_up": true}, "mcp_servers": [{"name": "bank", "url": "%s/bank"}]}`, peers.origin))
	check(t, err)
	kept := bank{
		Token:   operator.post("tenants/stark/tokens", `{"principal": "tony", "roles": ["approver"]}`).Get("token").Str,
		Backend: operator.post("tenants/stark/tokens", `{"principal": "portal", "roles": ["delegate"]}`).Get("token").Str,
	}
	user := old.as(kept.Token)

	user.completes(user.startStored(`bank__pay {"amount": 200}`, ""), "pay done")
	kept.OverTotal = user.startStored(`bank__pay {"amount": 100}`, "")
	user.await(kept.OverTotal, "suspended")
	kept.Repeating = user.startStored(`2 times bank__wire {"n": 1}`, "")
	user.await(kept.Repeating, "suspended")
	// The arguments differ, because the equal repeat of a lost write is held in any chat.
	kept.Lost = user.completes(user.startStored(`bank__wire {"n": 2}`, `, "thread": "wires"`), "may have taken effect")

	_, started, err := old.as(kept.Backend).exchange("POST", "/v1/runs", `{"spec": "stored", "input": "client__refund {}"`+function+`}`, "Psych-Principal", "tony")
	check(t, err)
	kept.Delegated = gjson.Get(started, "run_id").Str
	user.await(kept.Delegated, "suspended")

	session, _ := user.gateway("", "initialize", `{"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}`)
	user.gateway(session, "tools/call", `{"name": "bank__wire", "arguments": {"n": 3}}`)

	kept.Tokens = user.get("budget").Get("monthly.used.tokens").Int()
	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "bank.json"), string(encoded)+"\n")
}

// moveTotalsToPresent makes a fixture's totals and usage those of the current period.
func moveTotalsToPresent(db *database, age time.Duration) {
	now := time.Now().UTC()
	db.exec(`UPDATE rule_totals SET period = $1, expires_at = expires_at + $2`, now.Format("2006-01"), int64(age))
	db.exec(`UPDATE user_usage SET day = $1, expires_at = expires_at + $2`, now.Format(time.DateOnly), int64(age))
	db.exec(`UPDATE counted_calls SET expires_at = expires_at + $1`, int64(age))
}

// checkBank uses everything that generateBank wrote.
func checkBank(current *process, db *database, r release) {
	t := current.t
	var kept bank
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "bank.json"))), &kept))
	user := current.as(kept.Token)
	if got := user.get("budget").Get("monthly.used.tokens").Int(); got != kept.Tokens || got == 0 {
		t.Errorf("the user has spent %d tokens, want %d", got, kept.Tokens)
	}

	user.post("runs/"+kept.OverTotal+"/approve", "{}")
	user.completes(kept.OverTotal, "pay done")
	next := user.startStored(`bank__pay {"amount": 1}`, "")
	user.await(next, "suspended")
	user.has("runs/"+next, "waits.0.because", "of which 300 is used")

	user.has("runs/"+kept.Repeating, "waits.0.because", "the outcome of an earlier call is unknown")
	user.post("runs/"+kept.Repeating+"/approve", "{}")
	user.completes(kept.Repeating, "may have taken effect")
	user.has("runs/"+kept.Repeating, "unknown_calls.#", "2")

	repeat := user.post("runs", `{"spec": "stored", "input": "bank__wire {}", "thread": "wires"}`).Get("run_id").Str
	user.await(repeat, "suspended")
	user.has("runs/"+repeat, "follows", kept.Lost)
	user.has("runs/"+repeat, "waits.0.rule", "after-unknown")

	claim := fmt.Sprintf(`{"call_id": %q, "claimant": "worker", "lease_seconds": 60}`, user.get("runs/"+kept.Delegated).Get("waits.0.call_id").Str)
	if _, err := user.request("POST", "runs/"+kept.Delegated+"/claim", claim); err == nil {
		t.Error("the user has claimed a call of the backend's function")
	}
	_, _, err := current.as(kept.Backend).exchange("POST", "/v1/runs/"+kept.Delegated+"/claim", claim, "Psych-Principal", "tony")
	check(t, err)
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat7(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(seventhRelease)
		tags := column[string](db, `SELECT DISTINCT type FROM records`)
		if !slices.Contains(tags, "run_started@7") || !slices.Contains(tags, "model_call_finished@7") {
			t.Errorf("the records have the types %v", tags)
		}
		for _, rows := range []string{"rule_totals", "counted_calls", "user_usage", "notes WHERE name LIKE 'unknown/%'"} {
			if column[int](db, `SELECT count(*) FROM `+rows)[0] == 0 {
				t.Errorf("the fixture has no %s", rows)
			}
		}
	})
}
