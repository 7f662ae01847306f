package clients_test

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// confidential matches the marker in the instructions and in inline reasoning, the mock providers' readable reasoning,
// and their signed state.
var confidential = regexp.MustCompile(`MARKER|Let me check|StAt[A-Z2-7]{12}`)

// newReasoningFixture serves the operator's Spec "support", which does not show its reasoning. The message "go" calls a
// sub-agent once, and each response has inline reasoning as well as the provider's.
func newReasoningFixture(t *testing.T, provider mcptest.Provider) *chatFixture {
	f := &chatFixture{t: t, model: mcptest.NewModel(t)}
	f.model.Enforce(provider)
	f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		answer := mcptest.Say("<think>I must not say MARKER.</think>Done.")
		if request.Messages[len(request.Messages)-1].Content == "go" {
			return answer.And(mcptest.ModelCall{Name: "helper", Arguments: `{"task":"help"}`})
		}
		return answer
	})
	endpoint := psych.Endpoint{BaseURL: f.model.URL()}
	client := endpoint.OpenAI()
	switch provider {
	case mcptest.OpenAIResponses:
		client = endpoint.OpenAIResponses()
	case mcptest.Anthropic:
		client = endpoint.Anthropic()
	default:
	}
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Model: client, MCP: &psych.MCP{}})
	f.runs = runtime.Runs()
	f.apis[0] = httpapi.New(httpapi.Options{Runtime: runtime, Rate: 10_000, Burst: 10_000, Access: access.Known{
		"ann":   chatCallers["ann"],
		"cho":   chatCallers["cho"],
		"admin": {Scope: chatCallers["bob"].Scope, Roles: []access.Role{access.Admin, access.Approver}},
		"root":  {Scope: psych.Scope{Tenant: "platform", Principal: "root"}, Roles: []access.Role{access.Admin, access.Operator}},
	}})
	noFileSpecs := func() map[string]spec.Version { return nil }
	f.apis[0].Mount(gateway.AgentPath, gateway.New(gateway.Options{Runtime: runtime, Door: f.apis[0], Specs: noFileSpecs}))
	server := httptest.NewServer(f.apis[0])
	f.urls[0] = server.URL
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(t.Context()) })
	t.Cleanup(func() {
		f.apis[0].EndStreams()
		server.Close()
		serving.Wait()
	})
	f.publishReasoner("support", "*", false)
	return f
}

// publishReasoner publishes a Spec whose instructions, and those of its sub-agent, are the marker.
func (f *chatFixture) publishReasoner(name, tenant string, showsReasoning bool) {
	f.t.Helper()
	const common = `"instructions":"MARKER","model":{"model":"m","reasoning_effort":"high"}`
	const definition = `{"name":%q,"show_reasoning":%t,` + common + `,"agents":[{"name":"helper","description":"Helps.","spec":{` + common + `}}]}`
	path := "/v1/specs/" + name + "?tenant=" + tenant
	var headers []string
	if etag := f.do("root", "GET "+path, "").header.Get("ETag"); etag != "" {
		headers = []string{"If-Match", etag}
	}
	if got := f.do("root", "PUT "+path, fmt.Sprintf(definition, name, showsReasoning), headers...); got.status >= 400 {
		f.t.Fatal(got.body)
	}
}

// startAndWait starts a Run as ann, and returns its ID once it has completed.
func (f *chatFixture) startAndWait(route, body string) string {
	f.t.Helper()
	got := f.do("ann", route, body)
	if gjson.Get(got.body, "status").Str != "completed" {
		f.t.Fatalf("%s: %d %s", route, got.status, got.body)
	}
	return gjson.Get(got.body, "run_id").Str
}

// withJoinedDeltas appends the text and the reasoning of a stream in any protocol to its body. Timing decides which deltas are
// merged, so the body itself may have a word only in parts.
func withJoinedDeltas(body string) string {
	parts := []string{body}
	for _, path := range []string{
		"text", "delta", "choices.0.delta.content", "choices.0.delta.reasoning_content", "result.artifactUpdate.artifact.parts.0.text",
	} {
		parts = append(parts, streamed(body, path))
	}
	return strings.Join(parts, "\n")
}

