package compat_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

const factoryPolicy = `{"approvals": {"by_other": true}, "rules": [
	{"name": "after-unknown", "when": "tool.name in unknown", "then": "ask"},
	{"name": "large", "tools": ["bank__pay"], "when": "args.amounts.sum() > 100", "then": "ask"}]}`

// factory holds what clients of the tenant "wonka" obtained while they stored the data of format 8.
type factory struct {
	// User and Approver both have the approver role. Backend belongs to a delegate, and Metrics may only read the metrics.
	User, Approver, Backend, Metrics string
	// Waiting needs the approval of someone other than its user. Decided has received it, through the backend.
	Waiting, Decided string
	// Lost has completed with two unknown outcomes of one tool.
	Lost string
	// Stopped was cancelled in the middle of a response.
	Stopped string
	// Blocked was rejected by a content filter. Recovered follows another such Run, whose message it has omitted.
	Blocked, Recovered string
	// OverBudget has failed at its limit of tokens.
	OverBudget string
}

// generateFactory has the release write the fixtures of format 8.
func generateFactory(old *process, db *database, r release, peers *peers) {
	t := old.t
	createToken := func(scope, roles string) string {
		return strings.TrimSpace(execute(t, old.directory, r.binary(t), "admin", "tokens", "create", scope, "--role", roles))
	}
	metrics := createToken("platform/prometheus", "metrics")
	operator := old.as(createToken("platform/factory", "admin,operator,approver,delegate"))
	operator.awaitAccess("caller")
	for _, resource := range [][2]string{
		{"tenants/wonka", factoryPolicy},
		{"specs/stored?tenant=wonka", fmt.Sprintf(`{"name": "stored", "model": "m", "mcp_servers": [{"name": "bank", "url": "%s/bank"}]}`, peers.origin)},
		{"specs/frugal?tenant=wonka", `{"name": "frugal", "model": "m", "limits": {"max_tokens": 1}}`},
	} {
		_, err := operator.request("PUT", resource[0], resource[1])
		check(t, err)
	}
	kept := factory{
		User:     operator.post("tenants/wonka/tokens", `{"principal": "charlie", "roles": ["approver"]}`).Get("token").Str,
		Approver: operator.post("tenants/wonka/tokens", `{"principal": "willy", "roles": ["approver"]}`).Get("token").Str,
		Backend:  operator.post("tenants/wonka/tokens", `{"principal": "portal", "roles": ["delegate", "approver"]}`).Get("token").Str,
		Metrics:  metrics,
	}
	user := old.as(kept.User)

	kept.Waiting = user.startStored(`bank__pay {"amounts": [100, 1]}`, "")
	user.await(kept.Waiting, "suspended")
	kept.Decided = user.startStored(`bank__pay {"amounts": [100, 2]}`, "")
	user.await(kept.Decided, "suspended")
	_, _, err := old.as(kept.Backend).exchange("POST", "/v1/runs/"+kept.Decided+"/approve", `{"decided_by": "willy"}`, "Psych-Principal", "charlie")
	check(t, err)
	user.completes(kept.Decided, "pay done")
	edit := user.post("conversations/"+kept.Decided+"/messages", fmt.Sprintf(`{"input": "say edited", "replaces": %q}`, kept.Decided))
	user.completes(edit.Get("run_id").Str, "edited")

	kept.Lost = user.startStored("2 times bank__wire {}", "")
	user.await(kept.Lost, "suspended")
	old.as(kept.Approver).post("runs/"+kept.Lost+"/approve", "{}")
	user.completes(kept.Lost, "may have taken effect")
	user.completes(user.followUp(kept.Lost, "bank__audit {}"), "audit done")

	kept.Stopped = user.startStored("stall", "")
	user.watch(kept.Stopped)("text_delta")
	user.post("runs/"+kept.Stopped+"/cancel", "{}")
	user.await(kept.Stopped, "aborted")

	kept.Blocked = user.startStored("say "+filteredText, "")
	user.await(kept.Blocked, "failed")
	omitted := user.startStored("say "+filteredText, "")
	user.await(omitted, "failed")
	kept.Recovered = user.completes(user.followUp(omitted, "say hello"), "hello")

	kept.OverBudget = user.post("runs", `{"spec": "frugal", "input": "2 times none {}"}`).Get("run_id").Str
	user.await(kept.OverBudget, "failed")

	limited := user.startStored("limited", "")
	harness.WaitUntil(t, "the wait for the rate limit", func() bool {
		return user.get("runs/" + limited + "/records").Get(`records.#(rate_limited==true)`).Exists()
	})
	user.post("runs/"+limited+"/cancel", "{}")
	user.await(limited, "aborted")

	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "factory.json"), string(encoded)+"\n")
}

// checkFactory uses everything that generateFactory wrote.
func checkFactory(current *process, db *database, r release, peers *peers) {
	t := current.t
	var kept factory
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "factory.json"))), &kept))
	user := current.as(kept.User)
	lastRequest := func() string {
		requests := peers.model.Requests()
		return string(requests[len(requests)-1].Body)
	}

	user.has("runs/"+kept.Waiting, "waits.0.reasons.0.rule", "large")
	if _, err := user.request("POST", "runs/"+kept.Waiting+"/approve", "{}"); err == nil || !strings.Contains(err.Error(), fmt.Sprint(http.StatusForbidden)) {
		t.Errorf("the user's own approval gave %v, want status 403", err)
	}
	current.as(kept.Approver).post("runs/"+kept.Waiting+"/approve", "{}")
	user.completes(kept.Waiting, "pay done")
	user.has("runs/"+kept.Decided+"/records", `records.#(type=="resumed").decided_by`, "willy")

	repeat := user.followUp(kept.Lost, "bank__wire {}")
	user.await(repeat, "suspended")
	user.has("runs/"+repeat, "waits.0.rule", "after-unknown")

	user.has("runs/"+kept.Stopped, "incomplete_text", stalledText)
	user.completes(user.followUp(kept.Stopped, "say continued"), "continued")
	if !strings.Contains(lastRequest(), stalledText) {
		t.Error("the model did not read the stopped response")
	}

	for _, id := range []string{kept.Blocked, kept.Recovered} {
		user.completes(user.followUp(id, "say again"), "again")
	}
	user.has("runs/"+kept.OverBudget, "error.budget.per", "run")

	scraper := current.as(kept.Metrics)
	if _, _, err := scraper.exchange("GET", "/metrics", ""); err != nil {
		t.Errorf("the token for metrics: %v", err)
	}
	if _, err := scraper.request("GET", "runs", ""); err == nil {
		t.Error("the token for metrics can list Runs")
	}
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat8(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(eighthRelease)
		if tags := column[string](db, `SELECT DISTINCT type FROM records`); !slices.Contains(tags, "run_started@8") {
			t.Errorf("the records have the types %v", tags)
		}
		bodies := column[[]byte](db, `SELECT body FROM records`)
		for _, field := range []string{
			"by_tenant", "decided_by", "decider", "reasons", "incomplete_text", "title", "error.budget", "rate_limited", "blocked",
			"unknown.0.calls", "seen_runs",
		} {
			hasField := func(body []byte) bool { return gjson.GetBytes(journalformat.Expand(body), field).Exists() }
			if !slices.ContainsFunc(bodies, hasField) {
				t.Errorf("no record of the fixture has %s", field)
			}
		}
	})
}
