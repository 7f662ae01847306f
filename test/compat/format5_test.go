package compat_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// deskSpec returns a Spec with each feature of format 5. The keys of its tools' schemas are not in alphabetical order.
func deskSpec(peers *peers) string {
	return fmt.Sprintf(`{"name": "stored", "model": "m", "files": true, "ask_user": true,
		"mcp_servers": [{"name": "tickets", "url": "%s/tickets", "legacy_protocol": true}]}`, peers.origin)
}

// deskTrust is the setting that trusts the results of the tool "owner".
const deskTrust = "trusted_tools: [tickets__owner]"

// deskPolicy denies the tool "assign" unless its argument is trusted, and has a webhook that includes metadata.
func deskPolicy(peers *peers) string {
	return fmt.Sprintf(`{
		"rules": [{"name": "known", "tools": ["tickets__assign"], "when": "!trusted(args.to)", "then": "deny", "reason": "It is not trusted."}],
		"webhooks": {"crm": {"url": "%s/hook", "credential": "hook", "events": ["run.aborted"], "metadata": true}}}`, peers.origin)
}

// gradedSchema is an output schema whose keys and enum are not in alphabetical order.
const gradedSchema = `{"type": "object", "properties": {"reasoning": {"type": "string"}, "answer": {"enum": ["low", "medium", "high"]}}}`

// desk holds what clients of the tenant "umbrella" obtained while they stored Runs and notes of format 5.
type desk struct {
	// Token belongs to a user, and Operator to the author of Draft.
	Token, Operator string
	// Repeated has a note about three identical calls, and a title.
	Repeated string
	// Shortened had an attachment that the model rejected, and Encoded has one in Windows-1250.
	Shortened, Encoded string
	// Reasoned has both inline reasoning and reasoning items.
	Reasoned string
	// Graded has an output schema. Sent holds the first request that the model received for it.
	Graded string
	Sent   json.RawMessage
	// Typed has the user's answer to a question. Relayed was started over MCP, and has shown its client a second question.
	Typed, Relayed string
	// Approved was approved and rated with idempotency keys. Rating is the response to the latter.
	Approved, Rating string
	// Draft is an operator's draft with a skill, which waits for an answer.
	Draft string
	// Cancelled is a draft whose webhook is not delivered yet.
	Cancelled string
	// Session is a gateway session that has called a trusted tool.
	Session string
	// Client is the ID of an OAuth client that was registered for a scope.
	Client string
}

const question = `ask_user {"question": "Who?"}`

func attachment(name, mediaType, data string) string {
	encoded := base64.StdEncoding.EncodeToString([]byte(data))
	return fmt.Sprintf(`, "attachments": [{"name": %q, "media_type": %q, "data": %q}]`, name, mediaType, encoded)
}

// callAgent calls the stored Spec as an MCP tool, and returns the response.
func (p *process) callAgent(arguments string) string {
	p.t.Helper()
	body := fmt.Sprintf(`{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "stored", "arguments": %s,
		"_meta": {"io.modelcontextprotocol/protocolVersion": "2026-07-28", "io.modelcontextprotocol/clientCapabilities": {}}}}`, arguments)
	_, response, err := p.exchange("POST", "/mcp/stored/agent", body, "Accept", "application/json, text/event-stream",
		"Mcp-Protocol-Version", "2026-07-28", "Mcp-Method", "tools/call", "Mcp-Name", "stored")
	check(p.t, err)
	return response[strings.Index(response, "{"):]
}

// answer answers the question for which a Run waits.
func (p *process) answer(id, text string) {
	p.t.Helper()
	p.await(id, "suspended")
	p.post("runs/"+id+"/answer", fmt.Sprintf(`{"answer": {"question": {"action": "accept", "content": {"answer": %q}}}}`, text))
}

// approveOnce approves a Run, always with the same idempotency key.
func (p *process) approveOnce(id string) {
	p.t.Helper()
	_, _, err := p.exchange("POST", "/v1/runs/"+id+"/approve", "{}", "Idempotency-Key", "approval")
	check(p.t, err)
}

// rateOnce rates a Run with a long comment, always with the same idempotency key, and returns the response.
func (p *process) rateOnce(id string) (string, error) {
	p.t.Helper()
	body := fmt.Sprintf(`{"score": 1, "comment": %q}`, strings.Repeat("Well done. ", 180))
	_, response, err := p.exchange("POST", "/v1/runs/"+id+"/feedback", body, "Idempotency-Key", "rating")
	return response, err
}

