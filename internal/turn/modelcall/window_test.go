package modelcall

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

type fixedModel model.Response

func (m fixedModel) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	return model.Response(m), nil
}

func TestWindow_FailsBeforeSendingWhatCannotFit(t *testing.T) {
	for name, grow := range map[string]func(*Step){
		"instructions": func(s *Step) { s.Spec.Instructions = strings.Repeat("i", 21_000) },
		"tools":        func(s *Step) { s.Tools = []model.Tool{{Description: strings.Repeat("t", 5000)}} },
		"input":        func(s *Step) { s.History.Messages[2].Text = strings.Repeat("u", 5000) },
	} {
		c := newConversation(1_000_000, true)
		c.add(3000)
		c.step.Spec.Instructions, c.step.Spec.Model.ContextTokens = "", 1024
		grow(&c.step)
		if _, err := c.turn(); err == nil || !strings.Contains(err.Error(), "context_tokens is 1024") || c.last != nil || c.summaries > 0 {
			t.Errorf("%s: error %v after %d summaries", name, err, c.summaries)
		}
	}
}

func TestWindow_CompactsUntilRequestFits(t *testing.T) {
	c := newConversation(1_000_000, true)
	c.step.Spec.Instructions, c.step.Spec.Model.ContextTokens = strings.Repeat("i", 36_000), 10_000
	c.add(10, 30_000, 30_000)
	if _, err := c.turn(); err != nil || textTokens(model.Request{System: c.step.Spec.Instructions}, c.last...) > 10_000 {
		t.Errorf("sent %d tokens of history: %v", textTokens(model.Request{}, c.last...), err)
	}
}

func TestWindow_CompactsIfItCutTheResponse(t *testing.T) {
	for _, test := range []struct {
		window, limit int
		input, output int64
		cut           string
		compacts      bool
	}{
		{4096, 0, 4000, 96, "", true},
		{4096, 0, 4000, 50, "", false},
		{4096, 0, 4000, 500, "", false},
		{4096, 0, 3968, 128, provider.CutLength, true},
		{0, 900, 4000, 96, provider.CutLength, true},
		{0, 96, 4000, 96, provider.CutLength, false},
		{0, 0, 9000, 4096, provider.CutLength, false},
	} {
		c := newConversation(1000, true)
		c.add(10, 6000)
		c.add(10, 100)
		c.step.Spec.Model.ContextTokens, c.step.Spec.Model.MaxOutputTokens = test.window, test.limit
		caller := Caller{Port: fixedModel{Text: "ABC", Cut: test.cut, Usage: model.Usage{Input: &test.input, Output: &test.output}}, Now: time.Now}
		entries, err := caller.Do(t.Context(), c.step)
		var types []journal.Type
		for _, entry := range entries {
			types = append(types, entry.Type())
		}
		if err != nil || (fmt.Sprint(types) == "[model_call_discarded context_compacted]") != test.compacts {
			t.Errorf("%+v: got %v, %v", test, types, err)
		}
		if test.compacts {
			c.step.Meter.Observe(entries[1], nil)
			if entries, err = caller.Do(t.Context(), c.step); err != nil || entries[0].(journal.ModelCallFinished).Cut != provider.CutWindow {
				t.Errorf("%+v: after the compaction got %v, %v", test, entries, err)
			}
		}
	}
}
