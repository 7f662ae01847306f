package clients_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// productFixture is an assistant inside a product. The server shop gets the keys workspace and page. The same URL under the
// alias web gets none, and the sub-agent sends only the key locale. The model follows a [harness.Script].
type productFixture struct {
	t       testing.TB
	server  *mcptest.Server
	runtime *psych.Runtime
	version spec.Version
	client  *http.Client
	url     string
}

func newProductFixture(t testing.TB, options ...mcptest.Option) *productFixture {
	const readOnly = `{"readOnlyHint":true}`
	const object = `{"type":"object"}`
	f := &productFixture{t: t, client: &http.Client{Transport: nettest.Transport(t)}}
	f.server = mcptest.NewServer(t, append(options, mcptest.Tools(
		mcptest.Tool{Name: "find", InputSchema: object, Annotations: readOnly},
		mcptest.Tool{Name: "slow", InputSchema: object, Annotations: readOnly},
		mcptest.Tool{Name: "order", InputSchema: object, Annotations: readOnly, Call: order},
		mcptest.Tool{Name: "refund", InputSchema: object},
	))...)
	f.server.On(mcptest.CallOf("slow"), mcptest.Delay(time.Minute))
	helper := harness.Agent(t, func(agent *spec.Spec) { agent.Name = "helper" },
		spec.Server{Name: "shop", URL: f.server.URL(), SendMetadata: []string{"locale"}}).Spec()
	shop := harness.ServerSpec(f.server)
	shop.Name = "shop"
	shop.SendMetadata = []string{"workspace", "page"}
	shop.Resources = true
	web := harness.ServerSpec(f.server)
	web.Name = "web"
	f.version = harness.Agent(t, func(agent *spec.Spec) {
		agent.Name = "support"
		agent.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
		agent.CodeExecution = &spec.CodeExecution{Approvals: spec.ApprovalsSuspend}
	}, shop, web)
	f.runtime = harness.Start(t, psych.Options{
		Store:     harness.NewStore(t),
		Model:     psych.UseModel(harness.ScriptFollower{}),
		MCP:       &psych.MCP{Elicitation: true},
		Sandbox:   walkSandbox{},
		Approvals: approval.Rules{Selectors: []string{}, Always: []string{"shop__refund", "shop__list_resources"}},
	})
	api := httpapi.New(httpapi.Options{
		Runtime: f.runtime,
		Access:  chatCallers,
		Rate:    10_000,
		Specs:   func() map[string]spec.Version { return map[string]spec.Version{"support": f.version} },
	})
	server := nettest.NewServer(t, api)
	f.url = server.URL
	var serving sync.WaitGroup
	serving.Go(func() { _ = f.runtime.Serve(t.Context()) })
	t.Cleanup(func() {
		api.EndStreams()
		server.Close()
		serving.Wait()
	})
	return f
}

