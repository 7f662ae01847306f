package modelcall

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// attempt is the state of one call of [Caller.Do].
type attempt struct {
	Caller
	step Step
	// delivered reports that OnText has received text since the last reset.
	delivered bool
	// discarded holds the usage of responses that are not recorded.
	discarded []journal.Entry
	// refusals holds the responses that were passed over for a fallback.
	refusals []journal.ModelCallFinished
}

// try performs the step with one model. It returns a response or a compaction.
func (a *attempt) try(ctx context.Context, request model.Request) (journal.Entry, error) {
	if expected := a.step.expectedOverflow(request); expected != nil {
		if entry, err := a.makeRoom(ctx, request, expected); entry != nil || err != nil {
			return entry, err
		}
	}
	started := a.Now()
	response, err := a.stream(ctx, request)
	if err == nil && isEmpty(response) && !a.step.filledWindow(request, response) {
		a.discard(request.Endpoint, request.Model, response.Usage)
		a.resetText()
		response, err = a.stream(ctx, request)
	}
	if overflow, ok := errors.AsType[*model.ContextOverflow](err); ok {
		if entry, err := a.compact(ctx, a.step, request, overflow); entry != nil || err != nil {
			return entry, err
		}
		return nil, tooLarge(err)
	}
	if err != nil {
		return nil, err
	}
	if a.step.filledWindow(request, response) {
		response.Cut = provider.CutWindow
		if entry, err := a.compactAfter(ctx, request, response); entry != nil || err != nil {
			return entry, err
		}
	}
	finished := a.step.Record(request, response)
	finished.Empty, finished.DurationMS = isEmpty(response), a.Now().Sub(started).Milliseconds()
	if finished.Refusal != "" && finished.Cut == "" && a.step.Spec.OutputSchema != "" {
		finished.Cut = "the model refused to produce the output" // asking for a repair would not help
	}
	if finished.Refusal != "" && finished.Cut != "" {
		finished.Cut += ": " + finished.Refusal // Cut becomes the Run's error
	}
	return finished, nil
}

// isEmpty reports whether a response ended normally without any content other than reasoning.
func isEmpty(response model.Response) bool {
	isMedia := func(part model.Part) bool { return part.Type == model.PartImage || part.Type == model.PartFile }
	return len(response.ToolCalls) == 0 && response.Cut == "" && response.Refusal == "" &&
		strings.TrimSpace(withoutReasoning(response.Text)) == "" && !slices.ContainsFunc(response.Parts, isMedia)
}

// stream sends a request and passes its text to OnText. If the request fails after delivering text, it calls
// OnReset.
func (a *attempt) stream(ctx context.Context, request model.Request) (model.Response, error) {
	request.OnReset = a.resetText
	response, err := a.Port.Generate(ctx, request, a.deliver)
	if err != nil && ctx.Err() == nil {
		a.resetText()
	}
	a.discard(request.Endpoint, request.Model, response.ExtraUsage)
	return response, withKind(err)
}

func (a *attempt) deliver(delta string) {
	a.delivered = true
	a.OnText(delta)
}

func (a *attempt) resetText() {
	if a.delivered {
		a.delivered = false
		a.OnReset()
	}
}

func (a *attempt) discard(endpoint, name string, usage model.Usage) {
	if usage != (model.Usage{}) {
		a.discarded = append(a.discarded, journal.ModelCallDiscarded{Endpoint: endpoint, Model: name, Usage: usage})
	}
}

// lastRefusal returns the entries of a step in which the models after the last refusal failed with err.
func (a *attempt) lastRefusal(err error) []journal.Entry {
	last := a.refusals[len(a.refusals)-1]
	a.refusals = a.refusals[:len(a.refusals)-1]
	last.Warnings = append(slices.Clip(last.Warnings), "another model failed: "+err.Error())
	if last.Text != "" {
		a.deliver(last.Text)
	}
	return a.entries(last)
}

// entries returns the entries of a step whose result is a response or a compaction.
func (a *attempt) entries(result journal.Entry) []journal.Entry {
	var warnings []string
	for _, refusal := range a.refusals {
		a.discard(refusal.Endpoint, refusal.Model, refusal.Usage)
		warnings = append(warnings, fmt.Sprintf("model %q refused: %s", refusal.Model, refusal.Refusal))
	}
	response, ok := result.(journal.ModelCallFinished)
	if !ok {
		return append(a.discarded, result)
	}
	response.Warnings = append(warnings, response.Warnings...)
	return append(append(a.discarded, response), a.step.checkOutput(response)...)
}
