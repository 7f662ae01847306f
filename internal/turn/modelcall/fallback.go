package modelcall

import (
	"errors"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// noteFailure adds a model to a.failed, unless err is nil. A provider's error may quote the API key, so only its kind and
// its status are kept.
func (a *attempt) noteFailure(candidate spec.Fallback, err error) {
	if err == nil {
		return
	}
	failed := journal.FailedAttempt{Endpoint: candidate.Endpoint, Model: candidate.Model, Kind: failure.KindOf(err)}
	if rejection, ok := errors.AsType[*provider.Rejection](err); ok {
		failed.Status = rejection.Status()
	}
	a.failed = append(a.failed, failed)
}

// withOtherModels adds the Spec's other models that failed or refused in this step to its response, each with a warning.
func (a *attempt) withOtherModels(response journal.ModelCallFinished) journal.ModelCallFinished {
	if len(a.failed)+len(a.refusals) == 0 {
		return response
	}
	candidates := a.step.Spec.Model.Candidates()
	position := slices.Index(candidates, spec.Fallback{Endpoint: response.Endpoint, Model: response.Model})
	answered := fmt.Sprintf("the fallback %s answered", warning.Model(response.Endpoint, response.Model))
	if response.Endpoint != candidates[0].Endpoint && a.step.Spec.Model.ExtraBody != "" {
		answered += ", without extra_body"
	}

	var warnings []model.Warning
	for _, refusal := range a.refusals {
		warnings = append(warnings, warning.FallbackAnswered.New(warning.Model(refusal.Endpoint, refusal.Model),
			"%s; model %q refused: %s", answered, refusal.Model, refusal.Refusal))
	}
	for _, failed := range a.failed {
		subject := warning.Model(failed.Endpoint, failed.Model)
		switch own := slices.Index(candidates, spec.Fallback{Endpoint: failed.Endpoint, Model: failed.Model}); {
		case own == position: // it answered a later request
			continue
		case own < position:
			warnings = append(warnings, warning.FallbackAnswered.New(subject, "%s; the model %s failed with %s", answered, subject, describeFailure(failed)))
		case response.Refusal != "":
			warnings = append(warnings, warning.FallbackFailed.New(subject, "another model failed: %s, with %s", subject, describeFailure(failed)))
		}
		response.FailedAttempts = append(response.FailedAttempts, failed)
	}
	return journal.WithWarnings(response, warnings...)
}

// describeFailure returns a text such as "ModelError, HTTP status 401".
func describeFailure(failed journal.FailedAttempt) string {
	if failed.Status == 0 {
		return string(failed.Kind)
	}
	return fmt.Sprintf("%s, HTTP status %d", failed.Kind, failed.Status)
}
