package bench_test

import (
	"context"
	"crypto/rand"
	_ "embed"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	pgtokens "github.com/psych-systems/psych-go/tokenstore/postgres"
)

// agedModel calls the tool that a message names, and otherwise answers.
type agedModel struct{}

func (agedModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	arguments := map[string]string{"refund": `{}`, "worker": `{"task":"hello"}`, "write_file": `{"path":"/files/b.txt","content":"b"}`}
	response := model.Response{Text: "Here is the answer.", Usage: model.Usage{Input: new(int64(100)), Output: new(int64(10))}}
	last := request.Messages[len(request.Messages)-1]
	if name, _, _ := strings.Cut(last.Text, "\n"); last.Role == model.RoleUser && arguments[name] != "" {
		response.ToolCalls = []model.ToolCall{{ID: rand.Text(), Name: name, Arguments: arguments[name]}}
	}
	return response, nil
}

// agedStore is a database that grows by copies of one user's data.
type agedStore struct {
	*pgcost.Meter
	t testing.TB
	// callers has a token for each user, which is their name, and "root" for an operator.
	callers access.Known
	copies  int
}

// agedNode is a process that uses an agedStore. It runs its background jobs only during [agedNode.serving].
type agedNode struct {
	*agedStore
	runtime *psych.Runtime
	store   *postgres.Store
	tokens  tokenstore.Store
	api     *httpapi.API
}

// agedUser maps the placeholders in requests, such as {run}, to one user's data.
type agedUser map[string]string

// withNode calls use with a new node, whose connections have the given plan_cache_mode.
func (s *agedStore) withNode(plans string, use func(*agedNode)) {
	ctx := s.t.Context()
	url := s.URL + "?plan_cache_mode=" + plans
	store, err := postgres.Open(ctx, url)
	must(s.t, err)
	defer store.Close()
	bare, err := pgtokens.Open(ctx, url)
	must(s.t, err)
	tokens, err := tokenstore.Seal(bare, secret.NewText("a key for the tokens of this benchmark"))
	must(s.t, err)
	defer tokens.Close()
	runtime, err := psych.New(psych.Options{
		Store:      store,
		Model:      psych.UseModel(agedModel{}),
		MCP:        &psych.MCP{TokenStore: tokens},
		SecretKeys: []secret.Text{secret.NewText("a key for the secrets of this benchmark")},
		Approvals:  approval.Rules{Selectors: []string{}, Always: []string{"refund"}},
		Tools:      []psych.HostTool{psych.NewTool("refund", "", func(context.Context, psych.Scope, struct{}) (string, error) { return "", nil })},
	})
	must(s.t, err)
	defer runtime.Close(ctx)
	none := spec.Model{Model: "none"}
	support, err := spec.New(spec.Spec{
		Name:   "support",
		Model:  none,
		Tools:  []string{"refund"},
		Files:  true,
		Agents: []spec.Agent{{Name: "worker", Description: "Works.", Spec: &spec.Spec{Name: "worker", Model: none}}},
	})
	must(s.t, err)
	api := httpapi.New(httpapi.Options{
		Runtime: runtime,
		Access:  maps.Clone(s.callers),
		Specs:   func() map[string]spec.Version { return map[string]spec.Version{"support": support} },
		Metrics: s.gauges(runtime),
		Rate:    1 << 20,
		Burst:   1 << 20,
	})
	use(&agedNode{agedStore: s, runtime: runtime, store: store, tokens: tokens, api: api})
}

// gauges stands for the handler of package telemetry, which caches its results. It makes the same reads in each request.
func (s *agedStore) gauges(runtime *psych.Runtime) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) {
		_, err := runtime.Load(r.Context())
		must(s.t, err)
		_, err = runtime.Runs().List(r.Context(), journal.Query{Status: journal.StatusRunning, Limit: psych.MostWaiting})
		must(s.t, err)
	}
}

