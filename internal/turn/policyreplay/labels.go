package policyreplay

import (
	"cmp"
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// These constants limit the cached labels of finished Runs, and the labels of all gateway clients.
const maxCachedRuns, maxClientNotes = 50_000, 1_000_000

// inherited holds the labels and the unknown outcomes that a Run passes on to a follow-up or a retry.
type inherited struct {
	labels  []journal.Label
	unknown []journal.UnknownWrite
	// incomplete reports that an earlier Run of the conversation, or a sub-agent's Run, is deleted or unreadable.
	incomplete bool
}

func (t *tester) remember(id string, final inherited) {
	if len(t.finalLabels) >= maxCachedRuns {
		clear(t.finalLabels)
	}
	t.finalLabels[id] = final
}

// lacksUnknown reports whether the replay has to read a Run's history to find the unknown outcomes that the Run has
// inherited. An older release did not list them all in the Run's first record.
func lacksUnknown(started *journal.RunStarted) bool {
	return started.Guard < behaviour.ListsStoppedWrites
}

// unknownOfHistory returns the unknown outcomes that a Run has from its history, or nil if that cannot be read.
func (t *tester) unknownOfHistory(ctx context.Context, id string) []journal.UnknownWrite {
	var state journal.State
	if first, err := runlog.One(ctx, t.Store, id, 1, journal.DetailAbridged); err == nil {
		_ = state.Apply(first) // a start is always valid
	}
	return state.Unknown
}

// inherit returns what the Run with the ID oldest starts with under the new rules. It reads the earlier Runs of the
// conversation, back to the first one that is cached.
func (t *tester) inherit(ctx context.Context, oldest string, started journal.RunStarted) (from inherited, err error) {
	var chain []string
	for t.hasLabels || lacksUnknown(&started) {
		id := cmp.Or(started.Follows, started.Retries)
		var cached bool
		if from, cached = t.finalLabels[id]; cached || id == "" {
			break
		}
		earlier, err := runstore.Start(ctx, t.Store, id)
		if err != nil && !isUnreadable(err) {
			return from, err
		}
		// An ID from an idempotency key can be used again after its Run was deleted, which could form a cycle.
		if earlier == nil || slices.Contains(chain, id) {
			if t.hasLabels {
				from = t.recordedLabels(&started, started.Labels)
			}
			if lacksUnknown(&started) {
				from.unknown = t.unknownOfHistory(ctx, oldest)
			}
			break
		}
		chain = append(chain, id)
		oldest = id
		started = *earlier
	}
	for _, id := range slices.Backward(chain) {
		r := replay{tester: t}
		switch err := r.read(ctx, id, func(journal.RunStarted) (inherited, error) { return from, nil }); {
		case err == nil:
			from = t.finalLabels[id]
		case isUnreadable(err) || isDeleted(err, id):
			from.incomplete = t.hasLabels
		default:
			return from, err
		}
	}
	return from, nil
}

// recordedLabels returns what is known of the labels that a Run got from a missing predecessor or child: the tools that
// brought the recorded ones.
func (t *tester) recordedLabels(run *journal.RunStarted, recorded []journal.Label) inherited {
	known := inherited{incomplete: true}
	rules := t.Gate(run.Scope.Tenant)
	kinds := t.kindsOf(run)
	for _, label := range recorded {
		for _, label.Name = range rules.LabelsOf(gate.NewTool(label.Tool, "", "", "").In(kinds)) {
			known.labels = journal.AddLabels(known.labels, label)
		}
	}
	return known
}

// relabelSent returns the files that a call sends, with what is known of their labels under the new rules.
func (r *replay) relabelSent(recorded []journal.File) []journal.File {
	files := slices.Clone(recorded)
	for i, file := range files {
		files[i].Labels = r.recordedLabels(r.state.Started, file.Labels).labels
	}
	return files
}

// relabelResult returns the labels that a call's result has besides those of its tool, under the new rules.
func (r *replay) relabelResult(entry journal.ToolCallFinished) []journal.Label {
	if trust.AnswerHasQuote(&r.state, entry.CallID, entry.Outcome) {
		return r.rules.QuotedLabels(r.state.RunID)
	}
	return r.relabelFiles(entry.Labels)
}

// relabelFiles returns what is known of the labels that files brought back, under the new rules. A file in /files adds
// nothing to those of its conversation. Any other was written by conversations that are not replayed.
func (r *replay) relabelFiles(recorded []journal.Label) []journal.Label {
	fromElsewhere := func(label journal.Label) bool { return filename.RootOf(label.File) != filename.Files }
	if r.state.Started == nil || !slices.ContainsFunc(recorded, fromElsewhere) {
		return nil
	}
	r.incomplete = true
	return r.recordedLabels(r.state.Started, recorded).labels
}
