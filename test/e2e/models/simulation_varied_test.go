package models_test

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/varied"
	"github.com/psych-systems/psych-go/model"
)

type fixedModel model.Response

func (m fixedModel) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	return model.Response(m), nil
}

// The test is here because a package of its own would cost a link.
func TestVariedModel_ChangesFormButNotMeaning(t *testing.T) {
	t.Parallel()
	const exact = `{"order":12345678901234567890,"to":["a\"\\\n","😀"],"more":{"ok":true,"none":null}}`
	script := fixedModel{Text: "Refunding.", ToolCalls: []model.ToolCall{
		{Name: "a", Arguments: exact}, {Name: "b", Arguments: `{"note":"damaged"}`}, {Name: "c", Arguments: `{"broken`},
	}}
	decode := func(text string) (value any) {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		if err := decoder.Decode(&value); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		return value
	}
	forms := map[string]map[string]bool{"text": {}, "first call": {}, "ID": {}, "arguments": {}, "note": {}, "output": {}}
	for seed := range uint64(100) {
		port, streamed := varied.Model{Port: script, Seed: seed, FreeText: []string{"note"}}, ""
		got, _ := port.Generate(t.Context(), model.Request{}, func(delta string) { streamed += delta })
		if again, _ := port.Generate(t.Context(), model.Request{}, func(string) {}); !reflect.DeepEqual(got, again) {
			t.Errorf("seed %d gave %+v and then %+v", seed, got, again)
		}
		calls := slices.SortedFunc(slices.Values(got.ToolCalls), func(a, b model.ToolCall) int { return strings.Compare(a.Name, b.Name) })
		note := gjson.Get(calls[1].Arguments, "note").Str
		if !strings.Contains(got.Text, script.Text) || streamed != got.Text || !reflect.DeepEqual(decode(calls[0].Arguments), decode(exact)) ||
			!strings.Contains(note, "damaged") || calls[2].Arguments != `{"broken` || calls[0].ID == calls[1].ID {
			t.Errorf("seed %d gave %+v and streamed %q", seed, got, streamed)
		}
		output, _ := varied.Model{Port: fixedModel{Text: exact}, Seed: seed}.Generate(t.Context(), model.Request{OutputSchema: []byte("{}")}, func(string) {})
		if !reflect.DeepEqual(decode(output.Text), decode(exact)) {
			t.Errorf("seed %d gave the output %s", seed, output.Text)
		}
		for what, form := range map[string]string{
			"text": got.Text, "first call": got.ToolCalls[0].Name, "ID": calls[0].ID, "arguments": calls[0].Arguments, "note": note, "output": output.Text,
		} {
			forms[what][form] = true
		}
	}
	for what, seen := range forms {
		if len(seen) < 3 {
			t.Errorf("the %s had only the forms %v", what, seen)
		}
	}
}
