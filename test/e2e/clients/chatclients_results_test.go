package clients_test

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
)

// toolProtocol holds one protocol's JSON for client tools.
type toolProtocol struct {
	// tools is the format of the fields that offer a tool. Its argument is the tool's name.
	tools string
	// result is the format of the messages with a call and its result. Its arguments are the Run, the call and the text.
	result string
	// user is the format of a second user message.
	user string
	// systemMessage and systemField are the formats of the protocol's system message; one of them shows nothing.
	systemMessage, systemField string
}

var toolProtocols = map[string]toolProtocol{
	completions: {
		tools:         `,"tools":[{"type":"function","function":{"name":%q}}]`,
		result:        `,{"role":"assistant","tool_calls":[{"id":%[2]q}]},{"role":"tool","tool_call_id":%[2]q,"content":%[3]q}`,
		user:          `,{"role":"user","content":%q}`,
		systemMessage: `,{"role":"system","content":%q}`, systemField: "%.0s",
	},
	agUI: {
		tools:         `,"tools":[{"name":%q}]`,
		result:        `,{"id":"%[1]s-1","role":"assistant","toolCalls":[{"id":%[2]q}]},{"id":"x","role":"tool","toolCallId":%[2]q,"content":%[3]q}`,
		user:          `,{"id":"n","role":"user","content":%q}`,
		systemMessage: "%.0s", systemField: `,"context":[{"description":"Page","value":%q}]`,
	},
	aiSDK: {
		tools:         `,"tools":{%q:{}}`,
		result:        `,{"id":%q,"role":"assistant","parts":[{"type":"tool-x","toolCallId":%q,"state":"output-available","output":%q}]}`,
		user:          `,{"id":"n","role":"user","parts":[{"type":"text","text":%q}]}`,
		systemMessage: "%.0s", systemField: `,"system":%q`,
	},
}

var waitID = regexp.MustCompile(`run_\w+-\d+-w\d+`)

// send sends a first user message, further messages and further fields to a thread. Each request has a new AG-UI run ID.
func (f *chatFixture) send(route, thread, first, messages, fields string) chatReply {
	f.t.Helper()
	f.requests++
	ids := strings.NewReplacer(`"t"`, `"`+thread+`"`, `"r"`, fmt.Sprintf(`"r%d"`, f.requests))
	return f.do("ann", route, fmt.Sprintf(ids.Replace(chatProtocols[route]), first, messages, fields), "Psych-Thread", thread)
}

// lastRequest returns the system prompt of the model's latest request, its other messages, and its client tools.
func (f *chatFixture) lastRequest() (system, history, tools string) {
	requests := f.model.Requests()
	return describe(requests[len(requests)-1])
}

func TestResult_PrecedesNextMessage(t *testing.T) {
	f := newChatFixture(t)
	for _, test := range [][2]string{{completions, ""}, {completions, "a"}, {agUI, "b"}, {aiSDK, "c"}} {
		route, thread, p := test[0], test[1], toolProtocols[test[0]]
		waiting := f.send(route, thread, "locate", "", fmt.Sprintf(p.tools, "locate"))
		result := fmt.Sprintf(p.result, waiting.run, waitID.FindString(waiting.body), "Oslo")
		if got := f.send(route, thread, "locate", result+fmt.Sprintf(p.user, "hello"), fmt.Sprintf(p.tools, "not valid")); got.status != http.StatusBadRequest {
			t.Errorf("%v: an invalid tool got %d %s", test, got.status, got.body)
		}
		f.awaitStatus(waiting.run, journal.StatusSuspended)
		before := len(f.model.Requests())
		got := f.send(route, thread, "locate", result+fmt.Sprintf(p.user, "hello"), "")
		if _, history, _ := f.lastRequest(); history != "locate|null|Oslo|hello" || len(f.model.Requests()) != before+1 || !strings.Contains(got.body, "hello") {
			t.Errorf("%v: the model read %q in %d requests, and the client %s", test, history, len(f.model.Requests())-before, got.body)
		}
		records, err := f.runs.Records(t.Context(), got.run, 0)
		if err != nil {
			t.Fatal(err)
		}
		if state, _ := journal.Fold(slices.Values(records)); len(state.Labels) != 1 {
			t.Errorf("%v: the result has the labels %v", test, state.Labels)
		}
	}
}