// do sends a request as cho, who may approve calls. Each element of metadata becomes one Psych-Metadata header.
func (f *productFixture) do(route, body string, metadata ...string) chatReply {
	f.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	request, _ := http.NewRequestWithContext(f.t.Context(), method, f.url+path, strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer cho"}, "Content-Type": {"application/json"}, "Psych-Thread": {"t"}, "Psych-Metadata": metadata}
	response, err := f.client.Do(request)
	if err != nil {
		f.t.Fatal(err)
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err != nil {
		f.t.Fatal(err)
	}
	reply := chatReply{response.StatusCode, response.Header, response.Header.Get("Psych-Run"), string(got)}
	if reply.run == "" {
		reply.run = gjson.Get(reply.body, "run_id").Str
	}
	return reply
}

// start starts a Run with the given metadata, a JSON object, in which the model makes one call in each turn.
func (f *productFixture) start(metadata string, calls ...string) string {
	f.t.Helper()
	got := f.do("POST /v1/runs", fmt.Sprintf(`{"spec":"support","input":%q,"metadata":%s}`, harness.Steps(calls...), metadata))
	if got.run == "" {
		f.t.Fatalf("got %+v", got)
	}
	return got.run
}

// await waits until a Run has a status, and returns the Run.
func (f *productFixture) await(run, status string) (got gjson.Result) {
	f.t.Helper()
	for range 200 {
		got = gjson.Parse(f.do("GET /v1/runs/"+run, "").body)
		if got.Get("status").Str == status {
			return got
		}
		time.Sleep(time.Second)
	}
	f.t.Fatalf("the Run did not become %s: %s", status, got)
	return got
}

// wantSent checks the psych/metadata of each tools/call so far, in order. "none" stands for a call without it. No other
// part of any request may have the metadata.
func (f *productFixture) wantSent(want ...string) {
	f.t.Helper()
	var got []string
	for _, request := range f.server.Requests("") {
		sent := gjson.GetBytes(request.Params, "_meta.psych/metadata").Raw
		if strings.Contains(fmt.Sprint(request.Header), "w_1") || (request.Method != "tools/call" && sent != "") {
			f.t.Errorf("%s has the metadata: %v %s", request.Method, request.Header, request.Body)
		}
		if sent == "" {
			sent = "none"
		}
		if request.Method == "tools/call" {
			got = append(got, sent)
		}
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("the server received %q, want %q", got, want)
	}
}

func callOfHelper(calls ...string) string {
	return fmt.Sprintf(`helper {"task":%q}`, harness.Steps(calls...))
}

const (
	allMetadata = `{"workspace":"w_1","page":"/tasks \"é\"\n","locale":"de","plan":"pro"}`
	rootSends   = `{"page":"/tasks \"é\"\n","workspace":"w_1"}`
	helperSends = `{"locale":"de"}`
)

func TestSendMetadata_EachServerGetsItsOwnKeys(t *testing.T) {
	for name, protocol := range map[string]mcptest.Option{"2026": mcptest.Modern(), "2025": mcptest.Legacy("2025-11-25")} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newProductFixture(t, protocol)
				forged := `shop__find {"_meta":{"psych/metadata":{"workspace":"w_2"}}}`
				run := f.start(allMetadata, forged, "web__find {}", callOfHelper("shop__find {}"), `shop__read_resource {"uri":"app://a"}`)
				f.await(run, "completed")
				f.wantSent(rootSends, "none", helperSends)
				if len(f.server.Requests("resources/read")) != 1 {
					t.Error("no resource was read")
				}

				next := f.do("POST /v1/runs/"+run+"/follow-up", fmt.Sprintf(`{"input":%q}`, harness.Steps("shop__find {}")))
				f.await(next.run, "completed")
				f.wantSent(rootSends, "none", helperSends, "{}")
			})
		})
	}
}

func TestSendMetadata_ApprovalShowsWhatIsThenSent(t *testing.T) {
	for name, test := range map[string]struct{ call, want string }{
		"model":     {"shop__refund {}", rootSends},
		"program":   {`run_code {"code":"a1"}`, rootSends},
		"sub-agent": {callOfHelper("shop__refund {}"), helperSends},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newProductFixture(t)
				run := f.start(allMetadata, test.call)
				wait := f.await(run, "suspended").Get("waits.0")
				if got := wait.Get("metadata|@ugly").Raw; got != test.want {
					t.Errorf("the wait shows %s, want %s", got, test.want)
				}
				f.do("POST /v1/runs/"+run+"/approve", fmt.Sprintf(`{"call_id":%s}`, wait.Get("call_id").Raw))
				f.await(run, "completed")
				f.wantSent(test.want)
			})
		})
	}
}

func TestSendMetadata_ApprovalShowsNothingThatIsNotSent(t *testing.T) {
	for metadata, call := range map[string]string{allMetadata: "shop__list_resources {}", `{"plan":"pro"}`: "shop__refund {}"} {
		harness.Virtual(t, func(t testing.TB) {
			f := newProductFixture(t)
			wait := f.await(f.start(metadata, call), "suspended").Get("waits.0")
			if wait.Get("kind").Str != "approval" || wait.Get("metadata").Exists() {
				t.Errorf("got %s", wait)
			}
		})
	}
}

func TestSendMetadata_IsSentAgainAfterAWaitForInput(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newProductFixture(t, mcptest.Modern())
		run := f.start(allMetadata, "shop__order {}")
		callID := f.await(run, "suspended").Get("waits.0.call_id").Str
		const answer = `{"a":{"action":"accept","content":{"size":"S"}},"b":{"action":"accept","content":{"color":"red"}}}`
		if err := f.runtime.Runs().Answer(t.Context(), run, callID, "cho", []byte(answer)); err != nil {
			t.Fatal(err)
		}
		f.await(run, "completed")
		f.wantSent(rootSends, rootSends)
	})
}

