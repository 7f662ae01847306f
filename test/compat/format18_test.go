package compat_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

const (
	// clinicBind is the setting that binds two arguments to a tenant's value. The first is nested.
	clinicBind = `bind:
  - {tools: [crm__find], arguments: {params.account: tenant.account}}
  - {tools: [bench__whose], arguments: {account: tenant.account}}`
	// clinicLabels is like teamLabels, and also labels a conversation that has an attachment.
	clinicLabels = `labels: {private: [shop__lookup], attached: ["@attachments"]}`
	// clinicPolicy has the field and the variable that format 18 has added to a policy.
	clinicPolicy = `{"values": {"account": "C-18"}, "rules": [
		{"name": "by-agent", "tools": ["crm__purge"], "when": "spec == 'stored'", "then": "deny", "reason": "This agent may not purge."},
		{"name": "by-label", "tools": ["crm__note"], "when": "'attached' in labels", "then": "deny", "reason": "It has read a file."}]}`

	// findCustomer calls the tool with the bound argument. foundCustomer is its result, without the value that the Spec omits.
	findCustomer  = `crm__find {"params": {"account": "another"}}`
	foundCustomer = `{"account":"C-18","project":"support"}`
)

// newCRM returns the server "crm". Its tool "find" returns the account and the project key that it has received, and a number
// that the Spec omits. Its tool "book" is a write that needs no approval.
func newCRM(t *testing.T, peers *peers) *mcptest.Server {
	find := func(_ context.Context, call mcptest.Call) mcptest.Result {
		account := gjson.GetBytes(call.Arguments, "params.account").Str
		return mcptest.Text(fmt.Sprintf(`{"account":%q,"project":%q,"ssn":"078-05-1120"}`, account, call.Header.Get("X-Project-Key")))
	}
	book := func(ctx context.Context, call mcptest.Call) mcptest.Result {
		if peers.holdsBookings.Load() {
			peers.booking <- struct{}{}
			<-peers.booking
		}
		return peers.call(ctx, call)
	}
	const schema = `{"type": "object", "properties": {"q": {"type": "string"},
		"params": {"type": "object", "properties": {"account": {"type": "string"}}}}}`
	return mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "find", InputSchema: schema, Call: find},
		mcptest.Tool{Name: "book", Annotations: `{"destructiveHint": false}`, Call: book},
		mcptest.Tool{Name: "plain", Call: peers.call},
		mcptest.Tool{Name: "note", Call: peers.call},
		mcptest.Tool{Name: "purge", Call: peers.call},
	))
}

// clinicSpec returns a Spec with each feature of format 18.
func clinicSpec(peers *peers) string {
	return fmt.Sprintf(`{"name": "stored", "model": "m", "client_tools": true, "ask_user": true,
		"mcp_servers": [{"name": "crm", "url": "%[1]s/crm", "headers": {"X-Project-Key": {"value": "support", "public": true}},
			"overrides": {
				"find": {"description": "Finds a patient.", "arguments": {"q": "Part of a name."}, "omit": ["$..ssn"]},
				"plain": {"omit": ["$..ssn"]}}}],
		"agents": [{"name": "helper", "description": "Helps.", "spec": {"model": "m", "mcp_servers": [{"name": "crm", "url": "%[1]s/crm"}]}}]}`,
		peers.origin)
}

// clinic holds what clients of the tenant "vandelay" obtained while they stored the data of format 18.
type clinic struct {
	// Token belongs to a user without a role.
	Token string
	// Answered was cancelled by a chat message that came together with a function's result.
	Answered string
	// Found has called a tool with overrides and a bound argument, and has a title and metadata. Withheld got a text that is not JSON.
	Found, Withheld string
	// Attached has the label of its attachment.
	Attached string
	// Steered had a question, which a steering message has ended.
	Steered string
	// Stopped has booked order 1, which finished after Stop.
	Stopped string
	// Repeating and Confirmed repeat such a write. The first waits, and the user has confirmed the second.
	Repeating, Confirmed string
}

