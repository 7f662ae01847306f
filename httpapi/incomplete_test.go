package httpapi_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// partialStory is what the model of [newStoryteller] writes before it stalls.
const partialStory = "Once upon a time"

// newStoryteller returns a fixture whose model stalls in its first response to "story", and otherwise says "The end."
func newStoryteller(t *testing.T) *fixture {
	s := newFixture(t)
	var started atomic.Bool
	s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if request.Messages[len(request.Messages)-1].Content == "story" && !started.Swap(true) {
			return mcptest.Say(partialStory + " there was more").IdlesAfter(3)
		}
		return mcptest.Say("The end.")
	})
	return s
}

// awaitStory returns once a Run has streamed partialStory.
func (s *fixture) awaitStory(id string) {
	s.t.Helper()
	text := ""
	for event, err := range s.runtime.Watch(s.t.Context(), id, 0, journal.DetailOutline) {
		if err != nil {
			s.t.Fatal(err)
		}
		text += event.Text
		if text == partialStory {
			return
		}
	}
	s.t.Fatalf("the Run streamed %q", text)
}

func (s *fixture) stopStory(id string) apiResponse {
	s.t.Helper()
	s.awaitStory(id)
	s.do("ann", "POST", "/v1/runs/"+id+"/cancel", object{})
	return s.awaitStatus("ann", id, "aborted")
}

// wantLastRequest checks the messages of the model's latest request. "CUT" stands for the story and the note after it.
func (s *fixture) wantLastRequest(want ...string) {
	s.t.Helper()
	requests := s.model.Requests()
	var got []string
	for _, message := range requests[len(requests)-1].Messages {
		isCut := strings.HasPrefix(message.Content, partialStory+"\n\n") && strings.Contains(message.Content, "cut off") &&
			strings.Contains(message.Content, "No tool call in it was made")
		if isCut && message.Role == "assistant" {
			got = append(got, "CUT")
		} else if message.Role != "system" {
			got = append(got, message.Content)
		}
	}
	if strings.Join(got, "|") != strings.Join(want, "|") {
		s.t.Errorf("the model read %q, want %q", got, want)
	}
}

func TestStop_KeepsTheTextSoFar(t *testing.T) {
	t.Parallel()
	s := newStoryteller(t)
	id := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "story", "thread": "t"}).Get("run_id").Str
	if got := s.stopStory(id); got.Get("[text,incomplete_text]").Raw != `["","`+partialStory+`"]` {
		t.Errorf("the Run is %s", got.Raw)
	}
	if result, _ := s.runtime.Runs().Get(t.Context(), id); result.Text != "" || result.IncompleteText != partialStory {
		t.Errorf("the result is %+v", result)
	}
	for path, query := range map[string]string{
		"/v1/conversations/" + id + "/messages": "messages.1.[text,incomplete]",
		"/v1/specs/support/ai-sdk/t/messages":   `messages.1.[parts.#(type=="text").text,metadata.psych.incomplete]`,
		"/v1/specs/support/ag-ui/t/messages":    "messages.1.[content,metadata.psych.incomplete]",
		"/v1/runs/" + id + "/records":           `records.@reverse.0.[incomplete_text,!true]`,
	} {
		if got := s.do("ann", "GET", path, nil); got.Get(query).Raw != `["`+partialStory+`",true]` {
			t.Errorf("%s: %s", path, got.Raw)
		}
	}

	getTask := object{"jsonrpc": "2.0", "id": 1, "method": "GetTask", "params": object{"id": id}}
	task := s.do("ann", "POST", "/a2a/support", getTask, func(r *http.Request) { r.Header.Set("A2A-Version", "1.0") })
	if task.Get("result.history.1.[parts.0.text,metadata.psych/incomplete]").Raw != `["`+partialStory+`",true]` || task.Get("result.artifacts").Exists() {
		t.Errorf("the task is %s", task.Raw)
	}

	s.say("continue", object{"thread": "t"})
	s.wantLastRequest("story", "CUT", "continue")
	s.say("thanks", object{"thread": "t"})
	s.wantLastRequest("story", "CUT", "continue", "The end.", "thanks")
}

func TestInterrupt_KeepsTheTextBeforeAnUnreadMessage(t *testing.T) {
	t.Parallel()
	s := newStoryteller(t)
	id := s.start("ann", "story")
	s.awaitStory(id)
	s.do("ann", "POST", "/v1/conversations/"+id+"/messages", object{"input": "shorter", "mode": "steer"})
	s.do("ann", "POST", "/v1/conversations/"+id+"/messages", object{"input": "stop", "mode": "interrupt", "wait": true})
	s.wantLastRequest("story", "CUT", "shorter", "[This response was stopped here, before it had finished.]", "stop")
}

