package models_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestRun_MakesNoCallOfRefusedResponse(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		for _, reason := range []string{"refusal", "content_filter"} {
			if d.name == "responses" && reason == "refusal" {
				continue // that API has no such reason
			}
			var responded atomic.Bool
			c := newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(string) mcptest.ModelAnswer {
				if responded.Swap(true) {
					return mcptest.Say("Hi.")
				}
				return mcptest.Ask(modelCall("lookup", "{}"), modelCall("lookup", `{"a`)).Finishes(reason)
			})
			if result, bodies := c.say("Go."); result.State != journal.StateFailed || result.Refusal == "" || len(bodies) != 1 {
				t.Errorf("%s: after %d requests: %+v", reason, len(bodies), result)
			}
			if result, bodies := c.say("Say hi."); result.Text != "Hi." || len(bodies) != 1 || strings.Contains(bodies[0], "found") {
				t.Errorf("%s: the next message got %+v with the requests %s", reason, result, bodies)
			}
		}
	})
}

// refusing returns a conversation with a model that ends with Claude's stop reason if a request has the word "forbidden".
// It first writes the text partial.
func refusing(t *testing.T, d dialect, partial string) *windowedChat {
	return newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		if strings.Contains(body, "forbidden") {
			return mcptest.Say(partial).Finishes("refusal")
		}
		return mcptest.Say("Hi.")
	})
}

// send is like say, but does not compare the streamed text with the answer, which a failed Run lacks.
func (c *windowedChat) send(input string) psych.Result {
	c.t.Helper()
	var options []psych.StartOption
	if c.last != "" {
		options = append(options, psych.Following(c.last))
	}
	started := must(c.rt.Start(c.t.Context(), modelAcme, c.version, input, options...))
	c.last = started.ID()
	result, _ := started.Wait(c.t.Context())
	return result
}

func TestConversation_OmitsMessageThatClaudeRefused(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		if d.name == "responses" {
			return // that API has no such stop reason
		}
		for _, partial := range []string{"", "Step one", "The forbidden steps"} {
			c := refusing(t, d, partial)
			c.say("I am Ada.")
			if result := c.send("Something forbidden."); result.State != journal.StateFailed || result.Refusal == "" {
				t.Fatalf("%q: %+v", partial, result)
			}
			result := c.send("Say hi.")
			if result.Text != "Hi." || !slices.Contains(warning.Codes(result.WarningDetails), "message_shortened") {
				t.Fatalf("%q: %+v", partial, result)
			}
			c.bodies = nil
			_, bodies := c.say("Again.")
			contains(t, bodies[0], "I am Ada.", "left out here", "Say hi.")
			if len(bodies) != 1 || (partial == "Step one" && !strings.Contains(bodies[0], partial)) {
				t.Errorf("%q: got the requests %s", partial, bodies)
			}
		}
	})
}

// LiteLLM reports Claude's refusal as content_filter. After some output, a filter probably objects to that output instead.
func TestConversation_OmitsMessageOnlyIfFilterLeftNoOutput(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		if d.name == "anthropic" {
			return // that API has no such stop reason
		}
		for _, test := range []struct {
			output mcptest.ModelAnswer
			want   journal.RunState
		}{
			{mcptest.Say(""), journal.StateCompleted},
			{mcptest.Say("Step one"), journal.StateFailed},
			{mcptest.Ask(modelCall("lookup", "{}")), journal.StateFailed},
		} {
			c := newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
				if strings.Contains(body, "forbidden") {
					return test.output.Finishes("content_filter")
				}
				return mcptest.Say("Hi.")
			})
			c.send("Something forbidden.")
			if result := c.send("Say hi."); result.State != test.want {
				t.Errorf("got %+v, want the state %s", result, test.want)
			}
		}
	})
}

func TestConversation_KeepsResultThatCausesRefusal(t *testing.T) {
	t.Parallel()
	c := newWindowedChat(t, dialects[0], lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		if strings.Contains(body, "found") {
			return mcptest.Say("").Finishes("refusal")
		}
		return mcptest.Ask(modelCall("lookup", "{}"))
	})
	for _, input := range []string{"Look it up.", "Say hi."} {
		if result := c.send(input); result.State != journal.StateFailed || result.Refusal == "" {
			t.Errorf("%s: %+v", input, result)
		}
	}
	if strings.Count(last(c.bodies), "found") != 1 {
		t.Errorf("the last request should have the one result: %s", last(c.bodies))
	}
}

