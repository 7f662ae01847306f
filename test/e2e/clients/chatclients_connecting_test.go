package clients_test

import (
	"crypto/rand"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const consoleURL = "https://agents.example.com/console/"

func TestLoginWait_HasALinkAndARouteInEveryProtocol(t *testing.T) {
	t.Parallel()
	route := regexp.MustCompile(`POST /v1/specs/waits/servers/(\S+)/authorize`)
	for name, c := range map[string]struct {
		call, server      string
		required, unknown bool
	}{
		"on demand":                     {call: connectCall("wiki"), server: "wiki"},
		"a sub-agent's, on demand":      {call: helperCall(harness.Steps(connectCall("wiki"))), server: "helper%2Fwiki"},
		"a sub-agent's required server": {call: helperCall(harness.Steps("wiki__find {}")), server: "helper%2Fwiki", required: true},
		"no known console":              {call: connectCall("wiki"), server: "wiki", unknown: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAssistant(t, "wiki")
			if c.required {
				a.definition.MCPServers[0].OnDemand = false
				a.definition.MCPServers[0].Description = ""
			}
			if c.server != "wiki" {
				a.withHelper().definition.MCPServers = nil
			}
			if !c.unknown {
				a.options.ConsoleURL = consoleURL
			}
			a.start().input = harness.Steps(c.call)
			for protocol, show := range map[string]func(*exchange){"OpenAI": showOpenAI, "AG-UI": showAGUI, "AI SDK": showAISDK, "A2A": showA2A, "MCP": showMCP} {
				a.thread = protocol
				show(a.exchange)
				hasLink := strings.Contains(a.text, " "+consoleURL+"#/waiting/"+a.run+" ")
				named := route.FindStringSubmatch(a.text)
				if hasLink == c.unknown || strings.Contains(a.text, "#/waiting") == c.unknown || named == nil || named[1] != c.server {
					t.Errorf("%s shows %q", protocol, a.text)
				}
				if protocol == "AI SDK" {
					equal(t, a.text, strings.Contains(a.text, "After the login, send another message"), hasLink)
				}
			}
			for _, format := range []string{"ag-ui", "ai-sdk"} { // as a page loads the thread
				loaded := a.post("/v1/specs/waits/"+format+"/OpenAI/messages", nil).Raw
				equal(t, loaded, strings.Contains(loaded, consoleURL+"#/waiting/run_"), !c.unknown)
			}

			a.thread = "" // regenerating would now start a second Run
			showOpenAI(a.exchange)
			waiting := a.run
			equal(t, a.text, strings.Contains(a.text, "regenerate this response"), false)
			equal(t, a.text, strings.Contains(a.text, "Do not regenerate"), !c.unknown)
			a.logIn(c.server)
			got := a.openAI(object{"role": "assistant", "content": a.text})
			equal(t, "the Run that responds", a.run, waiting)
			equal(t, got.Raw, got.Get("psych.status").Str, "")
			equal(t, got.Raw, got.Get("choices.0.finish_reason").Str, "stop")
		})
	}
}

// The notice may advise the user to regenerate only if that leads back to the same Run.
func TestLoginWait_AdvisesNothingThatRepeatsTheRequest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		thread, history string
		// keyed sends a new Idempotency-Key with each request.
		keyed, regenerates bool
	}{
		"a thread with its full history": {thread: "t", history: "full", regenerates: true},
		"the same with keys":             {thread: "t", history: "full", keyed: true},
		"only a thread":                  {thread: "t"},
		"no thread":                      {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAssistant(t, "wiki")
			a.options.ConsoleURL = consoleURL
			a.start()
			send := func() string {
				key := ""
				if c.keyed {
					key = rand.Text()
				}
				body := object{"model": "waits", "messages": []object{{"role": "user", "content": harness.Steps(connectCall("wiki"))}}}
				got := a.post("/v1/chat/completions", body, "Psych-Thread", c.thread, "Psych-History", c.history, "Idempotency-Key", key)
				return got.Get("choices.0.message.content").Str
			}
			notice := send()
			equal(t, notice, strings.Contains(notice, "regenerate this response"), c.regenerates)
			equal(t, notice, strings.Contains(notice, "Do not regenerate"), !c.regenerates)
			if c.regenerates {
				waiting := a.run
				a.logIn("wiki")
				equal(t, "the response is a notice", strings.Contains(send(), "is waiting for"), false)
				equal(t, "the Run that responds", a.run, waiting)
			}
		})
	}
}

