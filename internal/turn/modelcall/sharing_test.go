package modelcall

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/modelrouter"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestRequest_SharesOnlyUnchangedHistory(t *testing.T) {
	state := []model.Part{{Type: model.PartState, State: json.RawMessage(`1`), Endpoint: "other"}}
	for name, change := range map[string]func(h *history.History){
		"unchanged":     func(*history.History) {},
		"compaction":    func(h *history.History) { h.Compaction = journal.Compaction{Summarized: 3, Summary: "gist"} },
		"large result":  func(h *history.History) { h.Messages[2].Text = strings.Repeat("x", 100_000) },
		"excerpt":       func(h *history.History) { h.Messages[2].Full = &model.FullText{} },
		"invalid UTF-8": func(h *history.History) { h.Messages[2].Text = "\xff" },
		"foreign state": func(h *history.History) { h.Messages[1].Parts = state },
	} {
		h := history.History{Messages: []model.Message{
			{Role: model.RoleUser, Text: "go"},
			{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: "c", Name: "find"}}},
			{Role: model.RoleTool, CallID: "c", Text: "found"},
		}}
		change(&h)
		before := slices.Clone(h.Messages)
		sent := Step{Spec: &spec.Spec{}, History: h}.request(spec.Fallback{}).Messages
		if want := withStateOf(h.Render(), "", "", true); !reflect.DeepEqual(sent, want) || !reflect.DeepEqual(h.Messages, before) {
			t.Errorf("%s: the request differs from the rendered history, or the history has changed", name)
		}
		if shared := &sent[0] == &h.Messages[0]; shared != (name == "unchanged") {
			t.Errorf("%s: sharing is %t", name, shared)
		}
	}
}

// embedding is a program's port that is built on one of ours.
type embedding struct {
	*openai.Model
	first **model.Message
}

func (e embedding) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	*e.first = &request.Messages[0]
	return model.Response{}, nil
}

func TestLoading_CopiesMessagesUnlessPortOnlyReads(t *testing.T) {
	var received *model.Message
	port := embedding{first: &received}
	router := modelrouter.New(map[string]model.Port{"": &openai.Model{}, "own": port}, nil, nil)
	loading := Loading{Port: port, OnlyReads: func(endpoint string) bool { return modelrouter.OnlyReads(router, endpoint) }}
	for endpoint, want := range map[string]bool{"": true, "default": true, "own": false, "unknown": false} {
		request := model.Request{Endpoint: endpoint, Messages: []model.Message{{Text: "go"}}}
		if _, err := loading.Generate(t.Context(), request, nil); err != nil || (received == &request.Messages[0]) != want {
			t.Errorf("endpoint %q: sharing is not %t (%v)", endpoint, want, err)
		}
	}
}
