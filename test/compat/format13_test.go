package compat_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

const (
	officeReport = "Half of the mail is read."
	officeLetter = "Dear Ann"
	sendLetter   = `mail__send {"file": "base64:/files/letter.txt"}`
	// officeProgram makes a held call whose argument depends on the result of an earlier call.
	officeProgram = `
try:
    await mail__busy()
except ToolError as error:
    sent = await mail__send(pause=int(error.retry_after))
sent`
)

// office holds what clients of the tenant "oscorp" obtained while they stored the data of format 13.
type office struct {
	Token string
	// Mailing has a held call with a file, and Program a held call of a program.
	Mailing, Program string
	// Replaced had a write refused because its session was lost.
	Replaced string
	// Reported wrote a report before its budget ran out.
	Reported string
	// Delegating has limits.wrap_up, and a sub-agent with a held call.
	Delegating string
	// Summarized has a summary that kept the user's earlier messages and MEMORY.md.
	Summarized string
	// Woken was continued by a login.
	Woken string
	// Requests holds the release's account of model requests, by their paths.
	Requests map[string]json.RawMessage
}

// newMailServer returns a server with sessions. Its tool "send" returns its arguments, and "busy" is rate-limited.
func newMailServer(t *testing.T) *mcptest.Server {
	echo := func(_ context.Context, call mcptest.Call) mcptest.Result {
		return mcptest.Text("sent " + string(call.Arguments))
	}
	page := func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text(strings.Repeat("mail ", 3000)) }
	server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(
		mcptest.Tool{Name: "send", Call: echo},
		mcptest.Tool{Name: "draft", Call: echo},
		mcptest.Tool{Name: "busy", Call: echo},
		mcptest.Tool{Name: "read", Annotations: `{"readOnlyHint": true}`, Call: page},
	))
	server.On(mcptest.CallOf("busy"), mcptest.TooMany("2"))
	return server
}

// respondAsClerk is the model "clerk". Unlike respond, it writes summaries, reports and essays, and its usage is realistic.
func respondAsClerk(request mcptest.ModelRequest) mcptest.ModelAnswer {
	response := respond(request)
	switch {
	case bytes.Contains(request.Body, []byte("Summarize this part")):
		response = mcptest.Say("<summary>The user has asked for several long texts, and has received each of them.</summary>")
	case gjson.GetBytes(request.Body, "tool_choice").Str == "none":
		response = mcptest.Say(officeReport)
	case strings.HasSuffix(request.Messages[len(request.Messages)-1].Content, "essay"):
		response = mcptest.Say(strings.Repeat("word ", 1600))
	}
	return response.Costs(mcptest.ModelUsage{Prompt: len(request.Body) / 4, Completion: 40})
}

// officeSpecs returns the tenant's Specs by name.
func officeSpecs(peers *peers) map[string]string {
	mail := func(settings string) string {
		return fmt.Sprintf(`"mcp_servers": [{"name": "mail", "url": "%s/mail"%s}]`, peers.origin, settings)
	}
	const clerk = `"model": {"model": "clerk", "context_tokens": 12000}, `
	specs := map[string]string{
		"stored":  `"model": "m", "files": true, ` + mail(`, "send_files": true`),
		"program": `"model": "m", "code_execution": {"approvals": "suspend"}, ` + mail(""),
		"session": `"model": "m", ` + mail(`, "session": "conversation"`),
		"reader":  clerk + `"limits": {"max_tokens": 20000, "wrap_up": true}, ` + mail(""),
		"writer":  clerk + `"memory": true`,
		"lead": `"model": "m", "limits": {"wrap_up": true},
			"agents": [{"name": "helper", "description": "Helps.", "spec": {"model": "m", ` + mail("") + `}}]`,
		"login": fmt.Sprintf(`"model": "m", "mcp_servers": [{"name": "shop", "url": "%s/mcp", "oauth": {"grant": "authorization_code"}}]`, peers.origin),
	}
	for name, members := range specs {
		specs[name] = fmt.Sprintf(`{"name": %q, %s}`, name, members)
	}
	return specs
}

// runUntil starts a Run of a Spec, waits for a status, and returns the Run's ID.
func (p *process) runUntil(status, specName, input string) string {
	p.t.Helper()
	id := p.post("runs", fmt.Sprintf(`{"spec": %q, "input": %q}`, specName, input)).Get("run_id").Str
	p.await(id, status)
	return id
}

// generateOffice has the release write the fixtures of format 13.
func generateOffice(old *process, db *database, r release, peers *peers) {
	t := old.t
	token := execute(t, old.directory, r.binary(t), "admin", "tokens", "create", "platform/office", "--role", "admin,operator,approver")
	operator := old.as(strings.TrimSpace(token))
	operator.awaitAccess("caller")
	_, err := operator.request("PUT", "tenants/oscorp", `{"rules": [{"name": "mail", "tools": ["mail__send"], "then": "ask"}]}`)
	check(t, err)
	for name, definition := range officeSpecs(peers) {
		_, err := operator.request("PUT", "specs/"+name+"?tenant=oscorp", definition)
		check(t, err)
	}
	kept := office{Token: operator.post("tenants/oscorp/tokens", `{"principal": "ann", "roles": ["approver"]}`).Get("token").Str}
	user := old.as(kept.Token)

	mailed := kept.storeLetters(user)
	writeFile(t, r.fixture("office-case.yaml"), execute(t, old.directory, r.binary(t), "eval", "add", mailed))

	opener := user.runUntil("completed", "session", "mail__draft {}")
	peers.mail.DropSessions()
	kept.Replaced = user.completes(user.followUp(opener, "mail__draft {}"), "session")

	kept.Reported = user.runUntil("failed", "reader", "9 times mail__read {}")
	kept.Delegating = user.runUntil("suspended", "lead", "delegate mail__send {}")
	kept.storeSummary(user)

	kept.Woken = user.runUntil("suspended", "login", "lookup")
	user.consent("login")
	user.completes(kept.Woken, "lookup done")

	kept.Program = user.runUntil("suspended", "program", fmt.Sprintf(`run_code {"code": %q}`, officeProgram))

	kept.Requests = map[string]json.RawMessage{}
	for _, id := range []string{mailed, kept.Replaced, kept.Reported, kept.Summarized, kept.Program} {
		turns := user.get("runs/" + id + "/records").Get(`records.#(type=="turn_started")#`).Array()
		path := fmt.Sprintf("runs/%s/turns/%d/request", id, len(turns))
		kept.Requests[path] = json.RawMessage(user.get(path).Raw)
	}
	encoded, err := json.Marshal(kept)
	check(t, err)
	writeCompressed(t, db.fixture(r, "office.json.gz"), string(encoded))
}

