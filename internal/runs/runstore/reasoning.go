package runstore

import (
	"cmp"
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// maxAncestors limits the earlier Runs that [SpecReader.MayReadHistoryReasoning] checks.
const maxAncestors = 1000

// SpecReader decides what one caller may read of the Specs of stored Runs, and of their models' reasoning. Reasoning
// can quote a Spec's instructions, so it is only for the callers who may read that Spec, unless the Spec has
// show_reasoning. Every method reports false after an error. A SpecReader is not safe for concurrent use.
type SpecReader struct {
	Store journal.Store
	// ReadsAll is set for an operator, who may read every Spec.
	ReadsAll bool
	// IsPublished reports whether the caller can find a Version through the administration API. It is nil for a caller
	// who cannot use that API.
	IsPublished func(ctx context.Context, tenant, name, version string) bool

	// published caches the results of IsPublished by its arguments.
	published map[[3]string]bool
}

// MayReadSpec reports whether the caller may read the Spec of the Run id.
func (r *SpecReader) MayReadSpec(ctx context.Context, id string) bool {
	if r.ReadsAll {
		return true
	}
	started, _ := Start(ctx, r.Store, id)
	return started != nil && r.mayReadSpec(ctx, started)
}

func (r *SpecReader) mayReadSpec(ctx context.Context, started *journal.RunStarted) bool {
	if r.IsPublished == nil {
		return false
	}
	if started.Parent != nil { // a sub-agent's Spec is a part of the root's
		started, _ = Start(ctx, r.Store, started.Parent.Root)
		if started == nil {
			return false
		}
	}
	key := [3]string{started.Scope.Tenant, started.Spec, started.Version}
	if _, cached := r.published[key]; !cached {
		if r.published == nil {
			r.published = map[[3]string]bool{}
		}
		r.published[key] = r.IsPublished(ctx, started.Scope.Tenant, started.Spec, started.Version)
	}
	return r.published[key]
}

func (r *SpecReader) mayReadReasoning(ctx context.Context, started *journal.RunStarted) bool {
	version, err := storedspec.OfRun(ctx, "the Spec of a run", started)
	isShown := err == nil && version.Spec().ShowReasoning
	return isShown || r.mayReadSpec(ctx, started)
}

// MayReadHistoryReasoning reports whether the caller may read all the reasoning in the conversation of the Run id. The
// Runs whose history it continues may have had other Specs, so each of them must allow that. The Spec of a deleted Run
// is unknown, and allows nothing.
func (r *SpecReader) MayReadHistoryReasoning(ctx context.Context, id string) bool {
	if r.ReadsAll {
		return true
	}
	for range maxAncestors {
		started, _ := Start(ctx, r.Store, id)
		if started == nil || !r.mayReadReasoning(ctx, started) {
			return false
		}
		id = cmp.Or(started.Follows, started.Retries)
		if id == "" {
			return true
		}
	}
	return false
}

// Filter returns a function that takes a record of the Run id, and returns it without the reasoning and the model settings
// that the caller may not read. Most records have neither, so the function reads the Run's Spec only when it first finds some.
func (r *SpecReader) Filter(ctx context.Context, id string) func(journal.Record) journal.Record {
	var isChecked, readsReasoning, readsSettings bool
	return func(record journal.Record) journal.Record {
		response, _ := record.Entry.(journal.ModelCallFinished)
		hasSettings := response.Sent != nil || response.Replaced != journal.ReplacedSettings{}
		if r.ReadsAll || (!hasSettings && !slices.ContainsFunc(response.Parts, hasState)) {
			return record
		}
		if !isChecked {
			started, _ := Start(ctx, r.Store, id)
			isChecked = started != nil
			readsReasoning = isChecked && r.mayReadReasoning(ctx, started)
			readsSettings = isChecked && r.mayReadSpec(ctx, started)
		}
		if !readsReasoning {
			response.Parts = WithoutState(response.Parts)
		}
		if !readsSettings {
			response.Sent = withoutSettings(response.Sent)
			response.Replaced = journal.ReplacedSettings{}
		}
		record.Entry = response
		return record
	}
}

// withoutSettings returns what sent says about the endpoint, without the values that come from the Spec. It is nil if
// nothing remains.
func withoutSettings(sent *model.Sent) *model.Sent {
	if sent == nil || !sent.NoSystemRole {
		return nil
	}
	return &model.Sent{NoSystemRole: true}
}

func hasState(part model.Part) bool { return len(part.State) > 0 }

// WithoutState returns a copy of parts without their provider state. That is where a response's reasoning is stored, in
// a different form for each provider, so none of it is kept.
func WithoutState(parts []model.Part) []model.Part {
	parts = slices.Clone(parts)
	for i := range parts {
		parts[i].State = nil
	}
	return parts
}
