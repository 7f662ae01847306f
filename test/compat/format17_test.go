package compat_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// workshopPolicy returns a policy with the fields that format 17 has added. Later releases enforce a tenant's own bind if it
// is stored, but reject a new one, so their tenant has a value for [clinicBind].
func workshopPolicy(r release) string {
	binding := `"bind": [{"tools": ["bench__whose"], "arguments": {"account": "'W-7'"}}]`
	if r.format >= 18 {
		binding = `"values": {"account": "W-7"}`
	}
	return `{"allow": {"*": ["*"]}, "approvals": {"series": {"tools": ["bench__scrap"]}}, ` + binding + `}`
}

// workshop holds what clients of the tenant "sirius" obtained while they stored the data of format 17.
type workshop struct {
	Token string
	// Bound has called a tool with a bound argument.
	Bound string
	// Covered has used a series of approved calls, which is still in force. The user has ended the series of Ended.
	Covered, Ended string
	// Offering waits for an approval that may start a series.
	Offering string
	// Lost has a write whose outcome is unknown, and the note lost-writes.
	Lost string
}

// storeWorkshop has a process of the release store the tenant "sirius" and its Runs and notes.
func storeWorkshop(p *process, r release, peers *peers) workshop {
	t := p.t
	token := execute(t, p.directory, r.binary(t), "admin", "tokens", "create", "platform/workshop", "--role", "admin,operator,approver")
	operator := p.as(strings.TrimSpace(token))
	operator.awaitAccess("caller")
	_, err := operator.request("PUT", "tenants/sirius", workshopPolicy(r))
	check(t, err)
	_, err = operator.request("PUT", "specs/stored?tenant=sirius", fmt.Sprintf(`{"name": "stored", "model": "m", "mcp_servers": [
		{"name": "bench", "url": "%[1]s/bench"}, {"name": "bank", "url": "%[1]s/bank"}]}`, peers.origin))
	check(t, err)
	kept := workshop{Token: operator.post("tenants/sirius/tokens", `{"principal": "ann", "roles": ["approver"]}`).Get("token").Str}
	user := p.as(kept.Token)

	kept.Bound = user.completes(user.startStored(`bench__whose {"account": "another"}`, ""), "W-7")
	kept.Covered = user.startSeries()
	kept.Ended = user.startSeries()
	_, err = user.request("DELETE", "runs/"+kept.Ended+"/series", "")
	check(t, err)
	kept.Offering = user.runUntil("suspended", "stored", "2 times bench__scrap {}")
	kept.Lost = user.completes(user.startStored(`bank__wire {"amount": 17}`, ""), "may have taken effect")
	return kept
}

const approveWithSeries = `{"series": {"calls": 5, "seconds": 1800}}`

// startSeries returns a completed Run whose second call was covered by the approval of its first.
func (p *process) startSeries() string {
	p.t.Helper()
	id := p.runUntil("suspended", "stored", "2 times bench__scrap {}")
	p.post("runs/"+id+"/approve", approveWithSeries)
	return p.completes(id, "scrap done")
}

// useWorkshop uses everything that storeWorkshop wrote.
func useWorkshop(p *process, kept workshop) {
	user := p.as(kept.Token)
	user.awaitAccess("caller")

	user.completes(user.followUp(kept.Bound, `bench__whose {"account": "another"}`), "W-7")

	user.has("runs/"+kept.Covered+"/records", "records.#.covered_by.by", "ann")
	user.completes(user.followUp(kept.Covered, "bench__scrap {}"), "scrap done")
	user.await(user.followUp(kept.Ended, "bench__scrap {}"), "suspended")
	user.post("runs/"+kept.Offering+"/approve", approveWithSeries)
	user.completes(kept.Offering, "scrap done")

	repeat := user.runUntil("suspended", "stored", `bank__wire {"amount": 17}`)
	user.has("runs/"+repeat, "waits.0.unknown", kept.Lost)
}

// generateWorkshop has the release write the fixtures of format 17.
func generateWorkshop(old *process, db *database, r release, peers *peers) {
	encoded, err := json.Marshal(storeWorkshop(old, r, peers))
	check(old.t, err)
	writeFile(old.t, db.fixture(r, "workshop.json"), string(encoded)+"\n")
}

// checkWorkshop uses everything that generateWorkshop wrote.
func checkWorkshop(current *process, db *database, r release) {
	var kept workshop
	check(current.t, json.Unmarshal([]byte(readFile(current.t, db.fixture(r, "workshop.json"))), &kept))
	useWorkshop(current, kept)
}

func TestRollingUpgrade_KeepsSeriesBindingsAndHolds(t *testing.T) {
	t.Parallel()
	released, binary := lastRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		db.selectors = lastRelease.selectors()
		old := serve(t, released, db, peers, lastRelease.settings()...)
		current := serve(t, binary, db, peers, lastRelease.settings()...)
		useWorkshop(current, storeWorkshop(old, lastRelease, peers))
	})
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat17(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(seventeenthRelease)
		checkHasField(t, db, "run_started@17", `[requires].#(%"*bind*")`)
		checkHasField(t, db, "suspended@17", "series")
		checkHasField(t, db, "resumed@17", "series")
		checkHasField(t, db, "resumed", "seen")
		checkHasField(t, db, "tool_call_started@17", "covered_by")
		for _, kind := range []string{"series", "lost-writes", "tool-classes"} {
			if notes := column[string](db, `SELECT name FROM notes WHERE name LIKE '`+kind+`/%'`); len(notes) == 0 {
				t.Errorf("the fixture has no note of the kind %s", kind)
			}
		}
	})
}
