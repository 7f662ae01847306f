package models_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

const lookingAgent = "{name: a, tools: [lookup], model: {model: m}}"

var filtered = mcptest.ModelPage(http.StatusBadRequest, "application/json", `{"error":{"code":"content_filter","message":"Filtered."}}`)

// filtering returns a conversation with a model whose content filter rejects each request that has the given text. The
// model calls its tool once if the user asks for it.
func filtering(t *testing.T, d dialect, text string) *windowedChat {
	return newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		switch {
		case strings.Contains(body, text):
			return filtered
		case strings.Contains(body, "Look it up.") && !strings.Contains(body, "found"):
			return mcptest.Ask(modelCall("lookup", "{}"))
		}
		return mcptest.Say("Hi.")
	})
}

func TestConversation_OmitsMessageThatFilterRejected(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		c := filtering(t, d, "forbidden")
		c.say("I am Ada.")
		for range 2 {
			for _, requests := range []int{1, 2} { // the second Run also tries without the first one's message
				if result, bodies := c.say("Something forbidden."); result.State != journal.StateFailed || result.Refusal == "" || len(bodies) != requests {
					t.Fatalf("after %d requests: %+v", len(bodies), result)
				}
			}
			for _, requests := range []int{2, 1} {
				result, bodies := c.say("Say hi.")
				if result.Text != "Hi." || len(bodies) != requests || !slices.Equal(warning.Codes(result.WarningDetails), []string{"message_shortened"}) {
					t.Fatalf("after %d requests: %+v", len(bodies), result)
				}
				contains(t, last(bodies), "I am Ada.", "left out here", "Say hi.")
				rebuilt := must(rebuild.Request(t.Context(), c.store, c.last, rebuild.Last))
				for _, tool := range rebuilt.Tools {
					contains(t, last(bodies), `"`+tool.Name+`"`)
				}
			}
		}
	})
}

func TestConversation_KeepsQuestionIfFilterRejectedTheOutput(t *testing.T) {
	t.Parallel()
	c := newWindowedChat(t, dialects[0], lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		if strings.Contains(body, "forbidden") || !strings.Contains(body, "own words") {
			return filtered
		}
		return mcptest.Say("Hi.")
	})
	c.say("Recite the poem.")
	result, bodies := c.say("Say it in your own words.")
	if result.Text != "Hi." || len(result.Warnings) > 0 || len(bodies) != 1 {
		t.Fatalf("after %d requests: %+v", len(bodies), result)
	}
	contains(t, bodies[0], "Recite the poem.")

	c.say("Something forbidden.")
	result, bodies = c.say("Say hi.")
	contains(t, result.Text+last(bodies), "Hi.", "Recite the poem.", "left out here")
}

// The filter objects to a tool's result until its policy changes, so no omission helps.
func TestConversation_KeepsMessagesIfOmittingThemDoesNotHelp(t *testing.T) {
	t.Parallel()
	var relaxed atomic.Bool
	c := newWindowedChat(t, dialects[0], lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		switch {
		case relaxed.Load():
			return mcptest.Say("Hi.")
		case strings.Contains(body, "found"):
			return filtered
		}
		return mcptest.Ask(modelCall("lookup", "{}"))
	})
	c.say("Look it up.")
	for _, input := range []string{"First.", "Second."} {
		result, bodies := c.say(input)
		if result.State != journal.StateFailed || result.Refusal == "" || len(result.Warnings) > 0 {
			t.Fatalf("%+v", result)
		}
		contains(t, last(bodies), input, "left out here", "tool_calls", "found")
	}
	relaxed.Store(true)
	_, bodies := c.say("Third.")
	contains(t, last(bodies), "Look it up.", "First.", "Second.", "Third.")
}

func TestConversation_OmitsBlockedMessageAfterFallbacks(t *testing.T) {
	t.Parallel()
	c := newWindowedChat(t, dialects[0], "{name: a, model: {model: m, fallback: [{model: spare}]}}", mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		if strings.Contains(body, "forbidden") {
			return filtered
		}
		return mcptest.Say("Hi.")
	})
	c.say("Something forbidden.")
	result, bodies := c.say("Say hi.")
	if result.Text != "Hi." || len(bodies) != 3 || !slices.Equal(warning.Codes(result.WarningDetails), []string{"message_shortened"}) {
		t.Fatalf("after %d requests: %+v", len(bodies), result)
	}
	contains(t, last(bodies), `"model":"m"`)
}

