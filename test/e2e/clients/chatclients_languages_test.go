package clients_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf16"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// asciiJSON formats JSON with every character beyond ASCII escaped, as Python's json.dumps does.
func asciiJSON(format string, args ...any) string {
	var out strings.Builder
	for _, unit := range utf16.Encode([]rune(fmt.Sprintf(format, args...))) {
		if unit < 0x80 {
			out.WriteByte(byte(unit))
		} else {
			fmt.Fprintf(&out, `\u%04x`, unit)
		}
	}
	return out.String()
}

// language holds the texts of a conversation about a payment. search matches only city, which is a value of an enum.
type language struct {
	task, unrelated, search, city, customer, payee, question, answer, memo, done, summary string
}

var languages = map[string]language{
	"Japanese": {
		task:      "佐藤さんに送金してください",
		unrelated: "天気",
		search:    "東京の顧客",
		city:      "東京",
		customer:  "山田太郎",
		payee:     "佐藤",
		question:  "⚠\ufe0f\u3000送金しますか？",
		answer:    "はい、お願いします",
		memo:      "佐藤\u3000花子",
		done:      "送金しました。",
		summary:   "佐藤さんへの送金は完了した。",
	},
	"Arabic": {
		task:      "حوّل المبلغ إلى فاطمة",
		unrelated: "طقس",
		search:    "عملاء بالقاهرة",
		city:      "القاهرة",
		customer:  "محمد علي",
		payee:     "فاطمة",
		question:  "⚠\ufe0f هل أحوّل 1\u202f200 ريال؟",
		answer:    "نعم من فضلك",
		memo:      "حوّل من SA11 إلى SA22",
		done:      "تم التحويل.",
		summary:   "تم تحويل المبلغ إلى فاطمة.",
	},
}

func (l language) payment() string { return asciiJSON(`{"memo":"%s","id":"7\u200c1"}`, l.memo) }

// bank returns a server that escapes its JSON, and stores the arguments of a payment in paid.
func (l language) bank(t *testing.T, paid *atomic.Value) *mcptest.Server {
	others := strings.Repeat(`"`+l.customer+`",`, 1500)
	return mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{
		Name:        "customers",
		Annotations: `{"readOnlyHint":true}`,
		InputSchema: asciiJSON(`{"type":"object","properties":{"city":{"enum":["%s"]}}}`, l.city),
		Call: func(context.Context, mcptest.Call) mcptest.Result {
			return mcptest.Raw(asciiJSON(`{"content":[],"structuredContent":{"names":[%s"%s 71",%[1]s""]}}`, others, l.payee))
		},
	}, mcptest.Tool{
		Name:        "pay",
		Annotations: `{"destructiveHint":true}`,
		Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			paid.Store(string(call.Arguments))
			return mcptest.Raw(asciiJSON(`{"content":[{"type":"text","text":"paid"}],"structuredContent":{"to":"%s"}}`, l.payee))
		},
	}))
}

// model returns a model that escapes its arguments, and checks each message that it reads. After the payment, it rejects
// requests as too large until they have a summary.
func (l language) model(t *testing.T) func(mcptest.ModelRequest) mcptest.ModelAnswer {
	steps := []struct{ reads, tool, arguments string }{
		{l.task, "list_tools", asciiJSON(`{"search":"%s"}`, l.unrelated)},
		{"in the language of the tools", "list_tools", asciiJSON(`{"search":"%s"}`, l.search)},
		{`city: "` + l.city + `"`, "get_tool_info", `{"server":"bank","tool":"customers"}`},
		{`["` + l.city + `"]`, "call_tool", asciiJSON(`{"server":"bank","tool":"customers","arguments":{"city":"%s"}}`, l.city)},
		{l.customer, "read_tool_output", asciiJSON(`{"handle":"HANDLE","grep":"%s"}`, l.payee)},
		{l.payee + " 71", "ask_user", asciiJSON(`{"question":"%s"}`, l.question)},
		{l.answer, "call_tool", `{"server":"bank","tool":"pay","arguments":` + l.payment() + `}`},
		{reads: "paid\n" + `{"to":"` + l.payee + `"}`},
	}
	var requests atomic.Int64
	return func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		last := request.Messages[len(request.Messages)-1].Content
		i := int(requests.Add(1)) - 1
		switch {
		case len(request.Tools) == 0:
			if !strings.Contains(request.Messages[0].Content, "language of the conversation") || strings.Contains(last, `\u`) {
				t.Errorf("the request for a summary names no language, or has escapes: %.2000v", request.Messages)
			}
			return mcptest.Say(l.summary)
		case strings.Contains(fmt.Sprint(request.Messages), l.summary):
			return mcptest.Say(l.summary)
		case i >= len(steps):
			return mcptest.ModelFailure(http.StatusBadRequest, "This model's maximum context length is exceeded")
		}
		step := steps[i]
		if !strings.Contains(last, step.reads) || strings.Contains(last, `\u`) {
			t.Errorf("in turn %d the model read %.500q, want %q and no escapes", i+1, last, step.reads)
		}
		if step.tool == "" {
			return mcptest.Say(l.done)
		}
		if handle := regexp.MustCompile(`handle\W+([\w-]+)`).FindStringSubmatch(last); handle != nil {
			step.arguments = strings.Replace(step.arguments, "HANDLE", handle[1], 1)
		}
		return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("call_", i), Name: step.tool, Arguments: step.arguments})
	}
}

