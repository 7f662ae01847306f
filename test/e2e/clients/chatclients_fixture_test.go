package clients_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// newStore opens the store of a fixture. No test that uses it is parallel, so TestPostgres can replace it.
var newStore = harness.NewStore

// chatCallers maps tokens to a tenant's users and approver, and to another tenant's approver with the same name as a user.
var chatCallers = access.Known{
	"ann": {Scope: psych.Scope{Tenant: "acme", Principal: "ann"}},
	"bob": {Scope: psych.Scope{Tenant: "acme", Principal: "bob"}},
	"cho": {Scope: psych.Scope{Tenant: "acme", Principal: "cho"}, Roles: []access.Role{access.Approver}},
	"eve": {Scope: psych.Scope{Tenant: "globex", Principal: "ann"}, Roles: []access.Role{access.Approver}},
}

// chatFixture is two nodes on one store. Only the first executes Runs.
type chatFixture struct {
	t     *testing.T
	model *mcptest.Model
	runs  psych.Runs
	apis  [2]*httpapi.API
	urls  [2]string
	// runtimes lets a test change a policy or a quota.
	runtimes [2]*psych.Runtime
	// release lets the tool slow return, or ends the broken response to "flaky".
	release chan struct{}
	// requests counts the calls of send.
	requests int
}

func newChatFixture(t *testing.T, change ...func(*httpapi.Options)) *chatFixture {
	t.Helper()
	f := &chatFixture{t: t, model: mcptest.NewModel(t), release: make(chan struct{})}
	f.model.AnswerWith(respond)
	endpoint := httptest.NewServer(f.breakOnce())
	t.Cleanup(endpoint.Close)
	specs, store := f.specs(), newStore(t)
	for i := range f.apis {
		runtime := harness.Start(t, psych.Options{
			Store: store, Model: psych.OpenAI(endpoint.URL+"/v1", nil), MCP: &psych.MCP{Elicitation: true},
			Approvals: approval.Rules{Never: []string{"client__locate"}, Labels: map[string][]string{"private": {"crm__read"}}},
		})
		options := httpapi.Options{Runtime: runtime, Access: chatCallers, CORSOrigins: []string{"*"}, Rate: 10_000, Specs: func() map[string]spec.Version { return specs }}
		for _, one := range change {
			one(&options)
		}
		f.apis[i], f.runs = httpapi.New(options), runtime.Runs()
		f.runtimes[i] = runtime
		server := httptest.NewServer(f.apis[i])
		f.urls[i] = server.URL
		var serving sync.WaitGroup
		if i == 0 {
			serving.Go(func() { _ = runtime.Serve(t.Context()) })
		}
		t.Cleanup(func() {
			f.apis[i].EndStreams()
			server.Close()
			serving.Wait()
		})
	}
	return f
}

func (f *chatFixture) specs() map[string]spec.Version {
	const readOnly = `{"readOnlyHint":true}`
	returns := func(text string) func(context.Context, mcptest.Call) mcptest.Result {
		return func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text(text) }
	}
	shop := mcptest.NewServer(f.t, mcptest.Tools(
		mcptest.Tool{Name: "find", Annotations: readOnly, Call: returns("a teapot")},
		mcptest.Tool{Name: "drop", Annotations: `{"destructiveHint":true}`, Call: returns("dropped")},
		mcptest.Tool{Name: "order", Annotations: readOnly, Call: order},
		mcptest.Tool{Name: "slow", Annotations: readOnly, Call: func(ctx context.Context, _ mcptest.Call) mcptest.Result {
			f.awaitRelease(ctx)
			return mcptest.Text("finished")
		}},
	))
	servers, model := []spec.Server{{Name: "shop", URL: shop.URL()}}, spec.Model{Model: "m"}
	plain := spec.Spec{Name: "plain", Model: model, MCPServers: servers}
	versions := map[string]spec.Version{}
	for _, one := range []spec.Spec{plain, {
		Name: "support", Model: model, Instructions: "Be kind.", MCPServers: servers, AskUser: true, ClientTools: true, AcceptInstructions: true,
		ShowReasoning: true, ShowTools: true,
		Agents: []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &plain}},
	}, {
		Name: "structured", Model: model, OutputSchema: `{"type":"object","properties":{"count":{"type":"integer"}},"required":["count"]}`,
	}} {
		version, err := spec.New(one)
		if err != nil {
			f.t.Fatal(err)
		}
		versions[one.Name] = version
	}
	return versions
}

// order asks for two forms in one question, and returns the answers.
func order(_ context.Context, call mcptest.Call) mcptest.Result {
	const form = `{"method":"elicitation/create","params":{"message":"Which %s?","requestedSchema":` +
		`{"type":"object","properties":{"%[1]s":{"type":"string"}},"required":["%[1]s"]}}}`
	if len(call.InputResponses) == 0 {
		return mcptest.Wants(`{"a":`+fmt.Sprintf(form, "size")+`,"b":`+fmt.Sprintf(form, "color")+`}`, "")
	}
	answers := gjson.ParseBytes(call.InputResponses)
	return mcptest.Text(answers.Get("a.content.size").Str + " " + answers.Get("b.content.color").Str)
}

func (f *chatFixture) awaitRelease(ctx context.Context) {
	select {
	case <-f.release:
	case <-ctx.Done():
	}
}

