package tenants_test

import (
	"bytes"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/mcptest"
)

const (
	askingDraft = "{name: desk, model: m, ask_user: true}"
	draftAnswer = `{"wait":true,"answer":{"question":{"action":"accept","content":{"answer":"red"}}}}`
)

var draftQuestion = harness.Steps(`ask_user {"question":"Which?"}`)

func TestDraft_UsesOnlyGrantsThatTheOperatorConfirms(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	_, shop := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	servers := fmt.Sprintf(`"mcp_servers":[{"name":"shop","url":%q,"oauth":{"grant":"authorization_code"}}]`, shop.URL())
	direct := `{"name":"desk","model":"m",` + servers + `}`
	nested := `{"name":"desk","model":"m","agents":[{"name":"helper","description":"Helps.","spec":{"model":"m",` + servers + `}}]}`
	for _, tenant := range []string{"acme", "ops"} {
		for _, definition := range []string{direct, nested} {
			for _, grants := range []object{nil, {"grants": []string{"https://other.example/mcp"}}} {
				wantText(t, n.want(403, "root", "POST /v1/specs/desk/drafts?tenant="+tenant, draftBody(definition, "Hello", grants)), `"grants": ["`+shop.URL()+`"]`)
			}
		}
	}
	if sent := shop.Requests(""); len(sent) > 0 {
		t.Errorf("the server got %d requests before the confirmation", len(sent))
	}
	const route = "POST /v1/specs/desk/drafts?tenant=acme"
	id := n.want(200, "root", route, draftBody(nested, "Hello", object{"grants": []string{shop.URL()}})).Get("run_id").Str
	n.want(200, "root", "POST /v1/runs/"+id+"/follow-up", `{"input":"again","wait":true}`)
	n.want(403, "root", route, draftBody(direct, "Hello", object{"conversation": id}))

	// No admin with fewer rights has written these.
	n.want(200, "root", "POST /v1/specs/desk/drafts", draftBody(nested, "Hello", nil))
	n.want(200, "admin", "POST /v1/specs/desk/drafts", draftBody(nested, "Hello", nil))
}

func TestDraft_RejectsFormerOperator(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	former := n.want(201, "root", "POST /v1/tenants/ops/tokens", `{"principal":"root","roles":["admin"]}`).Get("token").Str
	const harmless = "{name: desk, model: m}"
	// Only an operator may use the secret "shared", which no admin has stored.
	powerful := `{"ask_user":true,"agents":[{"name":"helper","description":"Helps.","spec":` + n.spec("helper", "shared") + `}],"name":"desk","model":"m"}`
	for _, tenant := range []string{"*", "acme", "ops"} {
		route, definition := "POST /v1/specs/desk/drafts?tenant="+tenant, powerful
		if tenant == "acme" {
			definition = askingDraft
		}
		id := n.want(200, "root", route, draftBody(definition, draftQuestion, nil)).Get("run_id").Str
		n.want(202, "root", route, draftBody(harmless, "queued", object{"conversation": id, "wait": false}))
		for _, mode := range []string{"steer", "queue", "interrupt"} {
			n.want(403, former, "POST /v1/specs/desk/drafts", draftBody(harmless, "steer", object{"conversation": id, "mode": mode}))
			n.want(403, former, "POST /v1/conversations/"+id+"/messages", encode(object{"input": "steer", "mode": mode}))
		}
		n.want(403, former, "POST /v1/runs/"+id+"/answer", draftAnswer)
		if tenant == "*" { // either request ends the question, so each Run takes only one
			n.want(200, "root", "POST /v1/runs/"+id+"/answer", draftAnswer)
			continue
		}
		n.want(202, "root", route, draftBody(harmless, "steer", object{"conversation": id, "mode": "steer", "wait": false}))
	}
	n.want(400, former, "POST /v1/specs/desk/drafts", draftBody(harmless, "Hello", object{"metadata": object{"psych.draft_owner": "acme"}}))
}

