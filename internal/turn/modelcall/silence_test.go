package modelcall

import (
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/model"
)

func TestSimplify_KeepsAHistoryThatTheModelAnswersWithSilence(t *testing.T) {
	silence := model.Response{Usage: model.Usage{Input: new(int64(900)), Output: new(int64(1))}}
	dropped := model.Response{Usage: model.Usage{Input: new(int64(900)), Output: new(int64(0))}}
	// Each function gives the response to the nth request that has the whole history.
	for name, test := range map[string]struct {
		whole    func(n int) (model.Response, error)
		shortens bool
	}{
		"silence":          {func(int) (model.Response, error) { return silence, nil }, false},
		"no output tokens": {func(int) (model.Response, error) { return dropped, nil }, true},
		"no usage":         {func(int) (model.Response, error) { return model.Response{}, nil }, true},
		"silence at first": {func(n int) (model.Response, error) { return []model.Response{silence, dropped}[min(n, 1)], nil }, false},
		"a rejected setting, then silence": {func(n int) (model.Response, error) {
			if n < 2 {
				return model.Response{}, statusError(400, "nope")
			}
			return silence, nil
		}, false},
	} {
		step := longStep()
		var sent, size int
		response, _, err := do(&step, func(request model.Request) (model.Response, error) {
			if size == 0 {
				size = textSize(request)
			}
			if textSize(request) < size { // also a probe or a summary
				return model.Response{Text: "I act."}, nil
			}
			sent++
			return test.whole(sent - 1)
		})
		if err != nil || response.Empty == test.shortens || response.Simplified != test.shortens || len(response.Warnings) == 0 {
			t.Errorf("%s: got %+v, %v", name, response, err)
		}
	}
}

func TestSimplify_StopsAtSilenceAfterAShorterHistory(t *testing.T) {
	for status, want := range map[int]string{400: "answer", 500: "outage"} {
		step := longStep()
		var sizes []int
		response, _, err := do(&step, func(request model.Request) (model.Response, error) {
			if isProbe(request) || strings.HasPrefix(request.System, "Summarize") {
				return model.Response{Text: "OK"}, nil
			}
			sizes = append(sizes, textSize(request))
			if textSize(request) == sizes[0] {
				return model.Response{}, statusError(status, "nope")
			}
			return model.Response{Usage: model.Usage{Output: new(int64(1))}}, nil
		})
		sizes = slices.Compact(sizes)
		if outcome(err) != want || response.Empty != (err == nil) || len(sizes) != 2 {
			t.Errorf("status %d, after histories of %v bytes: %+v, %v", status, sizes, response, err)
		}
	}
}

func TestSimplify_Status500RemainsAnOutageAfterSilence(t *testing.T) {
	step := longStep()
	var sizes []int
	_, _, err := do(&step, func(request model.Request) (model.Response, error) {
		if isProbe(request) {
			return model.Response{Text: "OK"}, nil
		}
		sizes = append(sizes, textSize(request))
		if request.ReasoningEffort == step.Spec.Model.ReasoningEffort {
			return model.Response{}, statusError(500, "nope")
		}
		return model.Response{Usage: model.Usage{Output: new(int64(1))}}, nil
	})
	if outcome(err) != "outage" || len(slices.Compact(sizes)) != 1 {
		t.Errorf("after histories of %v bytes: %v", sizes, err)
	}
}

// The model responds with nothing, and counts no tokens, while it has the first message. It responds to a probe after that
// history as the test specifies.
func TestSimplify_ProbesTheHistoryAfterUncountedSilence(t *testing.T) {
	const stayOut = "Stay out of this unless I ask."
	short := model.Message{Role: model.RoleUser, Text: "Bob, shall we refund it?"}
	attaching := func(mediaType string, size int) model.Message {
		return model.Message{Role: model.RoleUser, Text: "Read this", Parts: []model.Part{
			{Type: model.PartText, Text: "Read this"},
			{Type: model.PartFile, MediaType: mediaType, Data: []byte(strings.Repeat("a", size))},
		}}
	}
	for name, test := range map[string]struct {
		last model.Message
		// unanswered means that the first message got no response either.
		unanswered bool
		// probeStatus is 0 for a text, and 200 for an empty response.
		probeStatus int
		want        string
	}{
		"a short message":         {last: short, want: "silence"},
		"no response so far":      {last: short, unanswered: true, want: "silence"},
		"a small attachment":      {last: attaching("text/plain", 100), want: "silence"},
		"a large attachment":      {last: attaching("text/plain", 6000), want: "answer"},
		"a compressed attachment": {last: attaching("application/pdf", 20_000), want: "answer"},
		"a long message":          {last: model.Message{Role: model.RoleUser, Text: strings.Repeat("a ", 5000)}, want: "answer"},
		"a full window":           {last: short, probeStatus: 200, want: "answer"},
		"a rejected probe":        {last: short, probeStatus: 400, want: "answer"},
		"an outage":               {last: short, probeStatus: 503, want: "outage"},
	} {
		step := longStep()
		h := &step.History
		h.Messages = []model.Message{{Role: model.RoleUser, Text: stayOut}}
		h.TaskFrom = 0
		if !test.unanswered {
			h.Messages = append(h.Messages, model.Message{Role: model.RoleAssistant, Text: "I will."})
			h.TaskFrom = len(h.Messages)
		}
		h.InputAt = len(h.Messages)
		h.Messages = append(h.Messages, test.last)
		response, _, err := do(&step, func(request model.Request) (model.Response, error) {
			switch {
			case request.Messages[0].Text != stayOut:
				return model.Response{Text: "I act."}, nil
			case !isProbe(request):
				return model.Response{}, nil
			case test.probeStatus != 0:
				return model.Response{}, statusError(test.probeStatus, "nope")
			}
			return model.Response{Text: "OK"}, nil
		})
		got := outcome(err)
		if response.Empty {
			got = "silence"
		}
		if got != test.want || response.Simplified != (got == "answer") {
			t.Errorf("%s: want %s, got %+v, %v", name, test.want, response, err)
		}
	}
}

func textSize(request model.Request) (size int) {
	for _, message := range request.Messages {
		size += len(message.Text)
	}
	return size
}
