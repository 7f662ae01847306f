package tenants_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
)

type object = map[string]any

func encode(value any) string {
	encoded, _ := json.Marshal(value)
	return string(encoded)
}

func newDraftPlatform(t *testing.T, store string) *platform {
	p := newPlatform(t, store)
	p.model = psych.UseModel(harness.ScriptFollower{})
	return p
}

func draftBody(definition any, input string, more object) string {
	body := object{"definition": definition, "input": input, "wait": true}
	maps.Copy(body, more)
	return encode(body)
}

func wantText(t *testing.T, got response, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got.Get("text").Str+got.Get("error.message").Str, part) {
			t.Errorf("got %s, want %q", got.text, part)
		}
	}
}

func TestDraft_HasTheChecksOfPublication(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	n.want(201, "root", "PUT /v1/specs/shared", `{"name":"shared","model":"m"}`)
	n.want(201, "root", "PUT /v1/tenants/acme", `{"specs":["desk","shared","support"]}`)
	for name, definition := range map[string]string{
		"support": `{"name":"support","model":"m"}`,
		"shared":  `{"name":"shared","model":"m"}`,
		"other":   `{"name":"other","model":"m"}`,
		"desk#1":  `{"name":"renamed","model":"m"}`,
		"desk#2":  `{"name":"desk","model":"m","tools":["shell"]}`,
		"desk#3":  `{"name":"desk","model":{"model":"m","endpoint":"unknown"}}`,
		"desk#4":  n.spec("desk", "shared"),
		"desk#5":  `{"name":"desk","model":"m","agents":[{"name":"helper","description":"Helps.","spec":` + n.spec("helper", "shared") + `}]}`,
		"desk#6":  `{"name":"desk","model":"m","skills":[{"name":"a","description":"A.","digest":"` + strings.Repeat("a", 64) + `"}]}`,
		"desk#7":  `{"name":"desk","model":"m","instructions":"` + strings.Repeat("x", 1<<20) + `"}`,
		"desk#8":  `{"name":"desk","engine":"m"}`,
	} {
		name, _, _ = strings.Cut(name, "#")
		published := n.send("admin", "PUT /v1/specs/"+name, definition)
		tried := n.send("admin", "POST /v1/specs/"+name+"/drafts", draftBody(json.RawMessage(definition), "hello", nil))
		if tried.status < 400 || tried.status != published.status || tried.text != published.text {
			t.Errorf("%.100s: the draft got %d %s, the publication %d %s", definition, tried.status, tried.text, published.status, published.text)
		}
	}
	wantText(t, n.want(400, "admin", "POST /v1/specs/desk/drafts", `{"input":"hello"}`), "definition is missing")
	n.want(400, "admin", "POST /v1/specs/desk/drafts?tennant=acme", draftBody("{name: desk, model: m}", "hello", nil))
	if runs, audit := n.want(200, "root", "GET /v1/runs", ""), n.want(200, "root", "GET /v1/audit", ""); runs.Get("runs.#").Int() > 0 || strings.Contains(audit.text, "draft") {
		t.Errorf("rejected drafts left %s and %s", runs.text, audit.text)
	}
}

func TestDraft_RunsAsItsAuthorAndIsAudited(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	n.want(201, "admin", "PUT /v1/tenants/acme/secrets/own", `{"value":"own-value"}`)
	run := n.want(200, "admin", "POST /v1/specs/desk/drafts", draftBody(n.spec("desk", "own"), harness.Steps("crm__whoami {}"), nil))
	id := run.Get("run_id").Str
	if token := harness.FromHex(run.Get("text").Str); !strings.Contains(token, "own-value") || run.Get("scope.principal").Str != "admin" {
		t.Errorf("the server got %q in %s", token, run.text)
	}
	if !n.want(200, "admin", "GET /v1/runs/"+id+"/records", "").Get("records.0.draft").Bool() {
		t.Error("the Run is not marked")
	}
	audit := n.want(200, "admin", "GET /v1/audit", "").Get("records")
	if want := fmt.Sprintf("version %s, run %s", run.Get("version").Str, id); audit.Get("0.action").Str != "spec.draft" || audit.Get("0.detail").Str != want ||
		audit.Get("1.action").Str != "spec.draft_secrets" {
		t.Errorf("the audit log is %s", audit)
	}
	if versions := n.want(200, "admin", "GET /v1/stats?group_by=version&spec=desk", ""); versions.Get("groups.#").Int() > 0 || !run.Get("draft").Bool() {
		t.Errorf("the Run is %s, and the statistics are %s", run.text, versions.text)
	}
	n.want(404, "admin", "GET /v1/specs/desk", "")
	n.want(404, "admin", "POST /v1/runs", `{"spec":"desk","input":"hello"}`)
	n.want(404, "admin", "POST /v1/specs/desk/servers/crm/probe", "{}")
	n.want(404, "root", "POST /v1/specs/desk/servers/crm/probe?run="+id, "{}")
	if probe := n.want(200, "admin", "POST /v1/specs/desk/servers/crm/probe?run="+id, "{}"); probe.Get("tool_count").Int() != 1 {
		t.Errorf("the probe of the draft's server is %s", probe.text)
	}
}

