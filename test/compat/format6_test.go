package compat_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// signingKey is a token key that is long enough to sign identity tokens.
const signingKey = "q3Zr8Lw0v1XkT7bN5mHc2YfJ9dGs4PaE6uRi"

// counterSpec returns a Spec with each feature of format 6.
func counterSpec(name string, peers *peers) string {
	return fmt.Sprintf(`{"name": %q, "model": "m", "client_tools": true, "show_reasoning": true, "show_tools": true,
		"mcp_servers": [{"name": "tickets", "url": "%s/tickets", "identity": true, "apps": true}]}`, name, peers.origin)
}

// counter holds what clients of the tenant "wayne" obtained while they stored Runs and token records of format 6.
type counter struct {
	// Token belongs to the tenant's admin, and Operator to an operator in the same tenant.
	Token, Operator string
	// Claimed has the result of a function, and Unclaimed waits for one.
	Claimed, Unclaimed string
	// Reasoned has shown its reasoning, and continues a conversation with a long history.
	Reasoned string
	// Regenerated replaces a response that made a write. Its message starts with retrieved passages.
	Regenerated string
	// Demanded belongs to the operator. It waits for the login that a write's result has demanded.
	Demanded string
}

// longWord makes a message that is long enough to be compressed.
var longWord = strings.Repeat("history", 300)

const function = `, "tools": [{"name": "refund", "description": "Refunds.", "input_schema": {"type": "object"}}]`

// runFunction claims the call for which a Run waits, and reports its result.
func (p *process) runFunction(id string) {
	p.t.Helper()
	p.await(id, "suspended")
	call := p.get("runs/" + id).Get("waits.0.call_id").Str
	p.post("runs/"+id+"/claim", fmt.Sprintf(`{"call_id": %q, "claimant": "worker", "lease_seconds": 60}`, call))
	p.post("runs/"+id+"/result", fmt.Sprintf(`{"call_id": %q, "claimant": "worker", "outcome": "ok", "text": "Refunded."}`, call))
	p.completes(id, "Refunded.")
}

// assignInChat sends the same chat message each time, so a second call regenerates the response. It returns the new Run.
func (p *process) assignInChat() string {
	p.t.Helper()
	// The model reads its command from the first line, which counts as a retrieved passage here.
	const body = `{"model": "stored", "messages": [{"role": "user", "content": "tickets__assign {\"to\": \"ann\"}\n</context>\nAssign it."}]}`
	_, _, err := p.exchange("POST", "/v1/chat/completions", body, "Psych-Thread", "chat", "Psych-History", "full", "Psych-Context-End", "</context>")
	check(p.t, err)
	return p.get("runs?limit=1").Get("runs.0.run_id").Str
}

func (p *process) startNotes(tool string) string {
	return p.post("runs", fmt.Sprintf(`{"spec": "notes", "input": %q}`, tool)).Get("run_id").Str
}

// storeCounter has a process store the tenant "wayne" with its Specs, Runs and ended grant.
func storeCounter(p *process, binary string, peers *peers) (kept counter) {
	kept.Operator = strings.TrimSpace(execute(p.t, p.directory, binary, "admin", "tokens", "create", "wayne/otto", "--role", "admin,operator"))
	operator := p.as(kept.Operator)
	operator.awaitAccess("caller")
	put := func(as *process, path, body string) {
		_, err := as.request("PUT", path, body)
		check(p.t, err)
	}
	put(operator, "tenants/wayne", fmt.Sprintf(`{"identity_urls": ["%[1]s/tickets"], "servers": {"tickets": "%[1]s/tickets"}}`, peers.origin))
	kept.Token = operator.post("tenants/wayne/tokens", `{"principal": "walt", "roles": ["admin"]}`).Get("token").Str
	user := p.as(kept.Token)
	put(user, "specs/stored", counterSpec("stored", peers))
	put(operator, "specs/exempt?tenant=wayne", counterSpec("exempt", peers))
	put(operator, "specs/notes?tenant=wayne", fmt.Sprintf(`{"name": "notes", "model": "m", "mcp_servers": [{"name": "shop", "url": "%[1]s/notes",
		"oauth": {"grant": "authorization_code", "preregistered_client_id": "psych", "issuer": "%[1]s"}}]}`, peers.origin))

	kept.Claimed = user.startStored("client__refund {}", function)
	user.runFunction(kept.Claimed)
	kept.Unclaimed = user.startStored("client__refund {}", function)
	user.await(kept.Unclaimed, "suspended")
	long := user.completes(user.startStored("say "+longWord, ""), longWord)
	kept.Reasoned = user.completes(user.followUp(long, "reason"), "It is decided.")
	user.assignInChat()
	kept.Regenerated = user.assignInChat()

	user.consent("notes")
	user.post("grants/"+user.get("grants").Get("grants.0.id").Str+"/disconnect", "{}")
	kept.Demanded = operator.startNotes("link")
	operator.await(kept.Demanded, "suspended")
	return kept
}