func TestAnswer_PrecedesNextMessage(t *testing.T) {
	f := newChatFixture(t)
	p := toolProtocols[aiSDK]
	waiting := f.send(aiSDK, "t", "ask", "", "")
	f.send(aiSDK, "t", "ask", fmt.Sprintf(p.result, waiting.run, waitID.FindString(waiting.body), "blue")+fmt.Sprintf(p.user, "hello"), "")
	if _, history, _ := f.lastRequest(); history != "ask|null|blue|hello" {
		t.Errorf("the model read %q", history)
	}
}

func TestResult_ReplacesContextAndTools(t *testing.T) {
	f := newChatFixture(t)
	for route, p := range toolProtocols {
		for thread, next := range map[string][2]string{"replaced": {"cart", "pay"}, "repeated": {"home", "locate"}, "omitted": {}} {
			thread += route[len(route)-2:]
			send := func(messages, page, tool string) chatReply {
				if page == "" {
					return f.send(route, thread, "locate", messages, "")
				}
				return f.send(route, thread, "locate", fmt.Sprintf(p.systemMessage, page)+messages, fmt.Sprintf(p.systemField, page)+fmt.Sprintf(p.tools, tool))
			}
			waiting := send("", "home", "locate")
			got := send(fmt.Sprintf(p.result, waiting.run, waitID.FindString(waiting.body), "Oslo"), next[0], next[1])
			want, replaced := [2]string{"home", "locate"}, next[0] == "cart"
			if replaced {
				want = next
			}
			system, _, tools := f.lastRequest()
			if got.run != waiting.run || !strings.Contains(system, want[0]) || replaced && strings.Contains(system, "home") || tools != "client__"+want[1] {
				t.Errorf("%s: the model got %q and the tools %q; the client got %s", thread, system, tools, got.body)
			}
			records, _ := f.runs.Records(t.Context(), got.run, 0)
			for _, record := range records {
				if resumed, ok := record.Entry.(journal.Resumed); ok && (resumed.Context != nil) != replaced {
					t.Errorf("%s: the recorded context is %v", thread, resumed.Context)
				}
			}
		}
	}
}

// Open WebUI sends its built-in tools, and LibreChat its sampling settings, with every message.
func TestIgnoredFields_AreNamed(t *testing.T) {
	f := newChatFixture(t)
	builtIn := strings.Repeat(`{"type":"function","function":{"name":"get_current_timestamp","parameters":{"type":"object","properties":{}}}},`, 34)
	plain := strings.NewReplacer("support", "plain").Replace
	for _, test := range [][3]string{
		{completions, `,"stream_options":{"include_usage":true},"tools":[` + builtIn + `{"type":"custom"}]`, "tools"},
		{completions, `,"user":"u","temperature":0.2,"max_tokens":5,"stop":["User:"],"top_p":1,"top k\r\n":3`, "max_tokens, stop, temperature, top_k__"},
		{completions, `,"tool_choice":"auto","n":1`, ""},
		{agUI, `,"state":{},"context":[],"tools":[{"name":"locate"}],"forwardedProps":{"a":1}`, "forwardedProps, tools"},
		{aiSDK, `,"model":"other","tools":{"locate":{}}`, "model, tools"},
	} {
		got := f.do("ann", plain(test[0]), plain(fmt.Sprintf(strings.Replace(chatProtocols[test[0]], `"t"`, `"`+test[2]+`"`, 1), "hi", "", test[1])))
		if _, _, tools := f.lastRequest(); got.status != http.StatusOK || got.header.Get("Psych-Ignored") != test[2] || tools != "" {
			t.Errorf("%s: got %d, the tools %q and %q ignored, want %q: %s", test[0], got.status, tools, got.header.Get("Psych-Ignored"), test[2], got.body)
		}
	}
	got := f.send(completions, "", "hi", "", fmt.Sprintf(toolProtocols[completions].tools, "locate")+`,"tool_choice":"none"`)
	if _, _, tools := f.lastRequest(); tools != "" || got.header.Get("Psych-Ignored") != "tool_choice, tools" {
		t.Errorf("tool_choice none: the model got %q, and the client %v", tools, got.header)
	}
	const structured = `{"model":"structured","messages":[{"role":"user","content":"json"}],"response_format":{"type":"json_object"}}`
	if got := f.do("ann", completions, structured); got.status != http.StatusOK {
		t.Errorf("a format that the Spec meets got %d %s", got.status, got.body)
	}
}

func TestResponsesAPI_PointsToChatCompletions(t *testing.T) {
	got := newChatFixture(t).do("ann", "POST /v1/responses", `{"model":"support","input":"hi"}`)
	if got.status != http.StatusNotFound || !strings.Contains(gjson.Get(got.body, "error.message").Str, "client.chat.completions.create") {
		t.Errorf("got %d %s", got.status, got.body)
	}
}