func TestDraft_OfAnotherTenantCannotTakeTheOperatorsSecret(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	n.want(201, "root", "PUT /v1/tenants/ops/secrets/crm", `{"value":"ops-value"}`)
	const route = "POST /v1/specs/desk/drafts?tenant=acme"
	direct, call := n.spec("desk", "crm"), harness.Steps("crm__whoami {}")
	nested := `{"name":"desk","model":"m","agents":[{"name":"helper","description":"Helps.","spec":` + n.spec("helper", "crm") + `}]}`
	for _, definition := range []string{direct, nested} {
		wantText(t, n.want(403, "root", route, draftBody(definition, call, nil)), "would send your secret")
	}
	n.want(201, "root", "PUT /v1/tenants/ops", `{"credentials":{"crm":["https://crm.example/mcp"]}}`)
	n.send("root", route, draftBody(direct, call, nil))
	if sent := n.server.Requests(""); len(sent) > 0 {
		t.Errorf("a URL that is not listed for the secret got %d requests", len(sent))
	}
	n.want(200, "root", "PUT /v1/tenants/ops", encode(object{"credentials": object{"crm": []string{n.server.URL()}}}), anyETag...)
	run := n.want(200, "root", route, draftBody(direct, call, nil))
	if !strings.Contains(harness.FromHex(run.Get("text").Str), "ops-value") || len(n.server.Requests("")) == 0 {
		t.Errorf("the listed URL did not get the secret: %s", run.text)
	}
}

func TestDraft_IsContinuedOnlyByItsAuthor(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	n.want(201, "admin", "PUT /v1/specs/desk", `{"name":"desk","model":"m"}`)
	const definition, message = "{name: desk, model: m, ask_user: true}", `{"input":"again","wait":true}`
	first := n.want(200, "admin", "POST /v1/specs/desk/drafts", draftBody(definition, "hello", nil))
	id := first.Get("run_id").Str
	for _, route := range []string{"POST /v1/runs/" + id + "/follow-up", "POST /v1/conversations/" + id + "/messages"} {
		if next := n.want(200, "admin", route, message); next.Get("version").Str != first.Get("version").Str {
			t.Errorf("%s did not continue the draft: %s", route, next.text)
		}
	}
	waiting := n.want(200, "admin", "POST /v1/specs/desk/drafts", draftBody(definition, harness.Steps(`ask_user {"question":"Which?"}`), object{"conversation": id})).Get("run_id").Str

	// The same user without the admin role could otherwise steer the draft, or read its history with the published Version.
	demoted := n.want(201, "admin", "POST /v1/tenants/acme/tokens", `{"principal":"admin"}`).Get("token").Str
	n.want(403, demoted, "POST /v1/runs/"+id+"/follow-up", message)
	for _, mode := range []string{"queue", "steer", "interrupt"} {
		n.want(403, demoted, "POST /v1/conversations/"+id+"/messages", encode(object{"input": "again", "mode": mode}))
	}
	n.send("admin", "POST /v1/runs/"+waiting+"/cancel", "{}")
	harness.Eventually(t, "the Run is aborted", func() bool { return n.want(200, "admin", "GET /v1/runs/"+waiting, "").Get("status").Str == "aborted" })
	for _, other := range []string{demoted, "operator", "root"} {
		wantText(t, n.want(403, other, "POST /v1/runs/"+waiting+"/retry", "{}"), "tries a draft")
	}
	n.want(403, "root", "POST /v1/specs/desk/drafts", draftBody(definition, "hello", object{"conversation": id}))
	if retried := n.want(200, "admin", "POST /v1/runs/"+waiting+"/retry", `{"wait":true}`); retried.Get("version").Str != first.Get("version").Str {
		t.Errorf("the retry is %s", retried.text)
	}
	if audited := n.want(200, "admin", "GET /v1/audit", "").Get(`records.#(action=="spec.draft")#`).Array(); len(audited) != 5 {
		t.Errorf("5 Runs have the audit records %s", audited)
	}

	published := n.want(200, "admin", "POST /v1/runs", `{"spec":"desk","input":"hello","wait":true}`).Get("run_id").Str
	wantText(t, n.want(400, "admin", "POST /v1/specs/desk/drafts", draftBody(definition, "hello", object{"conversation": published})), "not a draft")

	// A continued draft is checked again.
	n.want(201, "root", "PUT /v1/specs/desk?tenant=*", `{"name":"desk","model":"m"}`)
	n.want(409, "admin", "POST /v1/runs/"+id+"/follow-up", message)
}