func TestDraft_RejectsDecisionsOfDemotedAdmin(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	n.want(201, "admin", "PUT /v1/specs/desk", `{"name":"desk","model":"m"}`)
	start := func() string {
		return n.want(200, "admin", "POST /v1/specs/desk/drafts", draftBody(askingDraft, draftQuestion, nil)).Get("run_id").Str
	}
	id := start()
	var demoted string
	for _, roles := range []string{`["approver"]`, `[]`} {
		demoted = n.want(201, "root", "POST /v1/tenants/acme/tokens", `{"principal":"admin","roles":`+roles+`}`).Get("token").Str
		n.want(403, demoted, "POST /v1/runs/"+id+"/answer", draftAnswer)
		n.want(403, demoted, "POST /v1/runs/"+id+"/answer", `{"decline":true}`)
		n.want(403, demoted, "POST /v1/runs/"+id+"/approve", "{}")
		n.want(403, demoted, "POST /v1/runs/"+id+"/deny", `{"why":"Do something else."}`)
		n.want(403, demoted, "POST /a2a/desk", `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":`+
			`{"message":{"messageId":"m","taskId":"`+id+`","role":"ROLE_USER","parts":[{"text":"red"}]}}}`, "A2A-Version", "1.0")
	}
	wantText(t, n.want(200, "admin", "POST /v1/runs/"+id+"/answer", draftAnswer), "red")
	wantText(t, n.want(200, "approver", "POST /v1/runs/"+start()+"/answer", draftAnswer), "red")
	n.want(200, demoted, "POST /v1/runs/"+start()+"/cancel", "{}")
}

func TestDraft_IsMarkedAndErasedOnSQLite(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	testDraftWebhooks(n)
	testDraftErasure(n, func(text string) bool {
		file, err := os.ReadFile(filepath.Join(n.dir, "psych.db"))
		check(t, err)
		log, _ := os.ReadFile(filepath.Join(n.dir, "psych.db-wal")) // it need not exist
		return bytes.Contains(append(file, log...), []byte(text))
	})
}

func TestDraft_IsMarkedAndErasedOnPostgreSQL(t *testing.T) {
	t.Parallel()
	address := postgrestest.Start(t).Database()
	n := newDraftPlatform(t, address).start()
	db, err := sql.Open("pgx", address)
	check(t, err)
	t.Cleanup(func() { _ = db.Close() })
	testDraftWebhooks(n)
	testDraftErasure(n, func(text string) (found bool) {
		check(t, db.QueryRowContext(t.Context(), `SELECT EXISTS (SELECT FROM psych_journal.documents WHERE position($1 IN body) > 0)`, []byte(text)).Scan(&found))
		return found
	})
}

func testDraftWebhooks(n *adminNode) {
	var marks sync.Map
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a part of an event fails the test
		event := gjson.ParseBytes(body)
		marks.Store(event.Get("data.run_id").Str+" "+event.Get("type").Str, event.Get("data.draft").Bool())
	}))
	n.t.Cleanup(receiver.Close)
	n.want(201, "root", "PUT /v1/tenants/globex/secrets/hook", encode(object{"value": "whsec_" + base64.StdEncoding.EncodeToString(make([]byte, 32))}))
	n.want(201, "root", "PUT /v1/tenants/globex", encode(object{"webhooks": object{"all": object{"url": receiver.URL, "credential": "hook"}}}))
	draft := n.want(200, "outsider", "POST /v1/specs/desk/drafts", draftBody(askingDraft, draftQuestion, nil)).Get("run_id").Str
	n.want(200, "outsider", "POST /v1/runs/"+draft+"/cancel", "{}")
	published := n.want(200, "outsider", "POST /v1/runs", `{"spec":"support","input":"Hello","wait":true}`).Get("run_id").Str
	for event, want := range map[string]bool{draft + " run.suspended": true, draft + " run.aborted": true, published + " run.completed": false} {
		harness.Eventually(n.t, fmt.Sprint(event, " has draft = ", want), func() bool {
			got, _ := marks.Load(event)
			return got == want
		})
	}
}

