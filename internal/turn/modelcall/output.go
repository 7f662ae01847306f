package modelcall

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// maxRepairs is how many extra turns a model gets to produce valid output.
	maxRepairs = 2

	feedbackPrefix = history.FeedbackPrefix
	feedbackSuffix = "\nReply again with only the corrected JSON value."
)

func outputInstructions(schema spec.JSON) string {
	if schema == "" {
		return ""
	}
	return "When you have finished using tools, reply with only a JSON value that matches this JSON Schema:\n" + string(schema)
}

// checkOutput validates a final response against the Spec's output schema. It returns a
// [journal.OutputRejected] if the response is invalid, and otherwise nil.
func (s Step) checkOutput(response journal.ModelCallFinished) []journal.Entry {
	if s.Spec.OutputSchema == "" || len(response.ToolCalls) > 0 || response.Cut != "" {
		return nil
	}
	schema, err := schemacheck.CompileStrict([]byte(s.Spec.OutputSchema))
	if err == nil {
		err = schema.Validate([]byte(Output(response.Text)))
	}
	if err == nil {
		return nil
	}
	return []journal.Entry{journal.OutputRejected{Turn: s.Turn, Feedback: feedbackPrefix + err.Error() + feedbackSuffix}}
}

// RepairsExhausted returns an error if a Run has used all its attempts to correct invalid output, and
// otherwise nil.
func RepairsExhausted(state *journal.State) error {
	if state.RejectedOutputs <= maxRepairs {
		return nil
	}
	reason := strings.TrimSuffix(strings.TrimPrefix(state.Conversation[len(state.Conversation)-1].Text, feedbackPrefix), feedbackSuffix)
	return failure.New(failure.KindModelError,
		fmt.Sprintf("the model's response does not match output_schema after %d repair attempts: %s", maxRepairs, reason), nil)
}

// Output returns the JSON value of a response, which may follow inline reasoning and be in
// a Markdown code block. If there is none, it returns text that fails validation.
func Output(text string) journal.JSON {
	text = cmp.Or(withoutReasoning(text), text)
	var value bytes.Buffer
	if json.Compact(&value, []byte(text)) == nil {
		return journal.JSON(value.String())
	}
	_, block, _ := strings.Cut(text, "```")
	block = block[:max(strings.LastIndex(block, "```"), 0)]
	if json.Compact(&value, []byte(strings.TrimPrefix(strings.TrimPrefix(block, "json"), "JSON"))) == nil {
		return journal.JSON(value.String())
	}
	return journal.JSON(text)
}