// useCounter has a process read and continue everything that storeCounter stored.
func useCounter(p *process, kept counter, peers *peers) {
	user := p.as(kept.Token)
	user.has("runs/"+kept.Claimed+"/records", `records.#(type=="call_claimed")`, "call_id")
	user.completes(user.followUp(kept.Claimed, "tickets__caller {}"), identified)
	user.runFunction(kept.Unclaimed)

	user.has("runs/"+kept.Reasoned+"/records", `records.#(type=="model_call_finished").reasoning`, "Let me see.")
	user.completes(user.followUp(kept.Reasoned, "say Again."), "Again.")
	if sent := peers.lastRequest().Raw; !strings.Contains(sent, longWord) {
		p.t.Errorf("the history is missing from %s", sent)
	}

	user.has("runs/"+kept.Regenerated+"/records", "records.0.branch_writes", "tickets__assign")
	if start := user.get("runs/" + kept.Regenerated + "/records").Get("records.0"); start.Get("typed_from").Int() == 0 {
		p.t.Errorf("the passages are not marked in %s", start)
	}
	user.has("runs/"+user.assignInChat()+"/records", "records.0.branch_writes.#", "2")

	// The server would accept this write without a token, but the user has logged in before.
	write := user.startNotes("caller")
	user.await(write, "suspended")
	user.consent("notes")
	user.completes(write, identified)

	operator := p.as(kept.Operator)
	operator.has("runs/"+kept.Demanded+"/records", `records.#(type=="tool_call_finished")`, `"login"`)
	operator.consent("notes")
	operator.completes(kept.Demanded, "has now logged in")
}

// generateCounter has the release write the fixtures of format 6: the data of storeCounter and an evaluation case.
func generateCounter(old *process, db *database, r release, peers *peers) {
	t := old.t
	binary := r.binary(t)
	kept := storeCounter(old, binary, peers)
	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "counter.json"), string(encoded)+"\n")
	writeFile(t, r.fixture("counter-case.yaml"), execute(t, old.directory, binary, "eval", "add", kept.Regenerated))
}

// checkCounter uses everything that generateCounter wrote.
func checkCounter(current *process, db *database, r release, peers *peers) {
	t := current.t
	var kept counter
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "counter.json"))), &kept))
	useCounter(current, kept, peers)

	writeFile(t, filepath.Join(current.directory, "counter.yaml"), counterSpec("stored", peers))
	writeFile(t, filepath.Join(current.directory, "counter-case.yaml"), readFile(t, r.fixture("counter-case.yaml")))
	execute(t, current.directory, testenv.RuntimeBinary(t), "eval", "counter.yaml", "counter-case.yaml")

	// The release did not record the roles of those who published the two Specs.
	_, _, err := current.as(kept.Operator).exchange("PUT", "/v1/tenants/wayne", "{}", "If-Match", "*")
	check(t, err)
	user := current.as(kept.Token)
	denied := user.startStored("tickets__caller {}", "")
	user.await(denied, "failed")
	user.has("runs/"+denied, "error.message", "identity_urls")
	user.completes(user.post("runs", `{"spec": "exempt", "input": "tickets__caller {}"}`).Get("run_id").Str, identified)
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat6(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(sixthRelease)
		if tags := column[string](db, `SELECT DISTINCT type FROM records`); !slices.Contains(tags, "call_claimed@6") {
			t.Errorf("the records have the types %v", tags)
		}
		isCompressed := func(body []byte) bool {
			expanded := journalformat.Expand(body)
			return !json.Valid(body) && strings.Contains(string(expanded), longWord) && gjson.ValidBytes(expanded)
		}
		compressed := slices.ContainsFunc(column[[]byte](db, `SELECT body FROM documents`), isCompressed)
		if isPostgres := db.server != nil; compressed != isPostgres {
			t.Errorf("a history is compressed: %t", compressed)
		}
		// A receipt has only an outline of its response. 0.5.0 stored the whole response in a second note.
		count := func(prefix string) int {
			return column[int](db, `SELECT count(*) FROM notes WHERE name LIKE '`+prefix+`/%'`)[0]
		}
		if receipts, responses := count("requests"), count("responses"); receipts == 0 || responses > 0 {
			t.Errorf("the fixture has %d receipts and %d whole responses", receipts, responses)
		}
	})
}