func (n *agedNode) serving(during func()) {
	ctx, stop := context.WithCancel(n.t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	serving.Go(func() { _ = n.runtime.Serve(ctx) })
	during()
}

// send sends a request, which has the form "TOKEN METHOD PATH BODY" and must succeed. The body is optional.
func (n *agedNode) send(user agedUser, line string) gjson.Result {
	for placeholder, value := range user {
		line = strings.ReplaceAll(line, placeholder, value)
	}
	fields := append(strings.SplitN(line, " ", 4), "")
	request := httptest.NewRequestWithContext(n.t.Context(), fields[1], fields[2], strings.NewReader(fields[3]))
	request.Header = http.Header{"Authorization": {"Bearer " + fields[0]}, "Content-Type": {"application/json"}}
	if request.Method == http.MethodDelete {
		request.Header.Set("If-Match", "*")
	}
	response := httptest.NewRecorder()
	n.api.ServeHTTP(response, request)
	if response.Code >= 300 || response.Code == http.StatusAccepted {
		n.t.Errorf("%s: %d %s", line, response.Code, response.Body)
	}
	return gjson.ParseBytes(response.Body.Bytes())
}

// chat sends messages to a thread, and returns the last Run.
func (n *agedNode) chat(user agedUser, thread string, inputs ...string) (run gjson.Result) {
	for _, input := range inputs {
		run = n.send(user, fmt.Sprintf(
			`{user} POST /v1/runs {"spec":"support","thread":%q,"input":%q,"wait":true,"metadata":{"plan":"pro","order":"{user}"}}`, thread, input))
	}
	return run
}

// addUser stores everything that the measured operations read or delete, for one user of the tenant acme.
func (n *agedNode) addUser(name string) agedUser {
	user := agedUser{"{user}": name, "{thread}": name, "{name}": name, "{grant}": name, "{memory}": "notes", "{n}": "1"}
	user["{conversation}"] = n.chat(user, name, "hello", "worker", "hello", "hello").Get("conversation").Str
	user["{expiring}"] = n.chat(user, "expiring", "worker", "hello").Get("conversation").Str
	if waiting := n.chat(user, "waiting", "refund"); waiting.Get("status").Str != "suspended" {
		n.t.Fatalf("the Run does not wait for approval: %s", waiting)
	}
	run := n.send(user, `{user} POST /v1/runs {"spec":"support","input":"write_file","wait":true,"attachments":[{"name":"a.txt","data":"YQ=="}]}`)
	user["{run}"] = run.Get("run_id").Str
	user["{part}"] = run.Get("attachments.0.digest").Str
	user["{schedule}"] = n.send(user, `{user} POST /v1/schedules {"spec":"support","input":"hello","at":"2100-01-01T00:00:00Z"}`).Get("id").Str
	n.send(user, `{user} POST /v1/runs/{run}/feedback {"score":-1}`)
	n.send(user, `{user} PUT /v1/conversations/{conversation}/title {"title":"Refunds"}`)
	n.send(user, `{user} PUT /v1/memory/notes/MEMORY.md Prefers tea.`)
	n.send(user, `root PUT /v1/tenants/{name} {}`)
	n.send(user, `root PUT /v1/tenants/acme/secrets/{name} {"value":"secret"}`)
	n.send(user, `root POST /v1/tenants/acme/tokens {"name":"{name}","principal":"{user}"}`)
	const skill = `{"files":{"SKILL.md":"---\nname: refunds\ndescription: Refunds.\n---\nAsk first."}}`
	published := n.send(user, `root PUT /v1/specs/{name}?tenant=acme {"name":"{name}","model":{"model":"none"},"skills":[`+skill+`]}`)
	user["{version}"] = published.Get("version").Str
	user["{skill}"] = n.send(user, `root GET /v1/specs/{name}/versions/{version}?tenant=acme`).Get("@dig:digest|0").Str
	owner := tokenstore.Owner{Tenant: "acme", Principal: name, URL: "https://crm.example.com/mcp"}
	_, err := n.tokens.Swap(n.t.Context(), tokenstore.Key{Owner: owner, Name: "grant/" + name + "/issuer"}, 0, []byte(`{"redirect_uris":[]}`))
	must(n.t, err)
	return user
}

//go:embed testdata/aged.sql
var agedSQL string

// growTo adds copies of the user "original", until the copies have the given number of Runs.
func (s *agedStore) growTo(runs int) {
	copies := runs / s.Number(`SELECT count(*) FROM original_runs`)
	s.Exec(fmt.Sprintf(`CALL add_copies(%d, %d)`, s.copies+1, copies))
	s.copies = copies
	s.Exec(`VACUUM ANALYZE`)
}