// lastRequest returns the body of the latest request to the model.
func (p *peers) lastRequest() gjson.Result {
	requests := p.model.Requests()
	return gjson.ParseBytes(requests[len(requests)-1].Body)
}

// storeDesk has a process store the tenant "umbrella" with its Runs, notes, OAuth client and webhook event.
func storeDesk(p *process, binary string, peers *peers) (kept desk) {
	kept.Operator = strings.TrimSpace(execute(p.t, p.directory, binary, "admin", "tokens", "create", "umbrella/olga", "--role", "admin,operator,approver"))
	operator := p.as(kept.Operator)
	operator.awaitAccess("caller")
	graded := fmt.Sprintf(`{"name": "graded", "model": "m", "output_schema": %s, "mcp_servers": [{"name": "tickets", "url": "%s/tickets"}]}`,
		gradedSchema, peers.origin)
	linked := fmt.Sprintf(`{"name": "linked", "model": "m", "mcp_servers": [{"name": "shop", "url": "%s/mcp",
		"oauth": {"grant": "authorization_code", "allow_dynamic_registration": true, "scopes": ["orders"]}}]}`, peers.origin)
	refunds := fmt.Sprintf(`{"name": "refunds", "model": "m",
		"mcp_servers": [{"name": "shop", "url": "%s/mcp", "credential": "shop-key", "credential_header": "X-Api-Key"}]}`, peers.origin)
	for _, put := range [][2]string{
		{"tenants/umbrella", "{}"},
		{"tenants/umbrella/secrets/hook", `{"value": "whsec_c2lnbmluZyBrZXkgb2YgdGhlIGZpeHR1cmVzIQ=="}`},
		{"tenants/umbrella/secrets/shop-key", fmt.Sprintf(`{"value": %q}`, apiKey)},
		{"specs/stored?tenant=umbrella", deskSpec(peers)},
		{"specs/graded?tenant=umbrella", graded},
		{"specs/linked?tenant=umbrella", linked},
		{"specs/refunds?tenant=umbrella", refunds},
	} {
		_, err := operator.request("PUT", put[0], put[1])
		check(p.t, err)
	}
	_, _, err := operator.exchange("PUT", "/v1/tenants/umbrella", deskPolicy(peers), "If-Match", "*")
	check(p.t, err)
	kept.Token = operator.post("tenants/umbrella/tokens", `{"principal": "ida", "roles": ["admin", "approver"]}`).Get("token").Str
	user := p.as(kept.Token)

	kept.storeModelState(user, peers)
	kept.storeTrust(user)
	kept.storeDrafts(operator, peers)
	kept.Approved = user.post("runs", `{"spec": "refunds", "input": "refund"}`).Get("run_id").Str
	user.await(kept.Approved, "suspended")
	user.approveOnce(kept.Approved)
	user.completes(kept.Approved, "refund done")
	rating, rateErr := user.rateOnce(kept.Approved)
	check(user.t, rateErr)
	kept.Rating = rating
	kept.Client = user.consent("linked")
	return kept
}

func (kept *desk) storeModelState(user *process, peers *peers) {
	kept.Repeated = user.completes(user.startStored("3 times tickets__owner {}", ""), ticketOwner)
	_, err := user.request("PUT", "conversations/"+kept.Repeated+"/title", `{"title": "Who owns it?"}`)
	check(user.t, err)
	padding := strings.Repeat("an ordinary line\n", 2000)
	file := attachment("long.txt", "text/plain", padding+rejectedText+padding)
	kept.Shortened = user.completes(user.post("runs", `{"spec": "refunds", "input": "say Hello."`+file+"}").Get("run_id").Str, "Hello.")
	kept.Encoded = user.completes(user.startStored("say Hello.", attachment("city.txt", "text/plain; charset=windows-1250", "\xa3\xf3d\x9f")), "Hello.")
	kept.Reasoned = user.completes(user.startStored("reason", ""), "It is decided.")
	kept.Graded = user.completes(user.post("runs", `{"spec": "graded", "input": "say {\"answer\": \"low\"}"}`).Get("run_id").Str, "low")
	kept.Sent = json.RawMessage(peers.lastRequest().Raw)
}