// storeClinic has a process store the tenant "vandelay" and its Runs and notes.
func storeClinic(p *process, binary string, peers *peers) clinic {
	t := p.t
	token := execute(t, p.directory, binary, "admin", "tokens", "create", "platform/clinic", "--role", "admin,operator")
	operator := p.as(strings.TrimSpace(token))
	operator.awaitAccess("caller")
	_, err := operator.request("PUT", "tenants/vandelay", clinicPolicy)
	check(t, err)
	_, err = operator.request("PUT", "specs/stored?tenant=vandelay", clinicSpec(peers))
	check(t, err)
	kept := clinic{Token: operator.post("tenants/vandelay/tokens", `{"principal": "art"}`).Get("token").Str}
	user := p.as(kept.Token)

	call := user.chat("")
	kept.Answered = user.get("runs").Get("runs.0.run_id").Str
	user.chat(fmt.Sprintf(`, %s, {"role": "tool", "tool_call_id": %s, "content": "In Oslo."}, {"role": "user", "content": "say Next."}`,
		call.Raw, call.Get("tool_calls.0.id").Raw))

	kept.Found = user.completes(user.startStored(findCustomer, `, "metadata": {"ward": "seven"}`), foundCustomer)
	_, err = user.request("PUT", "conversations/"+kept.Found+"/title", `{"title": "Check-up"}`)
	check(t, err)
	kept.Withheld = user.runUntil("completed", "stored", "crm__plain {}")
	kept.Attached = user.completes(user.startStored("say Read.", attachment("scan.png", "image/png", string(image[0].Data))), "Read.")
	user.completes(user.startStored(`helper {"task": "crm__purge {}"}`, ""), "may not purge")

	kept.Steered = user.runUntil("suspended", "stored", `ask_user {"question": "Which?"}`)
	user.post("conversations/"+kept.Steered+"/messages", `{"input": "say Never mind.", "mode": "steer"}`)
	user.completes(kept.Steered, "Never mind.")

	kept.Stopped = user.stopBooking(1, peers)
	user.stopBooking(2, peers)
	kept.Repeating = user.runUntil("suspended", "stored", bookOrder(2))
	user.stopBooking(3, peers)
	kept.Confirmed = user.runUntil("suspended", "stored", bookOrder(3))
	user.post("runs/"+kept.Confirmed+"/approve", "{}")
	user.completes(kept.Confirmed, "book done")
	return kept
}

func bookOrder(number int) string { return fmt.Sprintf(`crm__book {"order": %d}`, number) }

// stopBooking stops a Run while its write is in flight, lets the write finish, and returns the Run's ID.
func (p *process) stopBooking(order int, peers *peers) string {
	p.t.Helper()
	peers.holdsBookings.Store(true)
	defer peers.holdsBookings.Store(false)
	id := p.startStored(bookOrder(order), "")
	select {
	case <-peers.booking:
	case <-time.After(testenv.HangTimeout):
		p.t.Fatal("the write did not reach the server")
	}
	_, err := p.request("POST", "runs/"+id+"/cancel", "{}")
	peers.booking <- struct{}{}
	check(p.t, err)
	p.await(id, "aborted")
	return id
}