func TestDraft_KeepsTemporaryMemoryOnSQLite(t *testing.T) {
	t.Parallel()
	testTemporaryMemory(t, "sqlite:psych.db")
}

func TestDraft_KeepsTemporaryMemoryOnPostgreSQL(t *testing.T) {
	t.Parallel()
	testTemporaryMemory(t, postgrestest.Start(t).Database())
}

// The first node exits while a sub-agent waits for approval, so the second has only the journal.
func testTemporaryMemory(t *testing.T, store string) {
	p := newDraftPlatform(t, store)
	n := p.start()
	n.want(201, "root", "PUT /v1/tenants/acme", `{"rules":[{"name":"review","tools":["crm__whoami"],"then":"ask"}]}`)
	n.want(200, "admin", "PUT /v1/memory/desk/MEMORY.md", "stored")
	definition := fmt.Sprintf(`{name: desk, model: m, memory: {}, agents: [
		{name: sharing, description: Shares., spec: {model: m, memory: {name: desk}, mcp_servers: [{name: crm, url: %q}]}},
		{name: separate, description: Has its own., spec: {model: m, memory: {name: other}}}]}`, p.server.URL())
	definition = strings.ReplaceAll(definition, "\t", " ")
	delegate := func(agent string, calls ...string) string {
		return agent + " " + encode(object{"task": harness.Steps(calls...)})
	}
	const index, note = "/memory/MEMORY.md", "/memory/note.md"
	first := n.want(200, "admin", "POST /v1/specs/desk/drafts", draftBody(definition, harness.Steps(
		harness.OnPath("read_file", index), harness.WriteFile(index, "likes tea"), harness.WriteFile(note, "obsolete"),
		delegate("separate", harness.WriteFile(index, "own notes")),
		delegate("sharing", harness.EditFile(index, "tea", "green tea"), "crm__whoami {}", harness.EditFile(index, "green", "strong green")),
		harness.OnPath("delete_file", note), harness.OnPath("read_file", index),
	), nil))
	id := first.Get("run_id").Str
	if first.Get("reason").Str != "approval" {
		t.Fatalf("the draft does not wait for approval: %s", first.text)
	}
	n.runtime.Shutdown()

	n = p.start()
	if decided := n.send("approver", "POST /v1/runs/"+id+"/approve", "{}"); decided.status >= 300 {
		t.Fatal(decided.text)
	}
	harness.Eventually(t, "the Run completes", func() bool {
		first = n.want(200, "admin", "GET /v1/runs/"+id, "")
		return first.Get("status").Str == "completed"
	})
	wantText(t, first, index+" does not exist", "likes strong green tea")
	if !n.want(200, "admin", "GET /v1/runs/"+id+"-2/records", "").Get("records.0.draft").Bool() {
		t.Error("the sub-agent's Run is not marked")
	}

	edited := strings.Replace(definition, "model: m,", "model: m, instructions: Edited.,", 1)
	second := n.want(200, "admin", "POST /v1/specs/desk/drafts", draftBody(edited, harness.Steps(
		harness.OnPath("list_files", "/memory/"), delegate("separate", harness.OnPath("read_file", index)),
	), object{"conversation": id}))
	wantText(t, second, "MEMORY.md", "own notes")
	shown := n.want(200, "admin", "GET /v1/runs/"+second.Get("run_id").Str+"/records", "").Get(`records.#(type=="turn_started").memory.text`).Str
	if strings.Contains(second.Get("text").Str, "note.md") || !strings.Contains(shown, "likes strong green tea") {
		t.Errorf("the next message was shown %q, and got %s", shown, second.text)
	}

	// Neither another conversation, nor this one after the Run that wrote the file is deleted, has the file.
	n.want(200, "admin", "DELETE /v1/runs/"+id, "")
	for _, more := range []object{nil, {"conversation": second.Get("run_id").Str}} {
		wantText(t, n.want(200, "admin", "POST /v1/specs/desk/drafts", draftBody(definition, harness.Steps(harness.OnPath("read_file", index)), more)), index+" does not exist")
	}
	if stored, all := n.want(200, "admin", "GET /v1/memory/desk/MEMORY.md", ""), n.want(200, "admin", "GET /v1/memory", ""); !strings.Contains(stored.text, "stored") ||
		all.Get("files.#").Int() != 1 {
		t.Errorf("the stored memory has %s in %s", stored.text, all.text)
	}
}