func (kept *desk) storeTrust(user *process) {
	kept.Typed = user.startStored(question, "")
	user.answer(kept.Typed, "typed@example.com")
	user.completes(kept.Typed, "typed@example.com")

	started := user.callAgent(fmt.Sprintf(`{"input": %q}`, `2 times ask_user {"question": "Is it relayed@example.com?"}`))
	kept.Relayed = gjson.Get(started, "result._meta.psych/run").Str
	user.callAgent(fmt.Sprintf(`{"run_id": %q, "input": "The first answer."}`, kept.Relayed))

	kept.Session, _ = user.gateway("", "initialize", `{"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}`)
	user.gateway(kept.Session, "tools/call", `{"name": "tickets__owner", "arguments": {}}`)
	user.assignsThroughGateway(kept.Session)
}

// assignsThroughGateway checks that a gateway session trusts the address that one of its earlier calls returned.
func (p *process) assignsThroughGateway(session string) {
	p.t.Helper()
	call := fmt.Sprintf(`{"name": "tickets__assign", "arguments": {"to": %q}}`, ticketOwner)
	if _, response := p.gateway(session, "tools/call", call); !strings.Contains(response, "assign done") {
		p.t.Errorf("the gateway session does not trust its own result: %s", response)
	}
}

func (kept *desk) storeDrafts(operator *process, peers *peers) {
	draft := fmt.Sprintf(`{"definition": {"name": "stored", "model": "m", "ask_user": true,
		"skills": [{"files": {"SKILL.md": "---\nname: triage\ndescription: How to triage.\n---\nOldest first."}}]},
		"input": %q, "metadata": {"ticket": "4712"}}`, question)
	kept.Draft = operator.post("specs/stored/drafts?tenant=umbrella", draft).Get("run_id").Str
	operator.await(kept.Draft, "suspended")
	kept.Cancelled = operator.post("specs/stored/drafts?tenant=umbrella", draft).Get("run_id").Str
	operator.await(kept.Cancelled, "suspended")
	operator.post("runs/"+kept.Cancelled+"/cancel", "{}")
	harness.WaitUntil(operator.t, "the first attempt to deliver the webhook", func() bool { return peers.event.Load() != nil })
}

// useDesk has a process read and continue everything that storeDesk stored with the release r.
func useDesk(p *process, db *database, r release, kept desk, peers *peers) {
	user, operator := p.as(kept.Token), p.as(kept.Operator)
	kept.useModelState(user, peers)
	kept.useTrust(user)

	user.approveOnce(kept.Approved) // without the receipt, a finished Run could not be approved
	rating, err := user.rateOnce(kept.Approved)
	if r == fifthRelease { // its receipts have no outline from which to restore a response
		if gjson.Get(rating, "error.code").Str != "already_executed" {
			p.t.Errorf("a repeated request got %s, want the code already_executed", rating)
		}
	} else if err != nil || rating != kept.Rating {
		p.t.Errorf("a repeated request got %s, want the first response %s", rating, kept.Rating)
	}
	// The users of a tenant share its OAuth client.
	if got := operator.consent("linked"); got != kept.Client {
		p.t.Errorf("the OAuth client is %q, want the stored %q", got, kept.Client)
	}
	operator.has("runs/"+kept.Draft+"/records", "records.0.metadata", "psych.draft_owner")
	operator.answer(kept.Draft, "Nobody.")
	operator.completes(kept.Draft, "Nobody.")
	operator.completes(operator.followUp(kept.Draft, `load_skill {"name": "triage"}`), "Oldest first.")

	event := gjson.Get(peers.nextEvent(db), "data.[run_id,draft,metadata.ticket]").Raw
	if want := fmt.Sprintf(`[%q,true,"4712"]`, kept.Cancelled); event != want {
		p.t.Errorf("the webhook has %s, want %s", event, want)
	}
}

