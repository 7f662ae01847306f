package compat_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// studioSpec returns a Spec with each feature of format 4.
func studioSpec(peers *peers) string {
	return fmt.Sprintf(`{"name": "stored", "description": "Writes reports.", "model": "m", "context": ["time", "user"], "files": true, "memory": true,
		"mcp_servers": [{"name": "shop", "url": "%s/mcp", "credential": "shop-key", "credential_header": "X-Api-Key", "resources": true}],
		"skills": [{"files": {"SKILL.md": "---\nname: reports\ndescription: How to write a report.\n---\nStart with the totals.", "terms.txt": "Net 30."}}]}`, peers.origin)
}

// studio holds what clients of the tenant "hooli" obtained while they stored Runs of format 4 and the rows of schema 5.
type studio struct {
	Token, Schedule string
	// Wrote has an attachment, a file of its own and a rating. Labelled wrote to memory with the label "private".
	Wrote, Labelled string
	// Waiting has loaded a skill and waits for an approval. Draft tries a Spec that is not published.
	Waiting, Draft string
	// Scheduled was started by the schedule, and Continued precedes a deleted Run.
	Scheduled, Continued, Deleted string
}

// runSchedule starts a Run of the schedule, always with the same idempotency key.
func (p *process) runSchedule(id string) string {
	_, run, err := p.exchange("POST", "/v1/schedules/"+id+"/run", "{}", "Idempotency-Key", "manual")
	check(p.t, err)
	var started struct {
		RunID string `json:"run_id"`
	}
	check(p.t, json.Unmarshal([]byte(run), &started))
	return started.RunID
}

// storeStudio has a process store the tenant "hooli" with its Runs, files, memory, skills, schedule and feedback.
func storeStudio(p *process, binary string, peers *peers) (kept studio) {
	platform := p.as(strings.TrimSpace(execute(p.t, p.directory, binary, "admin", "tokens", "create", "platform/studio", "--role", "admin,operator,approver")))
	platform.awaitAccess("caller")
	for _, put := range [][2]string{
		{"tenants/hooli", teamPolicy}, {"tenants/hooli/secrets/shop-key", fmt.Sprintf(`{"value": %q}`, apiKey)}, {"specs/stored?tenant=hooli", studioSpec(peers)},
	} {
		_, err := platform.request("PUT", put[0], put[1])
		check(p.t, err)
	}
	kept.Token = platform.post("tenants/hooli/tokens", `{"principal": "gus", "roles": ["admin", "approver"]}`).Get("token").Str
	user := p.as(kept.Token)

	kept.Wrote = user.completes(user.startStored(`write_file {"path": "/files/report.csv", "content": "total,200"}`, fmt.Sprintf(`, "time_zone": "Asia/Tokyo",
		"attachments": [{"name": "sales.csv", "media_type": "text/csv", "data": %q}]`, base64.StdEncoding.EncodeToString([]byte("may,200")))), "Wrote")
	user.post("runs/"+kept.Wrote+"/feedback", `{"score": -1, "comment": "June is missing."}`)
	loaded := user.completes(user.startStored(`load_skill {"name": "reports"}`, ""), "Start with the totals.")
	kept.Waiting = user.followUp(loaded, "refund")
	user.await(kept.Waiting, "suspended")
	kept.Draft = user.completes(user.post("specs/stored/drafts", `{"definition": {"name": "stored", "model": "m", "files": true},
		"input": "write_file {\"path\": \"/files/draft.txt\", \"content\": \"A draft.\"}"}`).Get("run_id").Str, "Wrote")
	kept.Schedule = user.post("schedules", `{"spec": "stored", "input": "lookup", "at": "2100-01-01T08:00:00Z", "time_zone": "Asia/Shanghai"}`).Get("id").Str
	kept.Scheduled = user.completes(user.runSchedule(kept.Schedule), "lookup done")

	kept.Continued = user.completes(user.startStored("lookup", ""), "lookup done")
	kept.Deleted = user.completes(user.post("conversations/"+kept.Continued+"/messages", `{"input": "lookup"}`).Get("run_id").Str, "lookup done")
	_, err := user.request("DELETE", "runs/"+kept.Deleted, "")
	check(p.t, err)
	private := user.completes(user.startStored("lookup", ""), "lookup done")
	kept.Labelled = user.completes(user.followUp(private, `write_file {"path": "/memory/MEMORY.md", "content": "Likes tea."}`), "Wrote")
	user.completes(user.startStored("large", ""), "It may leak.")
	return kept
}