func TestRetry_OmitsTheTextOfAStoppedResponse(t *testing.T) {
	t.Parallel()
	s := newStoryteller(t)
	id := s.start("ann", "story")
	s.stopStory(id)
	retry := s.do("ann", "POST", "/v1/runs/"+id+"/retry", object{}).Get("run_id").Str
	s.awaitStatus("ann", retry, "completed")
	s.wantLastRequest("story")
}

func TestStop_KeepsNoTextOfARecordedResponse(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		return mcptest.Say("I will look.").And(mcptest.ModelCall{ID: "call", Name: "shop__find", Arguments: `{}`})
	})
	s.server.On("tools/call", mcptest.Hang())
	id := s.start("ann", "look")
	s.server.WaitFor("tools/call", 1)
	s.do("ann", "POST", "/v1/runs/"+id+"/cancel", object{})
	if got := s.awaitStatus("ann", id, "aborted"); got.Get("incomplete_text").Exists() {
		t.Errorf("the Run is %s", got.Raw)
	}
}

// openStream sends a request, leaves its response unread, and returns the Run that responds.
func (s *fixture) openStream(path string, body object, change func(*http.Request)) string {
	s.t.Helper()
	encoded, _ := json.Marshal(body)
	request, err := http.NewRequestWithContext(s.t.Context(), "POST", s.url+path, strings.NewReader(string(encoded)))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer ann")
	request.Header.Set("Content-Type", "application/json")
	change(request)
	response, err := s.client.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = response.Body.Close() })
	return response.Header.Get("Psych-Run")
}

func TestStop_ClientMatchesItsThreadWhateverItKept(t *testing.T) {
	t.Parallel()
	fullHistory := func(r *http.Request) {
		r.Header.Set("Psych-Thread", "t")
		r.Header.Set("Psych-History", "full")
	}
	for name, protocol := range map[string]struct {
		path    string
		body    func(messages ...object) object
		message func(id, role, text string) object
	}{
		"openai": {
			"/v1/chat/completions",
			func(messages ...object) object {
				return object{"model": "support", "stream": true, "messages": messages}
			},
			func(_, role, text string) object { return object{"role": role, "content": text} },
		},
		"ai-sdk": {
			"/v1/specs/support/ai-sdk",
			func(messages ...object) object { return object{"id": "t", "messages": messages} },
			func(id, role, text string) object {
				return object{"id": id, "role": role, "parts": []object{{"type": "text", "text": text}}}
			},
		},
		"ag-ui": {
			"/v1/specs/support/ag-ui",
			func(messages ...object) object {
				return object{"threadId": "t", "runId": strings.Repeat("r", len(messages)), "messages": messages}
			},
			func(id, role, text string) object { return object{"id": id, "role": role, "content": text} },
		},
	} {
		for _, kept := range []string{partialStory, "Once up", ""} {
			t.Run(name+"/"+kept, func(t *testing.T) {
				t.Parallel()
				s := newStoryteller(t)
				messages := []object{protocol.message("1", "user", "story")}
				id := s.openStream(protocol.path, protocol.body(messages...), fullHistory)
				s.stopStory(id)
				if kept != "" {
					responseID := id
					if name == "ag-ui" {
						responseID = s.do("ann", "GET", "/v1/specs/support/ag-ui/t/messages", nil).Get("messages.1.id").Str
					}
					messages = append(messages, protocol.message(responseID, "assistant", kept))
				}
				messages = append(messages, protocol.message("2", "user", "continue"))
				next := s.openStream(protocol.path, protocol.body(messages...), fullHistory)
				if got := s.awaitStatus("ann", next, "completed"); got.Get("follows").Str != id {
					t.Errorf("the next Run is %s", got.Raw)
				}
				s.wantLastRequest("story", "CUT", "continue")
			})
		}
		if name != "openai" {
			continue
		}
		// The user regenerates the stopped response, and then goes back to it.
		for kept, want := range map[string]string{
			"Once up":                "CUT",
			"Hi.\n\n" + partialStory: "CUT",
			partialStory + " there":  "CUT",
			"The end.":               "The end.",
			"Other":                  "The end.",
		} {
			t.Run("regenerated/"+kept, func(t *testing.T) {
				t.Parallel()
				s := newStoryteller(t)
				first := protocol.message("", "user", "story")
				s.stopStory(s.openStream(protocol.path, protocol.body(first), fullHistory))
				s.awaitStatus("ann", s.openStream(protocol.path, protocol.body(first), fullHistory), "completed")
				body := protocol.body(first, protocol.message("", "assistant", kept), protocol.message("", "user", "continue"))
				s.awaitStatus("ann", s.openStream(protocol.path, body, fullHistory), "completed")
				s.wantLastRequest("story", want, "continue")
			})
		}
	}
}