func (kept *desk) useModelState(user *process, peers *peers) {
	t := user.t
	// next continues a conversation, and returns the messages that the model receives.
	next := func(id string) string {
		before := len(peers.model.Requests())
		user.completes(user.followUp(id, "say Again."), "Again.")
		if n := len(peers.model.Requests()) - before; n != 1 {
			t.Errorf("the follow-up of %s took %d requests", id, n)
		}
		return peers.lastRequest().Get("messages").Raw
	}
	user.has("conversations/"+kept.Repeated, "title", "Who owns it?")
	note := user.get("runs/" + kept.Repeated + "/records").Get(`records.#(notes).notes.@values.0`).Str
	if messages := next(kept.Repeated); note == "" || !strings.Contains(gjson.Get(messages, `#(role=="tool")#|2.content`).Str, note) {
		t.Errorf("the note %q is missing from %s", note, messages)
	}
	user.has("runs/"+kept.Shortened+"/records", `records.#(type=="context_compacted")`, "shortened")
	next(kept.Shortened)
	user.completes(user.followUp(kept.Encoded, `read_file {"path": "/files/city.txt"}`), "Łódź")
	reasoned := gjson.Get(next(kept.Reasoned), `#(role=="assistant")`)
	if reasoned.Get("content").Str != reasonedText || reasoned.Get("reasoning_items.0.encrypted_content").Str != "sealed" {
		t.Errorf("the model got back %s", reasoned)
	}
}

func (kept *desk) useTrust(user *process) {
	// The escape keeps each address out of the message, which would otherwise vouch for it.
	user.completes(user.followUp(kept.Typed, `tickets__assign {"to": "typed\u0040example.com"}`), "assign done")
	if got := user.callAgent(fmt.Sprintf(`{"run_id": %q, "input": "The second answer."}`, kept.Relayed)); gjson.Get(got, "result.isError").Bool() {
		user.t.Errorf("the answer to a question that was shown got %s", got)
	}
	user.has("runs/"+kept.Relayed+"/records", "records.0.relayed", "true")
	user.completes(user.followUp(kept.Relayed, `tickets__assign {"to": "relayed\u0040example.com"}`), "It is not trusted.")
	user.assignsThroughGateway(kept.Session)
}

// generateDesk has the release write the fixtures of format 5: the data of storeDesk and two evaluation cases.
func generateDesk(old *process, db *database, r release, peers *peers) {
	t, binary := old.t, r.binary(old.t)
	kept := storeDesk(old, binary, peers)
	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "desk.json"), string(encoded)+"\n")

	// The cases record a changed file, and a message and an answer that came from another agent.
	user := old.as(kept.Token)
	started := user.callAgent(fmt.Sprintf(`{"input": %q}`, question))
	asked := gjson.Get(started, "result._meta.psych/run").Str
	user.callAgent(fmt.Sprintf(`{"run_id": %q, "input": "Another agent."}`, asked))
	writeFile(t, r.fixture("desk-relayed-case.yaml"), execute(t, old.directory, binary, "eval", "add", asked))
	wrote := user.completes(user.followUp(asked, `write_file {"path": "/files/a.txt", "content": "A."}`), "Wrote")
	writeFile(t, r.fixture("desk-files-case.yaml"), execute(t, old.directory, binary, "eval", "add", wrote))
}

// checkDesk uses everything that generateDesk wrote.
func checkDesk(current *process, db *database, r release, peers *peers) {
	t := current.t
	var kept desk
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "desk.json"))), &kept))
	useDesk(current, db, r, kept, peers)

	shown := current.as(kept.Token).get("runs/" + kept.Graded + "/turns/1/request")
	got, want := shown.Get("tools.#.input_schema|@ugly").Raw, gjson.GetBytes(kept.Sent, "tools.#.function.parameters|@ugly").Raw
	if got != want {
		t.Errorf("the request is shown with the schemas %s, but was sent with %s\n%s", got, want, shown)
	}

	// The chat of storeTeam has a named thread.
	var chatted team
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "team.json"))), &chatted))
	current.as(chatted.Token).has("conversations?thread=thread", "conversations.0.thread", "thread")

	writeFile(t, filepath.Join(current.directory, "desk.yaml"), deskSpec(peers))
	for _, name := range []string{"desk-relayed-case.yaml", "desk-files-case.yaml"} {
		writeFile(t, filepath.Join(current.directory, name), readFile(t, r.fixture(name)))
		execute(t, current.directory, testenv.RuntimeBinary(t), "eval", "desk.yaml", name)
	}
}

// The release's PostgreSQL fixture has compressed records, so the other tests of that fixture read them.
func TestFixtures_HaveCompressedRecords(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(lastRelease)
		compressed := 0
		for _, body := range column[[]byte](db, `SELECT body FROM records`) {
			if !json.Valid(body) {
				compressed++
			}
		}
		if isPostgres := db.server != nil; isPostgres != (compressed > 0) {
			t.Errorf("%d records are compressed", compressed)
		}
	})
}