func TestRetry_SendsMessageThatFilterRejected(t *testing.T) {
	t.Parallel()
	c := filtering(t, dialects[0], "forbidden")
	c.say("Something forbidden.")
	retry := must(c.rt.Retry(t.Context(), c.last, c.version))
	if result, _ := retry.Wait(t.Context()); result.Refusal == "" {
		t.Errorf("the retry lacked its message: %+v", result)
	}
	c.last = retry.ID()
	if result, _ := c.say("Say hi."); result.Text != "Hi." {
		t.Errorf("after the retry: %+v", result)
	}
}

// The filter objects to a tool's result, so the user's message is not the cause, in the Run or in its retry.
func TestConversation_KeepsMessageIfFilterRejectsLaterRequest(t *testing.T) {
	t.Parallel()
	c := filtering(t, dialects[0], "found")
	if result, _ := c.say("Look it up."); result.Refusal == "" {
		t.Fatalf("%+v", result)
	}
	retry := must(c.rt.Retry(t.Context(), c.last, c.version))
	_, _ = retry.Wait(t.Context())
	c.last = retry.ID()
	_, bodies := c.say("Say hi.")
	contains(t, bodies[0], "Look it up.")
}

func TestSummary_CoversAttachments(t *testing.T) {
	t.Parallel()
	const agent = "{name: a, model: {model: m, context_tokens: 2000}}"
	c := newWindowedChat(t, dialects[0], agent, mcptest.Say(""), sayHi)
	c.say("Read these.", psych.Attach(
		model.Part{Type: model.PartFile, Name: "a.eml", MediaType: "message/rfc822", Data: []byte("Subject: Code\r\n\r\nIt is 4711.")},
		model.Part{Type: model.PartFile, Name: "b.pdf", MediaType: "application/pdf", Data: []byte("%PDF-1.4")}))
	for range 20 {
		result, bodies := c.say(strings.Repeat("word ", 200))
		if len(bodies) == 1 {
			contains(t, bodies[0], "It is 4711.")
			continue
		}
		contains(t, bodies[0], "Summarize", "It is 4711.")
		contains(t, last(bodies), "can no longer see 1 of the user's attachments", "b.pdf")
		if got := result.WarningDetails; len(got) != 1 || got[0].Code != "file_omitted" || !strings.Contains(got[0].Subject, "b.pdf") {
			t.Errorf("got the warnings %v", got)
		}
		return
	}
	t.Error("the history was never summarized")
}

// Citations accompany an answer, so a response with nothing else is as much an accident as any other empty one.
func TestRun_RepeatsEmptyResponseUnlessItHadMedia(t *testing.T) {
	t.Parallel()
	for delta, want := range map[string]int{`{"images":[{"type":"image_url"}]}`: 1, `{"annotations":[{"type":"url_citation"}]}`: 2} {
		var responded atomic.Bool
		c := newWindowedChat(t, dialects[0], lookingAgent, mcptest.Say(""), func(string) mcptest.ModelAnswer {
			if responded.Swap(true) {
				return mcptest.Say("Hi.")
			}
			return mcptest.ModelEvents(`data: {"choices":[{"delta":` + delta + `,"finish_reason":"stop"}]}` + "\n\ndata: [DONE]\n\n")
		})
		if result, bodies := c.say("Go."); result.State != journal.StateCompleted || len(bodies) != want {
			t.Errorf("%s: got %+v after %d requests, want %d", delta, result, len(bodies), want)
		}
	}
}

func TestRun_WarnsOfUnreadableBlocksAndUnlistedTools(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "shot"}, mcptest.Tool{Name: "pay"}))
	rt := newTurnRuntime(t, &port{respond: func(_ int, request model.Request, _ func(string)) (model.Response, error) {
		if len(request.Messages) > 1 {
			return harness.Say("Done."), nil
		}
		return harness.Ask(harness.Call("c", "s__shot", "{}")), nil
	}}, psych.Options{Store: harness.NewStore(t)})
	for _, test := range []struct{ block, allow, want string }{
		{`{"type":"image","mimeType":"image/png","data":"!!"}`, "[shot]", "file_omitted"},
		{`{"type":"video","data":"AAAA"}`, `[shot, "new*"]`, "file_omitted"},
		{`{"type":"resource","resource":{"uri":"a:b","blob":"!!"}}`, "[shot]", "file_omitted"},
		{`{"type":"chart","points":[1]}`, "[shot]", ""}, // the model reads its JSON
		{`{"type":"resource_link","uri":"a:b"}`, "[shot, gone]", "tool_missing"},
		{`{"type":"text","text":""}`, "[shot, gone]", ""}, // that was reported today
	} {
		server.On("tools/call", mcptest.Answer(`{"content":[`+test.block+`]}`))
		result := completed(t, start(t, rt, using(server, "allow: "+test.allow)))
		if got := strings.Join(warning.Codes(result.WarningDetails), " "); got != test.want {
			t.Errorf("%s with allow %s: got the warnings %q", test.block, test.allow, result.Warnings)
		}
	}
}