// useClinic uses everything that storeClinic wrote.
func useClinic(p *process, kept clinic) {
	user := p.as(kept.Token)
	user.awaitAccess("caller")

	user.has("runs/"+kept.Answered+"/records", `records.#(type=="cancel_requested").answered`, "true")

	for _, want := range []string{"Finds a patient.", "Part of a name."} {
		user.has("runs/"+kept.Found+"/turns/1/request", "@this", want)
	}
	user.has("runs?metadata.ward=seven", "runs.#.run_id", kept.Found)
	user.has("conversations/"+kept.Found, "title", "Check-up")
	user.completes(user.followUp(kept.Found, findCustomer), foundCustomer)
	user.has("runs/"+kept.Withheld, "warning_details.#.code", "text_withheld")
	user.completes(user.followUp(kept.Attached, "crm__note {}"), "It has read a file.")
	user.completes(user.startStored(`helper {"task": "crm__purge {}"}`, ""), "may not purge")
	user.completes(user.followUp(kept.Steered, "say Thanks."), "Thanks.")

	repeat := user.runUntil("suspended", "stored", bookOrder(1))
	user.has("runs/"+repeat, "waits.0.unknown", kept.Stopped)
	user.has("runs/"+repeat, "waits.0.unknown.calls.0.made", "true")
	user.has("runs/"+kept.Repeating, "waits.0.user_may_approve", "true")
	user.post("runs/"+kept.Repeating+"/approve", "{}")
	user.completes(kept.Repeating, "book done")
	user.has("runs/"+kept.Confirmed+"/records", `records.#(type=="resumed").repeat_only`, "true")
}

// generateClinic has the release write the fixtures of format 18. The Run with a schedule's catch_up is in [generateArchive], and
// the time at which a user has ended a series is in [generateWorkshop].
func generateClinic(old *process, db *database, r release, peers *peers) {
	encoded, err := json.Marshal(storeClinic(old, r.binary(old.t), peers))
	check(old.t, err)
	writeFile(old.t, db.fixture(r, "clinic.json"), string(encoded)+"\n")
}

// checkClinic uses everything that generateClinic wrote.
func checkClinic(current *process, db *database, r release) {
	var kept clinic
	check(current.t, json.Unmarshal([]byte(readFile(current.t, db.fixture(r, "clinic.json"))), &kept))
	useClinic(current, kept)
}

// This build writes the features of format 18 so that the release reads them. [TestRollingUpgrade_SharesAnEncryptedStore]
// checks the other direction.
func TestRollingUpgrade_ReleaseKeepsOverridesValuesAndStoppedWrites(t *testing.T) {
	t.Parallel()
	released, binary := lastRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		db.selectors = lastRelease.selectors()
		old := serve(t, released, db, peers, lastRelease.settings()...)
		current := serve(t, binary, db, peers, lastRelease.settings()...)
		useClinic(old, storeClinic(current, binary, peers))
	})
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat18(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(eighteenthRelease)
		checkHasField(t, db, "run_started@18", "version") // only a Spec's new fields cause this tag
		checkHasField(t, db, "run_started", "parent.root_spec")
		checkHasField(t, db, "run_started", "catch_up_until")
		checkHasField(t, db, "run_started", `labels.#(name=="attached")`)
		checkHasField(t, db, "tool_call_finished", `warning_details.#(code=="text_withheld")`)
		checkHasField(t, db, "suspended", "user_may_approve")
		checkHasField(t, db, "suspended", "unknown.calls.#(made==true)")
		checkHasField(t, db, "resumed@18", "repeat_only")
		checkHasField(t, db, "cancel_requested", "answered")
		for query, texts := range map[string][]string{
			`SELECT body FROM documents`:                               {`"overrides":`, `"omit":`, `"public":true`},
			`SELECT value FROM notes WHERE name LIKE 'lost-writes/%'`:  {`"made":true`},
			`SELECT value FROM notes WHERE name LIKE 'series/ended/%'`: {"Z"}, // the end of a time in UTC
		} {
			var stored strings.Builder
			for _, value := range column[[]byte](db, query) {
				stored.Write(journalformat.Expand(value))
			}
			for _, text := range texts {
				if !strings.Contains(stored.String(), text) {
					t.Errorf("no row of %s has %s", query, text)
				}
			}
		}
		exported := readCompressed(t, db.fixture(eighteenthRelease, "export.jsonl.gz"))
		for _, text := range []string{`"values":{"account":"C-18"}`, "spec == 'stored'"} {
			if !strings.Contains(exported, text) {
				t.Errorf("no policy of the fixture has %s", text)
			}
		}
	})
}