func testDraftErasure(n *adminNode, isStored func(text string) bool) {
	definition := func(name string) json.RawMessage {
		return json.RawMessage(fmt.Sprintf(`{"name":%q,"model":"m","ask_user":true,"instructions":"Orders of %[1]s",`+
			`"skills":[{"files":{"SKILL.md":"---\nname: refunds\ndescription: Refunds.\n---\nSteps of %[1]s"}}]}`, name))
	}
	try := func(token, name, tenant string) string {
		input := harness.Steps(`load_skill {"name":"refunds"}`, `ask_user {"question":"Which?"}`)
		return n.want(200, token, "POST /v1/specs/"+name+"/drafts?tenant="+tenant, draftBody(definition(name), input, nil)).Get("run_id").Str
	}
	erase := func(tenant, query string, gone, kept []string) {
		n.t.Helper()
		n.send("backend", "POST /v1/tenants/"+tenant+"/erase"+query, "{}")
		harness.Eventually(n.t, "the erasure finishes", func() bool { return n.want(200, "backend", "GET /v1/erasures", "").Get("erasures.#").Int() == 0 })
		for want, names := range map[bool][]string{false: gone, true: kept} {
			for _, name := range names {
				if isStored("Orders of "+name) != want || isStored("Steps of "+name) != want {
					n.t.Errorf("after erasing %s %s, the draft %s is stored: %t, want %t", tenant, query, name, !want, want)
				}
			}
		}
	}
	try("admin", "own", "acme")
	try("admin", "published", "acme")
	n.want(201, "admin", "PUT /v1/specs/published", string(definition("published")))
	try("root", "shared", "*")
	foreign := try("root", "foreign", "globex")
	erase("acme", "?principal=admin", []string{"own"}, []string{"published", "shared", "foreign"})
	erase("globex", "", []string{"foreign"}, []string{"published", "shared"})
	n.want(404, "root", "GET /v1/runs/"+foreign, "")
	erase("ops", "?principal=root", []string{"shared"}, []string{"published"})
}

func TestDraft_OthersDecideOnlyWhileTheAuthorHasAuthority(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	author := n.want(201, "root", "POST /v1/tenants/acme/tokens", `{"name":"author","principal":"dana","roles":["admin"]}`).Get("token").Str
	colleague := n.want(201, "root", "POST /v1/tenants/acme/tokens", `{"principal":"eli","roles":["admin","approver"]}`).Get("token").Str
	start := func() string {
		return "POST /v1/runs/" + n.want(200, author, "POST /v1/specs/desk/drafts", draftBody(askingDraft, draftQuestion, nil)).Get("run_id").Str
	}
	wantText(t, n.want(200, "approver", start()+"/answer", draftAnswer), "red")
	run, unrecorded := start(), start()
	n.want(200, "root", "DELETE /v1/tenants/acme/tokens/author", "")
	for _, token := range []string{"approver", colleague} {
		for action, body := range map[string]string{"/answer": draftAnswer, "/approve": "{}", "/deny": "{}"} {
			wantText(t, n.want(403, token, run+action, body), "author's right")
		}
	}
	n.want(200, "approver", run+"/cancel", "{}")

	// Without a token to check, as for OIDC or an earlier release, the approver needs the authority.
	db, err := sql.Open("sqlite", filepath.Join(n.dir, "psych.db")+"?_pragma=busy_timeout(20000)")
	check(t, err)
	_, err = db.ExecContext(t.Context(), `DELETE FROM notes WHERE name LIKE 'draft-authors/%'`)
	check(t, err)
	check(t, db.Close())
	n.want(403, "approver", unrecorded+"/answer", draftAnswer)
	wantText(t, n.want(200, colleague, unrecorded+"/answer", draftAnswer), "red")
}