// useStudio has a process read and continue everything that storeStudio stored.
func useStudio(p *process, kept studio) {
	user := p.as(kept.Token)
	user.has("runs/"+kept.Wrote, "files.#.path", "/files/report.csv")
	user.has("runs/"+kept.Wrote+"/turns/1/request", "@this", "Asia/Tokyo")
	user.has("runs/"+kept.Wrote+"/feedback", "@this", "June is missing.")
	user.has("runs?feedback=-1&tool=write_file", "runs.#.run_id", kept.Wrote)
	read := user.completes(user.followUp(kept.Wrote, `read_file {"path": "/files/report.csv"}`), "total,200")
	user.completes(user.followUp(read, `read_file {"path": "/files/sales.csv"}`), "may,200")

	user.post("runs/"+kept.Waiting+"/approve", "{}")
	user.completes(kept.Waiting, "refund done")
	user.completes(user.followUp(kept.Waiting, `read_file {"path": "/skills/reports/terms.txt"}`), "Net 30.")
	user.has("runs/"+user.completes(user.followUp(kept.Draft, `read_file {"path": "/files/draft.txt"}`), "A draft."), "draft", "true")

	user.has("schedules/"+kept.Schedule, "time_zone", "Asia/Shanghai")
	if got := user.runSchedule(kept.Schedule); got != kept.Scheduled {
		p.t.Errorf("a repeated request started %s, want %s", got, kept.Scheduled)
	}
	if next := user.post("conversations/"+kept.Continued+"/messages", `{"input": "lookup"}`).Get("run_id").Str; next == kept.Deleted {
		p.t.Errorf("the ID of the deleted Run %s was used again", next)
	}
	// A new conversation is shown the memory, and gets its label.
	user.has("runs/"+user.completes(user.startStored("large", ""), "It may leak.")+"/turns/1/request", "@this", "Likes tea.")
}

// generateStudio has the release write the fixtures of format 4: the data of storeStudio and an evaluation case.
func generateStudio(old *process, db *database, r release, peers *peers) {
	t, binary := old.t, r.binary(old.t)
	kept := storeStudio(old, binary, peers)
	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "studio.json"), string(encoded)+"\n")
	writeFile(t, r.fixture("studio-case.yaml"), execute(t, old.directory, binary, "eval", "add", kept.Wrote))
}

// checkStudio uses everything that generateStudio wrote.
func checkStudio(current *process, db *database, r release, peers *peers) {
	t := current.t
	var kept studio
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "studio.json"))), &kept))
	useStudio(current, kept)
	writeFile(t, filepath.Join(current.directory, "studio.yaml"), studioSpec(peers))
	writeFile(t, filepath.Join(current.directory, "studio-case.yaml"), readFile(t, r.fixture("studio-case.yaml")))
	execute(t, current.directory, testenv.RuntimeBinary(t), "eval", "studio.yaml", "studio-case.yaml")
}

// While releases are mixed, a request may reach either. This build must therefore write each released feature in the
// previous release's format.
func TestRollingUpgrade_ReleaseReadsAndDecidesRunsOfItsFormat(t *testing.T) {
	t.Parallel()
	released, binary := lastRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		db.tokenKey = lastRelease.tokenKey()
		old := serve(t, released, db, peers, lastRelease.settings()...)
		current := serve(t, binary, db, peers, lastRelease.settings()...)

		team := storeTeam(current, binary, peers)
		old.as(team.Token).awaitAccess("specs/stored")
		useTeam(old, team)

		studio := storeStudio(current, binary, peers)
		old.as(studio.Token).awaitAccess("specs/stored")
		useStudio(old, studio)

		desk := storeDesk(current, binary, peers)
		old.as(desk.Token).awaitAccess("specs/stored")
		useDesk(old, db, lastRelease, desk, peers)

		counter := storeCounter(current, binary, peers)
		old.as(counter.Token).awaitAccess("specs/notes")
		useCounter(old, counter, peers)
	})
}