func TestReasoning_ReachesUserOnNoRoute(t *testing.T) {
	t.Parallel()
	for _, provider := range []mcptest.Provider{mcptest.OpenAIResponses, mcptest.Anthropic, mcptest.Gemini, mcptest.DeepSeek, mcptest.OpenRouter} {
		t.Run(string(provider), func(t *testing.T) {
			t.Parallel()
			f := newReasoningFixture(t, provider)
			read := func(token, route, body string, headers ...string) chatReply {
				t.Helper()
				got := f.do(token, route, body, headers...)
				got.body = withJoinedDeltas(got.body)
				if confidential.MatchString(got.body) {
					t.Errorf("%s reads the instructions or the reasoning in %s %s: %.2000s", token, route, headers, got.body)
				}
				return got
			}
			for route, format := range chatProtocols {
				thread := strings.NewReplacer(`"t"`, `"t`+route[len(route)-1:]+`"`).Replace
				contains(t, read("ann", route, thread(fmt.Sprintf(format, "go", "", ""))).body, "Done.")
			}
			const a2aRequest = `{"jsonrpc":"2.0","id":1,"method":%[1]q,"params":{"message":{"messageId":%[1]q,"role":"ROLE_USER","parts":[{"text":"go"}]}}}`
			for _, method := range []string{"SendMessage", "SendStreamingMessage"} {
				contains(t, read("ann", "POST /a2a/support", fmt.Sprintf(a2aRequest, method), "A2A-Version", "1.0").body, "Done.", "TASK_STATE_COMPLETED")
			}
			read("ann", "POST /a2a/support", `{"jsonrpc":"2.0","id":1,"method":"ListTasks","params":{"includeArtifacts":true}}`, "A2A-Version", "1.0")
			const mcpRequest = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"support","arguments":{"input":"go"}}}`
			contains(t, read("ann", "POST /mcp/support/agent", mcpRequest, "Accept", "application/json, text/event-stream").body, "Done.")
			contains(t, read("ann", "POST /v1/runs", `{"spec":"support","input":"go","thread":"t","stream":true}`).body, "run_finished")
			first := f.all()[0].RunID
			followUp := f.startAndWait("POST /v1/runs/"+first+"/follow-up", `{"input":"go","wait":true}`)
			child := gjson.Get(f.do("ann", "GET /v1/runs/"+first, "").body, "children.0.run_id").Str

			for _, route := range f.apis[0].Routes() {
				runs := []string{first}
				if strings.Contains(route, "{run}") {
					runs = append(runs, followUp, child)
				}
				for _, run := range runs {
					path := strings.NewReplacer(
						"{run}", run, "{conversation}", first, "{spec}", "support", "{thread}", "t", "{tenant}", "acme", "{n}", "1",
					).Replace(route)
					// A tenant's admin may not read the operator's Spec either.
					for _, token := range []string{"ann", "cho", "admin"} {
						if strings.HasPrefix(route, "GET ") {
							read(token, path, "")
						}
					}
				}
			}
			contains(t, read("ann", "GET /v1/runs/"+first+"/records", "", "Accept", "text/event-stream").body, "Done.")
			contains(t, read("ann", "GET /v1/runs/"+first+"/turns/2/request", "").body, "Done.", "reasoning in earlier responses is withheld")
			contains(t, read("admin", "GET /v1/tenants/acme/export", "").body, "Done.")

			// The journal and the requests to the provider keep the reasoning.
			contains(t, f.do("root", "GET /v1/runs/"+first+"/records", "").body, "MARKER", "StAt")
			requests := f.model.Requests()
			if last := requests[len(requests)-1]; last.Reasoning == 0 || !strings.Contains(fmt.Sprint(last.Messages), "say MARKER") {
				t.Errorf("the last request lacks the reasoning: %+v", last.Messages)
			}

			f.do("root", "DELETE /v1/runs/"+first, "")
			contains(t, read("admin", "GET /v1/tenants/acme/export", "").body, `"type":"history"`)
		})
	}
}

func TestReasoning_ReachesReadersOfTheSpecAndOfRunsThatShowIt(t *testing.T) {
	t.Parallel()
	f := newReasoningFixture(t, mcptest.DeepSeek)
	f.publishReasoner("shown", "*", true)
	f.publishReasoner("own", "acme", false)
	start := func(name string) string {
		return f.startAndWait("POST /v1/runs", fmt.Sprintf(`{"spec":%q,"input":"go","wait":true}`, name))
	}
	reads := func(token, route string) bool { return strings.Contains(f.do(token, route, "").body, "say MARKER") }
	for name, readers := range map[string]string{"support": "root", "own": "root admin", "shown": "root admin ann"} {
		run := start(name)
		for _, token := range []string{"root", "admin", "ann"} {
			for _, route := range []string{"/records", "/events", "/turns/2/request"} {
				equal(t, token+" reads "+route+" of "+name, reads(token, "GET /v1/runs/"+run+route), strings.Contains(readers, token))
			}
		}
	}
	exported := func(token string) int {
		return strings.Count(f.do(token, "GET /v1/tenants/acme/export", "").body, `"state":"StAt`)
	}
	equal(t, "responses in the operator's export", exported("root"), 9)
	equal(t, "responses in the admin's export", exported("admin"), 5) // three of "own", and the two of the root of "shown"

	// A Run inherits the reasoning of earlier Runs, whose Version may not have shown it.
	hidden := start("support")
	f.publishReasoner("support", "*", true)
	next := f.startAndWait("POST /v1/conversations/"+hidden+"/messages", `{"input":"more","wait":true}`)
	equal(t, "ann reads the new reasoning", reads("ann", "GET /v1/runs/"+next+"/records"), true)
	equal(t, "ann reads the inherited reasoning", reads("ann", "GET /v1/runs/"+next+"/turns/1/request"), false)
}

func TestReasoning_OfAFailedRunStaysHiddenInItsRetry(t *testing.T) {
	t.Parallel()
	f := newReasoningFixture(t, mcptest.DeepSeek)
	const oneTurn = `{"name":"brief","model":"m","limits":{"max_turns":1},"agents":[{"name":"helper","description":"Helps.","spec":{"model":"m"}}]}`
	f.do("root", "PUT /v1/specs/brief?tenant=*", oneTurn)
	failed := f.do("ann", "POST /v1/runs", `{"spec":"brief","input":"go","wait":true}`).body
	equal(t, "the first Run's error", gjson.Get(failed, "error.kind").Str, "TurnLimit")

	f.publishReasoner("brief", "*", true)
	retry := f.startAndWait("POST /v1/runs/"+gjson.Get(failed, "run_id").Str+"/retry", `{"wait":true}`)
	for token, want := range map[string]bool{"root": true, "ann": false} {
		request := f.do(token, "GET /v1/runs/"+retry+"/turns/1/request", "").body
		contains(t, request, "Done.")
		equal(t, token+" reads the failed Run's reasoning", strings.Contains(request, "say MARKER"), want)
	}
}