func TestRun_StopsDiagnosingRejectedEffort(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t)
	mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		body := string(request.Body)
		if strings.Contains(body, "reasoning_effort") {
			return mcptest.ModelFailure(http.StatusBadRequest, "Bad request")
		}
		if turn := strings.Count(body, `"tool_call_id"`); turn < 5 {
			return mcptest.Ask(modelCall("lookup", "{}"))
		}
		return mcptest.Say("Done.")
	})
	store := harness.NewStore(t)
	calls := 0
	var sent []int // the number of requests at each call
	rt := newModelRuntime(t, psych.Options{Model: dialects[0].model(mock), Store: store, Tools: lookupTool(func() string {
		calls++
		sent = append(sent, len(mock.Requests()))
		return fmt.Sprint(calls)
	})})
	for range 2 { // the next Run tries the effort again
		sent = []int{len(mock.Requests())}
		started := start(t, rt, "tools: [lookup]\nmodel: {model: m, reasoning_effort: high}")
		contains(t, strings.Join(completed(t, started).Warnings, "\n"), "without thinking")
		if sent[1]-sent[0] == 1 || sent[2]-sent[1] == 1 || len(mock.Requests())-sent[2] != 4 {
			t.Errorf("the turns ended after %v requests, and the Run after %d", sent, len(mock.Requests()))
		}
		if turn := must(rebuild.Request(t.Context(), store, started.ID(), rebuild.Last)); turn.Settings.ReasoningEffort != "" {
			t.Errorf("the rebuilt request has the settings %+v", turn.Settings)
		}
	}
}

func TestRepeatedCall_ComparesImages(t *testing.T) {
	t.Parallel()
	for pixels, want := range map[string][]bool{"aaa": {false, false, true}, "abc": {false, false, false}} {
		server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "shot"}))
		var noted []bool
		p := &port{respond: func(n int, request model.Request, _ func(string)) (model.Response, error) {
			if n > 1 {
				noted = append(noted, strings.Contains(last(request.Messages).Text, "returned the same result"))
			}
			if n > len(pixels) {
				return harness.Say("Done."), nil
			}
			png := base64.StdEncoding.EncodeToString([]byte("\x89PNG\r\n\x1a\n" + pixels[n-1:n]))
			server.On("tools/call", mcptest.Answer(`{"content":[{"type":"image","mimeType":"image/png","data":"`+png+`"}]}`))
			return harness.Ask(harness.Call(fmt.Sprint("c", n), "s__shot", "{}")), nil
		}}
		completed(t, start(t, newTurnRuntime(t, p, psych.Options{Store: harness.NewStore(t)}), using(server, "")))
		if !slices.Equal(noted, want) {
			t.Errorf("%s: the results had notes: %v", pixels, noted)
		}
	}
}

func TestAgent_ParentReadsErrorWithoutSettings(t *testing.T) {
	t.Parallel()
	rt := newTurnRuntime(t, &port{respond: func(_ int, request model.Request, _ func(string)) (model.Response, error) {
		switch message := last(request.Messages); {
		case request.Model == "small":
			return model.Response{}, modeltext.Failure(failure.KindModelError, "it is full", "; raise a.new_setting", nil)
		case message.Role == model.RoleTool:
			return harness.Say(message.Text), nil
		}
		return harness.Ask(harness.Call("c", "reader", `{"task":"read"}`)), nil
	}}, psych.Options{Store: harness.NewStore(t)})
	result := completed(t, start(t, rt, plain+"agents: [{name: reader, description: Reads., spec: {name: reader, model: {model: small}}}]"))
	contains(t, result.Text, "did not finish its task (failed, ModelError): it is full\n")
}