// A conversation passes through a search, a large result, a question, an approval and a summary.
func TestLanguages_UsersAndModelsReadLetters(t *testing.T) {
	for name, l := range languages {
		t.Run(name, func(t *testing.T) {
			var paid atomic.Value
			bank := spec.Server{Name: "bank", URL: l.bank(t, &paid).URL(), Preload: new(false)}
			version := harness.Agent(t, func(s *spec.Spec) { s.AskUser = true }, bank)
			f := newChatFixture(t, func(o *httpapi.Options) {
				o.Specs = func() map[string]spec.Version { return map[string]spec.Version{"agent": version} }
			})
			f.model.AnswerWith(l.model(t))
			var messages []map[string]string
			say := func(text, want string) (run string) {
				t.Helper()
				messages = append(messages, map[string]string{"role": "user", "content": text})
				body, _ := json.Marshal(map[string]any{"model": "agent", "messages": messages})
				reply := f.do("ann", completions, string(body))
				shown := gjson.Get(reply.body, "choices.0.message.content").Str
				if !strings.Contains(shown, want) {
					t.Fatalf("the user got %s, want %q", reply.body, want)
				}
				// The client's copy of the question is as release 0.10.0 sent it.
				messages = append(messages, map[string]string{"role": "assistant", "content": strings.ReplaceAll(shown, "\ufe0f", `\ufe0f`)})
				return reply.run
			}

			say(l.task, l.question)
			run := say(l.answer, `Allow the call with {"memo":"`+l.memo+`","id":"7\u200c1"}?`)
			f.do("cho", "POST /v1/runs/"+run+"/approve", "{}")
			f.awaitStatus(run, journal.Status(journal.StateCompleted))
			if got := paid.Load(); got != l.payment() {
				t.Errorf("the server received %s, want %s", got, l.payment())
			}
			f.awaitRecord(say(l.task, l.summary), journal.TypeContextCompacted)

			if records := f.do("cho", "GET /v1/runs/"+run+"/records", "").body; !strings.Contains(records, asciiJSON(`"structured":{"to":"%s"}`, l.payee)) {
				t.Error("the stored structured result lost its escapes")
			}
			recorded, err := evalcase.Export(t.Context(), f.runs.Store(), run)
			if copies := strings.Count(string(recorded), "names"); err != nil || copies != 1 {
				t.Errorf("a recorded case has %d copies of the large result (%v)", copies, err)
			}
		})
	}
}

func TestLanguages_ParentReadsSubAgentsOutputAsLetters(t *testing.T) {
	clerk := spec.Spec{Name: "clerk", Model: spec.Model{Model: "m"}, OutputSchema: `{"type":"object"}`}
	version := harness.Agent(t, func(s *spec.Spec) { s.Agents = []spec.Agent{{Name: "clerk", Description: "Finds.", Spec: &clerk}} })
	f := newChatFixture(t, func(o *httpapi.Options) {
		o.Specs = func() map[string]spec.Version { return map[string]spec.Version{"agent": version} }
	})
	f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		switch last := request.Messages[len(request.Messages)-1].Content; last {
		case "start":
			return mcptest.Ask(mcptest.ModelCall{ID: "c", Name: "clerk", Arguments: `{"task":"find"}`})
		case "find":
			return mcptest.Say(asciiJSON(`{"name":"山田"}`))
		default:
			return mcptest.Say(last)
		}
	})
	contains(t, f.do("ann", completions, `{"model":"agent","messages":[{"role":"user","content":"start"}]}`).body, "山田")
}
