package runs_test

import (
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// repairOutput runs an agent whose model corrects its response. It returns the feedback that the model got.
func repairOutput(t *testing.T, schema spec.JSON, wrong, corrected string) (feedback string, result psych.Result) {
	t.Helper()
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(harness.Say(wrong), harness.Say(corrected)))})
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, func(s *spec.Spec) { s.OutputSchema = schema }), "go")
	testfail.On(t, err)
	for record := range run.Records() {
		if rejected, ok := record.Entry.(journal.OutputRejected); ok {
			feedback = rejected.Feedback
		}
	}
	result, err = run.Wait(t.Context())
	testfail.On(t, err)
	return feedback, result
}

func TestOutputSchema_MakesTheModelRepairADate(t *testing.T) {
	t.Parallel()
	type invoice struct{ Due time.Time }
	schema, err := psych.OutputSchema[invoice]()
	testfail.On(t, err)
	feedback, result := repairOutput(t, schema, `{"Due":"2026-03-02"}`, `{"Due":"2026-03-02T00:00:00Z"}`)
	got, err := psych.Output[invoice](result)
	if err != nil || got.Due.Day() != 2 || !strings.Contains(feedback, "Due") {
		t.Errorf("got %v (%v) after the feedback %q", got, err, feedback)
	}
}

func TestOutputRepair_NamesEveryWrongFieldAndNoOther(t *testing.T) {
	t.Parallel()
	const schema = `{"type":"object","required":["vendor"],
		"properties":{"count":{"type":"integer"},"paid":{"type":"boolean"},"price":{"multipleOf":0.01},
			"address":{"properties":{"city":{"type":"string"},"zip":{"type":"string"}}}},
		"oneOf":[{"required":["iban"]},{"required":["card"]}],
		"if":{"properties":{"iban":{"const":""}}},"then":{"properties":{"price":{"const":0}}}}`
	const wrong = `{"count":"two","paid":"no","price":19.99,"iban":"DE","address":{"city":1,"zip":1}}`
	feedback, _ := repairOutput(t, schema, wrong, `{"vendor":"a","price":19.99,"iban":"DE"}`)
	for field, isWrong := range map[string]bool{
		"vendor": true, "count": true, "paid": true, "city": true, "zip": true,
		"price": false, "iban": false, "card": false,
	} {
		if strings.Contains(feedback, field) != isWrong {
			t.Errorf("the feedback is wrong about %s: %s", field, feedback)
		}
	}
}
