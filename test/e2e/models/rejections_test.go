package models_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

const lookingAgent = "{name: a, tools: [lookup], model: {model: m}}"

// filtering returns a conversation with a model whose content filter rejects each request that has the given text. The
// model calls its tool once if the user asks for it.
func filtering(t *testing.T, d dialect, text string) *windowedChat {
	return newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		switch {
		case strings.Contains(body, text):
			return mcptest.ModelPage(http.StatusBadRequest, "application/json", `{"error":{"code":"content_filter","message":"Filtered."}}`)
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
			if result, bodies := c.say("Something forbidden."); result.State != journal.StateFailed || len(bodies) != 1 {
				t.Fatalf("after %d requests: %+v", len(bodies), result)
			}
			for range 2 {
				result, bodies := c.say("Say hi.")
				if result.Text != "Hi." || len(result.Warnings) == 0 || len(bodies) != 1 {
					t.Fatalf("after %d requests: %+v", len(bodies), result)
				}
				contains(t, bodies[0], "I am Ada.", "left out here", "Say hi.")
			}
		}
	})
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
	contains(t, last(bodies), "Look it up.")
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
