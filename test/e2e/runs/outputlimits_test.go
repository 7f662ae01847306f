package runs_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/spec"
)

func TestOutputSchema_MayHaveEightNestedOptionalLists(t *testing.T) {
	t.Parallel()
	schema := `{"type":"string"}`
	value := `"a"`
	for range 8 {
		schema = fmt.Sprintf(`{"type":"object","properties":{"rows":{"anyOf":[{"type":"array","items":%s},{"type":"null"}]}}}`, schema)
		value = fmt.Sprintf(`{"rows":[%s]}`, value)
	}
	if _, result := repairOutput(t, spec.JSON(schema), strings.Replace(value, `"a"`, "1", 1), value); result.Text != value {
		t.Errorf("got %q", result.Text)
	}
}

func TestOutputSchema_DoesNotCallAnUncheckedResponseAMismatch(t *testing.T) {
	t.Parallel()
	const schema = `{"type":"array","items":{"$ref":"#"}}`
	deep := strings.Repeat("[", 300) + strings.Repeat("]", 300)
	isUnchecked := func(text string) bool {
		return strings.Contains(text, "too complex to check") && !strings.Contains(text, "not match")
	}
	if feedback, _ := repairOutput(t, schema, deep, "[]"); !isUnchecked(feedback) {
		t.Errorf("the feedback is %q", feedback)
	}
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(harness.Say(deep), harness.Say(deep), harness.Say(deep)))})
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, func(s *spec.Spec) { s.OutputSchema = schema }), "go")
	testfail.On(t, err)
	if _, err := run.Wait(t.Context()); err == nil || !isUnchecked(err.Error()) {
		t.Errorf("the Run's error is %v", err)
	}
}
