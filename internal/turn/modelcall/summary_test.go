package modelcall

import (
	"context"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// summarizing is a model that gives one response to every request.
type summarizing model.Response

func (s summarizing) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	return model.Response(s), nil
}

func TestSummarize_MarksAndReportsEachLoss(t *testing.T) {
	const limit = 300
	transcript := strings.Repeat("refunded 12345 ", 200)
	for name, test := range map[string]struct {
		response summarizing
		loss     string
	}{
		"whole":                  {summarizing{Text: "refunded 12345"}, ""},
		"exactly at the limit":   {summarizing{Text: strings.Repeat("refunded 12345 ", 19) + "refunded  12345"}, ""},
		"empty":                  {summarizing{Text: " "}, "was empty"},
		"only reasoning":         {summarizing{Text: "<think>Hm.</think>"}, "was empty"},
		"refused":                {summarizing{Text: "No.", Refusal: "policy"}, "refused"},
		"at the output limit":    {summarizing{Text: "refunded 12345 refunded 123", Cut: provider.CutLength}, "output limit"},
		"longer than its budget": {summarizing{Text: transcript}, "too long"},
	} {
		writer := summarizer{port: test.response, base: model.Request{Model: "m"}, chunk: 1500}
		summary, err := writer.summarize(t.Context(), "", transcript, limit)
		if err != nil || len(summary) > limit {
			t.Fatalf("%s: got %d bytes, %v", name, len(summary), err)
		}
		content, marked := strings.CutSuffix(summary, gapMark)
		for word := range strings.FieldsSeq(content) {
			if word != "refunded" && word != "12345" {
				t.Errorf("%s: the summary has the fragment %q", name, word)
			}
		}
		warnings := writer.warnings()
		if isLoss := test.loss != ""; marked != isLoss || (len(warnings) == 1) != isLoss || (isLoss && !strings.Contains(warnings[0].Text, test.loss)) {
			t.Errorf("%s: got %q with the warnings %v", name, summary, warnings)
		}
	}
}