func TestSendMetadata_GatewayCallSendsNothing(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newProductFixture(t)
		call := psych.ByClient("editor", psych.Client{Tool: "shop__find", Arguments: "{}"})
		run, err := f.runtime.Start(t.Context(), harness.Acme, f.version, "find", call, psych.Metadata(map[string]string{"workspace": "w_1"}))
		if err != nil {
			t.Fatal(err)
		}
		harness.Follow(t, run)
		f.wantSent("none")
	})
}

func TestSendMetadata_MessageWithOtherValuesIsQueuedInsteadOfSteering(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	for _, test := range []struct {
		metadata string
		// queued is what the message's own Run sends, or "" if the message must steer.
		queued string
	}{
		{`{"workspace":"w_1"}`, ""},
		{`{}`, ""},
		{`{"workspace":"w_1","plan":"free"}`, ""},
		{`{"workspace":"w_2"}`, `{"workspace":"w_2"}`},
		{`{"workspace":"w_1","page":""}`, `{"page":"","workspace":"w_1"}`},
		{`{"locale":"fr"}`, `{}`},
	} {
		t.Run(test.metadata, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				const first = `{"workspace":"w_1"}`
				f := newProductFixture(t)
				run := f.start(`{"workspace":"w_1","locale":"de","plan":"pro"}`, "shop__slow {}")
				time.Sleep(10 * time.Second)
				got := f.do("POST /v1/conversations/"+run+"/messages",
					fmt.Sprintf(`{"mode":"steer","input":%q,"metadata":%s}`, harness.Steps("shop__find {}"), test.metadata))
				if steered := got.run == run; steered != (test.queued == "") {
					t.Fatalf("got %s for a message to %s", got.body, run)
				}
				f.await(got.run, "completed")
				f.wantSent(first, cmp.Or(test.queued, first))
			})
		})
	}
}

func TestMetadataHeader_SetsTheMetadataOfANewRun(t *testing.T) {
	for route, format := range chatProtocols {
		body := fmt.Sprintf(format, harness.Steps("shop__find {}"), "", `,"metadata":{"workspace":"w_2","page":"/body"}`)
		withoutHeader := "{}"
		if route == completions {
			withoutHeader = `{"page":"/body","workspace":"w_2"}`
		}
		for _, test := range []struct {
			header []string
			want   string
		}{
			{[]string{"workspace=w_1"}, `{"workspace":"w_1"}`},
			{[]string{"page=%2Fmy+tasks%3Fa%3D%C3%A9,b=2&workspace=&plan=pro"}, `{"page":"/my tasks?a=é,b=2","workspace":""}`},
			{[]string{""}, "{}"},
			{nil, withoutHeader},
		} {
			harness.Virtual(t, func(t testing.TB) {
				f := newProductFixture(t)
				got := f.do(route, body, test.header...)
				f.wantSent(test.want)
				usesBody := route == completions && test.header == nil
				if isNamed := got.header.Get("Psych-Ignored") == "metadata"; isNamed == usesBody {
					t.Errorf("%s with %q: Psych-Ignored is %q", route, test.header, got.header.Get("Psych-Ignored"))
				}
			})
		}
	}
}

func TestMetadataHeader_AnEditWithoutItInherits(t *testing.T) {
	for want, header := range map[string][]string{`{"workspace":"w_1"}`: nil, `{"page":"2"}`: {"page=2"}, "{}": {""}} {
		harness.Virtual(t, func(t testing.TB) {
			f := newProductFixture(t)
			f.do(aiSDK, fmt.Sprintf(chatProtocols[aiSDK], "hi", "", ""), "workspace=w_1")
			f.do(aiSDK, fmt.Sprintf(chatProtocols[aiSDK], harness.Steps("shop__find {}"), "", ""), header...)
			f.wantSent(want)
		})
	}
}

func numberedEntries(count int) string {
	var entries []string
	for i := range count {
		entries = append(entries, fmt.Sprintf("k%d=v", i))
	}
	return strings.Join(entries, "&")
}