func TestDraft_LoadsTheSkillsOfItsOwner(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	withFiles := func(name string) string {
		return fmt.Sprintf(`{"name":%q,"model":"m","skills":[{"files":{"SKILL.md":"---\nname: refunds\ndescription: Refunds.\n---\nSteps of %[1]s"}}]}`, name)
	}
	load := harness.Steps(`load_skill {"name":"refunds"}`)
	wantText(t, n.want(200, "admin", "POST /v1/specs/fresh/drafts", draftBody(json.RawMessage(withFiles("fresh")), load, nil)), "Steps of fresh")
	// The console edits the stored definition, which names each skill by its digest.
	for _, c := range []struct{ author, owner, name string }{{"admin", "acme", "own"}, {"root", "*", "shared"}, {"root", "acme", "foreign"}} {
		stored := n.want(201, c.author, "PUT /v1/specs/"+c.name+"?tenant="+c.owner, withFiles(c.name)).Get("definition").Raw
		edited := `{"instructions":"Edited.",` + stored[1:]
		if strings.Contains(stored, `"instructions":""`) {
			edited = strings.Replace(stored, `"instructions":""`, `"instructions":"Edited."`, 1)
		}
		run := n.want(200, c.author, "POST /v1/specs/"+c.name+"/drafts?tenant="+c.owner, draftBody(edited, load, nil))
		wantText(t, run, "Steps of "+c.name)
		n.want(200, c.author, "POST /v1/runs/"+run.Get("run_id").Str+"/follow-up", `{"input":"again","wait":true}`)
		copied := strings.Replace(edited, `"name":"`+c.name+`"`, `"name":"copy"`, 1)
		wantText(t, n.want(400, "outsider", "POST /v1/specs/copy/drafts", draftBody(copied, load, nil)), "has not stored that skill")
	}
}

func TestSpecReach_FollowsPolicies(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.want(201, "root", "PUT /v1/tenants/acme", `{"specs":["desk"]}`)
	n.want(201, "outsider", "PUT /v1/specs/desk", `{"name":"desk","model":"m"}`)
	reaches := func(token, route, want string) {
		t.Helper()
		if got := strings.TrimSpace(n.want(200, token, "GET /v1/specs/"+route, "").text); got != want {
			t.Errorf("%s: got %s, want %s", route, got, want)
		}
	}
	reaches("root", "desk/reach", `{"tenants":["acme"],"count":1,"unlisted":true,"replaces":["globex"]}`)
	reaches("admin", "desk/reach", `{"tenants":["acme"],"count":1,"unlisted":false,"replaces":[]}`)
	reaches("admin", "other/reach", `{"tenants":[],"count":0,"unlisted":false,"replaces":[]}`)
	n.want(201, "root", "PUT /v1/tenants/*", `{"specs":["support"]}`)
	reaches("root", "desk/reach", `{"tenants":["acme"],"count":1,"unlisted":false,"replaces":[]}`)
}