// storeLetters stores a held, a denied, an edited and an approved call with a file. It returns the Run of the last.
func (kept *office) storeLetters(user *process) (mailed string) {
	hold := func() string {
		id := user.startStored(sendLetter, attachment("letter.txt", "text/plain", officeLetter))
		user.await(id, "suspended")
		return id
	}
	kept.Mailing = hold()
	for _, decision := range [][2]string{
		{"/deny", "{}"},
		{"/approve", `{"arguments": {"file": "base64:/files/letter.txt", "cc": "bob"}}`},
		{"/approve", "{}"},
	} {
		mailed = hold()
		user.post("runs/"+mailed+decision[0], decision[1])
		user.await(mailed, "completed")
	}
	return mailed
}

func (kept *office) storeSummary(user *process) {
	user.runUntil("completed", "writer", `write_file {"path": "/memory/MEMORY.md", "content": "Likes stamps."}`)
	kept.Summarized = user.runUntil("completed", "writer", "say Use no jargon.")
	for range 8 {
		kept.Summarized = user.completes(user.followUp(kept.Summarized, "essay"), "word")
	}
}

// checkOffice uses everything that generateOffice wrote.
func checkOffice(current *process, db *database, r release, peers *peers) {
	t := current.t
	var kept office
	check(t, json.Unmarshal([]byte(readCompressed(t, db.fixture(r, "office.json.gz"))), &kept))
	user := current.as(kept.Token)

	for path, want := range kept.Requests {
		if got := user.get(path); !includes(got.Value(), gjson.ParseBytes(want).Value()) {
			t.Errorf("GET %s = %s, want %s", path, got.Raw, want)
		}
	}

	user.post("runs/"+kept.Mailing+"/approve", "{}")
	user.completes(kept.Mailing, base64.StdEncoding.EncodeToString([]byte(officeLetter)))
	user.post("runs/"+kept.Delegating+"/approve", "{}")
	user.completes(kept.Delegating, "sent {}")

	user.has("runs/"+kept.Reported, "error.kind", "BudgetExceeded")
	user.has("runs/"+kept.Reported, "text", officeReport)
	user.completes(user.followUp(kept.Replaced, "mail__read {}"), "mail mail")
	user.completes(user.followUp(kept.Woken, "lookup"), "lookup done")

	continued := user.completes(user.followUp(kept.Summarized, "say Thanks."), "Thanks.")
	for _, text := range []string{"several long texts", "Use no jargon.", "Likes stamps."} {
		user.has("runs/"+continued+"/turns/1/request", "@this", text)
	}

	writeFile(t, filepath.Join(current.directory, "office.yaml"), officeSpecs(peers)["stored"])
	writeFile(t, filepath.Join(current.directory, "office-case.yaml"), readFile(t, r.fixture("office-case.yaml")))
	execute(t, current.directory, testenv.RuntimeBinary(t), "eval", "office.yaml", "office-case.yaml")

	t.Run("program", func(t *testing.T) {
		testenv.Gate(t, "needs bwrap")
		if err := bubblewrap.New(bubblewrap.Options{}).Usable(t.Context()); err != nil {
			testenv.Unavailable(t, err.Error())
		}
		user := current.as(kept.Token)
		user.t = t
		user.post("runs/"+kept.Program+"/approve", "{}")
		user.completes(kept.Program, `sent {\"pause\":2}`)
	})
}

// The other tests of the release's fixtures prove nothing about a kind of data that is not in them.
func TestFixtures_HaveTheDataOfFormat13(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(thirteenthRelease)
		for tag, fields := range map[string]string{
			"run_started@13":        "[guard].#(==6)",
			"run_started":           "parent.reserved_ms parent.spare_ms compaction.briefing_from compaction.kept_memory",
			"turn_started":          "wrap_up",
			"context_compacted":     "briefing_from kept_memory wrap_up",
			"tool_call_started@13":  "replay sent_files",
			"tool_call_finished@13": "sent_files",
			"tool_call_finished":    "retry_after_ms new_session",
			"suspended@13":          "sent_files",
			"resumed@13":            "sent_files",
		} {
			for field := range strings.FieldsSeq(fields) {
				checkHasField(t, db, tag, field)
			}
		}
		woken := gjson.Get(readCompressed(t, db.fixture(thirteenthRelease, "office.json.gz")), "Woken").Str
		checkHasField(t, db, "child_changed", fmt.Sprintf("[child].#(==%q)", woken))
	})
}