// respond is the model. Certain user messages make it call a tool, and it repeats any other message.
func respond(request mcptest.ModelRequest) mcptest.ModelAnswer {
	if answer, ok := respondInSteps(request); ok {
		return answer
	}
	call := func(name, arguments string) mcptest.ModelCall { // the IDs repeat, as those of some real models do
		return mcptest.ModelCall{ID: "call_" + name, Name: name, Arguments: arguments}
	}
	switch last := request.Messages[len(request.Messages)-1].Content; last {
	case "find":
		return mcptest.Say("Looking.").And(call("shop__find", "{}"))
	case "ponder":
		return mcptest.Say("<think>I should look.</think>Looking.").And(call("shop__find", `{"what":"teapots"}`))
	case "deliberate":
		return mcptest.Say("<think>It must go.</think>").And(call("shop__find", "{}"), call("shop__drop", "{}"))
	case "hesitate":
		return mcptest.Say("<think>Now I know.</think>Yes.")
	case "slow":
		return mcptest.Say("Working.").And(call("shop__slow", "{}"))
	case "drop", "order":
		return mcptest.Ask(call("shop__"+last, "{}"))
	case "both":
		return mcptest.Ask(call("shop__find", "{}"), call("shop__drop", "{}"))
	case "mixed":
		return mcptest.Ask(call("shop__drop", "{}"), call("ask_user", `{"question":"Which color?"}`), call("client__locate", "{}"))
	case "locate", "erase":
		return mcptest.Ask(call("client__"+last, "{}"))
	case "ask":
		return mcptest.Ask(call("ask_user", `{"question":"Which color?"}`))
	case "choose":
		return mcptest.Ask(call("ask_user", `{"question":"Which color?","options":["red","green"]}`))
	case "delegate":
		return mcptest.Ask(call("helper", `{"task":"drop"}`))
	case "json":
		return mcptest.Say(`{"count":1}`)
	case "fail":
		return mcptest.ModelFailure(http.StatusNotFound, "no such model")
	case "history":
		_, history, _ := describe(request)
		return mcptest.Say(history)
	case "context":
		system, _, tools := describe(request)
		return mcptest.Say(tools + "|" + system)
	default:
		return mcptest.Say("I read: " + last)
	}
}

// describe returns the system prompt of a model request, its other messages, and its client tools.
func describe(request mcptest.ModelRequest) (system, history, tools string) {
	var texts, names []string
	for _, message := range request.Messages {
		if message.Role == "system" {
			system = message.Content
		} else {
			texts = append(texts, message.Content)
		}
	}
	for _, tool := range request.Tools {
		if strings.HasPrefix(tool.Name, journal.ClientToolPrefix) {
			names = append(names, tool.Name)
		}
	}
	return system, strings.Join(texts, "|"), strings.Join(names, ",")
}

// breakOnce wraps the model. The first response to "flaky" sends some text, and that to "hesitate" some reasoning. Each
// breaks off when it is released.
func (f *chatFixture) breakOnce() http.HandlerFunc {
	fields := map[string]string{"flaky": "content", "hesitate": "reasoning_content"}
	var broken sync.Map
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		field := fields[gjson.GetBytes(body, "messages|@reverse|0.content").Str]
		if _, again := broken.Swap(field, true); field != "" && !again {
			w.Header().Set("Content-Type", "text/event-stream")
			io.WriteString(w, `data: {"choices":[{"index":0,"delta":{"`+field+`":"Broken"}}]}`+"\n\n")
			w.(http.Flusher).Flush()
			f.awaitRelease(r.Context())
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		f.model.ServeHTTP(w, r)
	}
}

// all returns the root Runs, newest first.
func (f *chatFixture) all() []journal.RunInfo {
	f.t.Helper()
	runs, err := f.runs.Search(f.t.Context(), journal.Filter{Kind: journal.KindAgent})
	if err != nil {
		f.t.Fatal(err)
	}
	return runs
}

func (f *chatFixture) awaitStatus(run string, status journal.Status) {
	f.t.Helper()
	harness.Eventually(f.t, "run "+run+" is "+string(status), func() bool {
		found, _ := f.runs.List(f.t.Context(), journal.Query{RunID: run})
		return len(found) == 1 && found[0].Status == status
	})
}

func (f *chatFixture) awaitRecord(run string, kind journal.Type) {
	f.t.Helper()
	harness.Eventually(f.t, "run "+run+" has a record "+string(kind), func() bool {
		records, _ := f.runs.Records(f.t.Context(), run, 0)
		return slices.ContainsFunc(records, func(record journal.Record) bool { return record.Entry.Type() == kind })
	})
}

func (f *chatFixture) wantRuns(want int) {
	f.t.Helper()
	if got := len(f.all()); got != want {
		f.t.Errorf("there are %d Runs, want %d", got, want)
	}
}

// chatReply is a whole response.
type chatReply struct {
	status    int
	header    http.Header
	run, body string
}

// open sends a request to the first node. headers holds names and values in turn.
func (f *chatFixture) open(token, route, body string, headers ...string) *http.Response {
	f.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	request, _ := http.NewRequestWithContext(f.t.Context(), method, f.urls[0]+path, strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		f.t.Fatal(err)
	}
	return response
}

func (f *chatFixture) do(token, route, body string, headers ...string) chatReply {
	f.t.Helper()
	response := f.open(token, route, body, headers...)
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err != nil {
		f.t.Error(err)
	}
	return chatReply{response.StatusCode, response.Header, response.Header.Get("Psych-Run"), string(got)}
}