// OpenAI's refusal is an ordinary message, after which the conversation continues.
func TestConversation_KeepsMessageThatModelDeclinedInWords(t *testing.T) {
	t.Parallel()
	for _, d := range dialects[:2] {
		c := newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(string) mcptest.ModelAnswer { return mcptest.Refuse("I will not.") })
		c.say("Something forbidden.")
		if _, bodies := c.say("Please."); len(bodies) != 1 {
			t.Errorf("%s: %d requests", d.name, len(bodies))
		}
	}
}

// The retry's answer has the position of the refused response, but is no suspect.
func TestRetry_DoesNotInheritMarkOfRefusedResponse(t *testing.T) {
	t.Parallel()
	var responded atomic.Bool
	c := newWindowedChat(t, dialects[0], lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		switch {
		case !responded.Swap(true):
			return mcptest.Say("Step one").Finishes("refusal")
		case strings.Contains(body, "forbidden"):
			return filtered
		}
		return mcptest.Say("The answer.")
	})
	c.send("A question.")
	retry := must(c.rt.Retry(t.Context(), c.last, c.version))
	must(retry.Wait(t.Context()))
	c.last = retry.ID()
	c.send("Something forbidden.")
	_, bodies := c.say("Say hi.")
	contains(t, last(bodies), "A question.", "The answer.", "left out here")
}

func TestConversation_OmitsStoppedResponseThatFilterRejects(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		for _, cause := range []string{"Verse", "Shorter"} {
			c := newWindowedChat(t, d, lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
				switch {
				case strings.Contains(body, cause):
					return filtered
				case strings.Contains(body, "Say hi."):
					return mcptest.Say("Hi.")
				}
				return mcptest.Say("Verse " + strings.Repeat("one ", 20)).IdlesAfter(8)
			})
			streaming := make(chan struct{}, 100)
			started := must(c.rt.Start(t.Context(), modelAcme, c.version, "Sing.", psych.OnText(func(string) { streaming <- struct{}{} })))
			<-streaming
			started.Cancel()
			_, _ = started.Wait(t.Context())
			c.last = started.ID()

			if result := c.send("Shorter, please."); result.Refusal == "" {
				t.Fatalf("%s: %+v", cause, result)
			}
			result, bodies := c.say("Say hi.")
			if result.Text != "Hi." || len(result.WarningDetails) != 1 {
				t.Fatalf("%s: %+v", cause, result)
			}
			harmless := map[string]string{"Verse": "Shorter, please.", "Shorter": "Verse"}[cause]
			contains(t, last(bodies), "Sing.", harmless, "left out here")
		}
	})
}

func TestSummary_OmitsBlockedMessage(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		block := filtered
		if d.name == "anthropic" {
			block = mcptest.Say("").Finishes("refusal")
		}
		c := newWindowedChat(t, d, "{name: a, model: {model: m, context_tokens: 3000}}", mcptest.Say(""), func(body string) mcptest.ModelAnswer {
			switch {
			case strings.Contains(body, "forbidden"):
				return block
			case strings.Contains(body, "Summarize") && strings.Contains(body, "4711"):
				return mcptest.Say("The code is 4711.")
			}
			return mcptest.Say("Hi.")
		})
		c.say(strings.Repeat("word ", 400) + "My code is 4711.")
		c.say(strings.Repeat("forbidden ", 700))
		result, bodies := c.say(strings.Repeat("more ", 500))
		if result.Text != "Hi." || !slices.Equal(warning.Codes(result.WarningDetails), []string{"message_shortened"}) {
			t.Fatalf("after %d requests: %+v", len(bodies), result)
		}
		contains(t, bodies[0], "Summarize")
		contains(t, last(bodies), "The code is 4711.")
		if result, bodies = c.say("Say hi."); result.Text != "Hi." || len(bodies) != 1 {
			t.Errorf("after %d requests: %+v", len(bodies), result)
		}
	})
}

// The filter comes before the check of the length, so the overflow shows only once the blocked message is omitted.
func TestConversation_CompactsIfRequestWithoutBlockedMessageOverflows(t *testing.T) {
	t.Parallel()
	c := newWindowedChat(t, dialects[0], lookingAgent, mcptest.Say(""), func(body string) mcptest.ModelAnswer {
		switch {
		case strings.Contains(body, "forbidden"):
			return filtered
		case len(body) > 12_000:
			return pastWindow["known wording"]
		}
		return mcptest.Say("Hi.")
	})
	c.say(strings.Repeat("word ", 1000))
	c.say(strings.Repeat("word ", 1000))
	c.say("Something forbidden.")
	result, bodies := c.say(strings.Repeat("more ", 600))
	if result.Text != "Hi." {
		t.Fatalf("after %d requests: %+v", len(bodies), result)
	}
	contains(t, last(bodies), strings.Repeat("more ", 600))
}