func TestMetadataHeader_BadOneStartsNoRun(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		const malformed = "like a URL's query"
		f := newProductFixture(t)
		for route, format := range chatProtocols {
			for _, test := range []struct {
				header []string
				want   string
			}{
				{[]string{"workspace=a&workspace=b"}, "is repeated"},
				{[]string{"workspace=a&%77orkspace=a"}, "is repeated"},
				{[]string{"workspace=a", "page=b"}, "several Psych-Metadata headers"},
				{[]string{"workspace=a, workspace=b"}, malformed},
				{[]string{`{"workspace":"a"}`}, malformed},
				{[]string{"workspace=a;page=b"}, malformed},
				{[]string{"workspace=%zz"}, malformed},
				{[]string{"%zz=a"}, malformed},
				{[]string{"workspace=é"}, malformed},
				{[]string{"workspace=%ff"}, "bytes of UTF-8"},
				{[]string{"=a"}, "bytes of UTF-8"},
				{[]string{"psych.thread=other"}, "are reserved"},
				{[]string{numberedEntries(15)}, "metadata has 15 entries"},
			} {
				got := f.do(route, fmt.Sprintf(format, "hi", "", ""), test.header...)
				if got.status != http.StatusBadRequest || !strings.Contains(got.body, test.want) {
					t.Errorf("%s with %q: got %d %s, want %q", route, test.header, got.status, got.body, test.want)
				}
			}
		}
		if runs, err := f.runtime.Runs().List(t.Context(), journal.Query{}); err != nil || len(runs) > 0 {
			t.Errorf("got %v, %v", runs, err)
		}
	})
}

// The guide promises 12 entries. AG-UI is the protocol to which the runtime adds the most keys.
func TestMetadataHeader_TwelveEntriesFitBesideTheThread(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newProductFixture(t)
		got := f.do(agUI, fmt.Sprintf(chatProtocols[agUI], "hi", "", ""), numberedEntries(12))
		metadata := f.await(got.run, "completed").Get("metadata").Map()
		if metadata["k11"].Str != "v" || metadata["psych.thread"].Str != "t" {
			t.Errorf("got %v", metadata)
		}
	})
}

func TestMetadataHeader_ApprovalFromAnotherPageKeepsTheRunsValues(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newProductFixture(t)
		message := func(more string) string {
			return fmt.Sprintf(chatProtocols[aiSDK], harness.Steps("shop__refund {}"), more, "")
		}
		waiting := f.do(aiSDK, message(""), "workspace=w_1")
		var request gjson.Result
		for line := range strings.Lines(waiting.body) {
			if chunk := gjson.Parse(strings.TrimPrefix(line, "data: ")); chunk.Get("type").Str == "tool-approval-request" {
				request = chunk
			}
		}
		if !strings.Contains(request.Get("reason").Str, `as set by the caller: {"workspace":"w_1"}`) {
			t.Fatalf("the request for approval does not show the workspace: %s", waiting.body)
		}
		if again := f.do(aiSDK, message(""), "workspace=w_2"); again.run != waiting.run {
			t.Errorf("a repeat got %+v", again)
		}

		approval := fmt.Sprintf(`,{"id":%q,"role":"assistant","parts":[{"type":"dynamic-tool","toolName":"shop__refund","toolCallId":%s,`+
			`"state":"approval-responded","input":{},"approval":{"id":%s,"approved":true}}]}`,
			waiting.run, request.Get("toolCallId").Raw, request.Get("approvalId").Raw)
		// Admission checks the metadata of a new Run again. This request starts none, so only the header's own checks apply.
		for header, want := range map[string]string{
			"psych.thread=other":               "are reserved",
			"page=" + strings.Repeat("a", 513): "at most 512 bytes",
			numberedEntries(17):                "metadata has 17 entries",
		} {
			got := f.do(aiSDK, message(approval), header)
			if got.status != http.StatusBadRequest || !strings.Contains(got.body, want) {
				t.Errorf("an approval with %.40q: got %d %.200s, want %q", header, got.status, got.body, want)
			}
		}
		f.wantSent()

		if got := f.do(aiSDK, message(approval), "workspace=w_2"); got.status != http.StatusOK || got.run != waiting.run {
			t.Fatalf("the approval got %+v", got)
		}
		f.await(waiting.run, "completed")
		f.wantSent(`{"workspace":"w_1"}`)
	})
}