// streamFor sends a request as ann, and returns the events that arrive within timeout as a JSON array.
func (f *retryFixture) streamFor(timeout time.Duration, path, body string) gjson.Result {
	request, _ := http.NewRequestWithContext(f.t.Context(), http.MethodPost, f.url+path, strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}, "Idempotency-Key": {"k"}, "A2a-Version": {"1.0"}}
	response, err := (&http.Client{Transport: nettest.Transport(f.t), Timeout: timeout}).Do(request)
	check(f.t, err)
	defer response.Body.Close()
	got, _ := io.ReadAll(response.Body) // the timeout may end the stream
	var events []string
	for line := range strings.Lines(string(got)) {
		if event, ok := strings.CutPrefix(line, "data: {"); ok {
			events = append(events, "{"+event)
		}
	}
	return gjson.Parse("[" + strings.Join(events, ",") + "]")
}

// newQuotaFixture serves an agent whose required server rejects its first requests, without a Retry-After header.
func newQuotaFixture(t testing.TB) *retryFixture {
	f := newRetryFixture(t, "none")
	shop := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
	shop.On("tools/list", mcptest.Status(http.StatusTooManyRequests, "text/plain", "monthly quota exceeded").Times(6))
	version := harness.Agent(t, func(s *spec.Spec) { s.MCPServers = []spec.Server{{Name: "shop", URL: shop.URL()}} })
	f.version.Store(&version)
	return f
}

func wantQuotaMessage(t testing.TB, messages gjson.Result) {
	t.Helper()
	first := messages.Get("0").Str
	if !strings.HasPrefix(first, "Waiting for the server shop") || !strings.Contains(first, "monthly quota exceeded") {
		t.Errorf("the messages are %s", messages.Raw)
	}
}

func TestServerOutage_IsReportedImmediately(t *testing.T) {
	t.Parallel()
	// messages and overs are the paths of the fields of all reports.
	for name, c := range map[string]struct{ path, body, messages, overs string }{
		"OpenAI": {
			path:     "/v1/chat/completions",
			body:     `{"model":"agent","stream":true,"messages":[{"role":"user","content":"[]"}]}`,
			messages: "#.choices.0.delta.reasoning_content",
			overs:    "#.event.data.done",
		},
		"AG-UI": {
			path:     "/v1/specs/agent/ag-ui",
			body:     `{"threadId":"t","runId":"r","messages":[{"id":"m","role":"user","content":"[]"}]}`,
			messages: `#(name=="psych.outage")#.value.message`,
			overs:    `#(name=="psych.outage")#.value.over`,
		},
		"AI SDK": {
			path:     "/v1/specs/agent/ai-sdk",
			body:     `{"id":"t","messages":[{"id":"m","role":"user","parts":[{"type":"text","text":"[]"}]}]}`,
			messages: `#(type=="data-outage")#.data.message`,
			overs:    `#(type=="data-outage")#.data.over`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newQuotaFixture(t)
				wantQuotaMessage(t, f.streamFor(500*time.Millisecond, c.path, c.body).Get(c.messages))
				rest := f.streamFor(3*time.Minute, c.path, c.body)
				equal(t, "the reports until the Run ends: "+rest.Raw, rest.Get(c.overs).Raw, "[false,true]")
				equal(t, "the Run's status", string(f.roots()[0].Status), "completed")
				time.Sleep(time.Minute)
				equal(t, "the reports of a wait that is over", f.streamFor(time.Minute, c.path, c.body).Get(c.overs).Raw, "[]")
				equal(t, "the Runs", len(f.roots()), 1)
			})
		})
	}
	t.Run("A2A", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) {
			const body = `{"jsonrpc":"2.0","id":1,"method":"SendStreamingMessage","params":{"message":{"messageId":"m","role":"ROLE_USER","parts":[{"text":"[]"}]}}}`
			events := newQuotaFixture(t).streamFor(500*time.Millisecond, "/a2a/agent", body)
			wantQuotaMessage(t, events.Get("#.result.statusUpdate.status.message.parts.0.text"))
		})
	})
	t.Run("OpenAI without a stream", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) {
			got := newQuotaFixture(t).attempt(3*time.Minute, "", "[]")
			equal(t, got.body, got.status, http.StatusOK)
			equal(t, got.body, strings.Contains(got.body, "quota"), false)
		})
	})
}
