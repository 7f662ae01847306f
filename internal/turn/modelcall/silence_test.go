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
		"silence, then status 500": {func(n int) (model.Response, error) {
			if n < 2 {
				return silence, nil
			}
			return model.Response{}, statusError(500, "nope")
		}, false},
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

func TestSimplify_AcceptsSilenceAfterAShorterHistory(t *testing.T) {
	step := longStep()
	var sizes []int
	response, _, err := do(&step, func(request model.Request) (model.Response, error) {
		if isProbe(request) || strings.HasPrefix(request.System, "Summarize") {
			return model.Response{Text: "OK"}, nil
		}
		sizes = append(sizes, textSize(request))
		if textSize(request) == sizes[0] {
			return model.Response{}, statusError(500, "too long")
		}
		return model.Response{Usage: model.Usage{Output: new(int64(1))}}, nil
	})
	if sizes = slices.Compact(sizes); err != nil || !response.Empty || !response.Simplified || len(sizes) != 2 {
		t.Errorf("after histories of %v bytes: %+v, %v", sizes, response, err)
	}
}

func textSize(request model.Request) (size int) {
	for _, message := range request.Messages {
		size += len(message.Text)
	}
	return size
}
