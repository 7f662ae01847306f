package runstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// EndReason is why a series no longer applies to a Run.
type EndReason string

// The values of [SeriesEnd.Reason].
const (
	endByCount      EndReason = "count"
	endByTime       EndReason = "time"
	endByUser       EndReason = "user"
	endByDenial     EndReason = "denial"
	endByNewSeries  EndReason = "replaced"
	endByPutOff     EndReason = "message"
	endByLabel      EndReason = "label"
	endByDefinition EndReason = "definition"
	endByVersion    EndReason = "version"
	endByUnknown    EndReason = "unknown_outcome"
	endWithRun      EndReason = "run_ended"
	endByFollowUp   EndReason = "follow_up"
)

// SeriesEnd says when and why a series stopped accepting a Run's new calls.
type SeriesEnd struct {
	ID     string    `json:"id"`
	Name   string    `json:"name"`
	At     time.Time `json:"at"`
	Reason EndReason `json:"reason"`
	// MayBeEarlier is set if the store can no longer show whether a user, or a follow-up, had ended the series before At.
	MayBeEarlier bool `json:"may_be_earlier,omitempty"`
}

// heldSeries is a series that a Run has had.
type heldSeries struct {
	journal.Series

	// since is when the Run started it or took it over.
	since time.Time
	// end is the first end that is known so far. Its Reason is empty if there is none.
	end SeriesEnd
}

// endAt notes an end, unless an earlier one is known.
func (h *heldSeries) endAt(at time.Time, reason EndReason) {
	if h.end.Reason == "" || at.Before(h.end.At) {
		h.end = SeriesEnd{ID: h.ID, Name: h.Name, At: at, Reason: reason}
	}
}

// SeriesEnds returns the ends of the series that the Run id has started or taken over, oldest first. It is only for display.
// [journal.State] decides when a record ends a series, so this replays the records and observes that.
func SeriesEnds(ctx context.Context, store journal.Store, id string) ([]SeriesEnd, error) {
	defer membudget.Mark(ctx)()
	var replay seriesReplay
	err := runlog.Fold(ctx, store, id, replay.run.Size, func(record journal.Record) (bool, error) { return true, replay.add(record) })
	if err != nil {
		return nil, err
	}
	var ends []SeriesEnd
	for _, held := range replay.held {
		if err := held.readNotes(ctx, storeext.Resolve(store).Notes, &replay.run.State, time.Now()); err != nil {
			return nil, Failure(err)
		}
		if held.end.Reason != "" {
			ends = append(ends, held.end)
		}
	}
	slices.SortStableFunc(ends, func(a, b SeriesEnd) int { return a.At.Compare(b.At) })
	return ends, nil
}

// readNotes applies the ends that have no record: the expiry, a follow-up, and a user's request.
func (h *heldSeries) readNotes(ctx context.Context, notes journal.NoteStore, run *journal.State, now time.Time) error {
	if !now.Before(h.ExpiresAt) {
		h.endAt(h.ExpiresAt, endByTime)
	}
	heir, err := notes.Note(ctx, run.Started.Scope, heirNote(run.RunID))
	if err != nil {
		return err
	}
	var heirID string
	var heirStart int64
	if _, err := fmt.Sscan(string(heir), &heirID, &heirStart); err == nil {
		h.endAt(time.Unix(0, heirStart).UTC(), endByFollowUp)
	}
	ended, err := notes.Note(ctx, run.Started.Scope, endNote(h.ID))
	if err != nil {
		return err
	}
	endedAt, parseErr := time.Parse(time.RFC3339Nano, string(ended))
	lacksTime := ended != nil && parseErr != nil // 0.17.0 has written the note
	if lacksTime {
		endedAt = now
	}
	if ended != nil {
		h.endAt(endedAt, endByUser)
	}
	h.end.MayBeEarlier = lacksTime || now.Sub(h.since) > inventory.Series.Lifetime
	return nil
}

// seriesReplay applies a Run's records, and notes how each changes its series.
type seriesReplay struct {
	run  runlog.Summary
	held []*heldSeries
}

func (r *seriesReplay) add(record journal.Record) error {
	if err := r.run.Add(record); err != nil {
		return err
	}
	for _, series := range slices.Concat(SeriesGivenBy(record), r.run.Series) {
		if !slices.ContainsFunc(r.held, func(held *heldSeries) bool { return held.ID == series.ID }) {
			r.held = append(r.held, &heldSeries{Series: series, since: record.At})
		}
	}
	for _, held := range r.held {
		if held.end.Reason != "" {
			continue
		}
		i := slices.IndexFunc(r.run.Series, func(series journal.Series) bool { return series.ID == held.ID })
		switch {
		case i < 0 || r.run.IsClosed(r.run.Series[i]):
			held.endAt(record.At, r.reason(held.Series, record, i >= 0))
		case r.run.Series[i].Used >= held.Calls:
			held.endAt(record.At, endByCount)
		}
	}
	return nil
}

// SeriesGivenBy returns the series that a record gives to its Run. The same record may end them, so that no state has them.
func SeriesGivenBy(record journal.Record) []journal.Series {
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		return entry.Series
	case journal.HistoryJoined:
		return entry.Series
	case journal.Resumed:
		if entry.Series != nil {
			return []journal.Series{*entry.Series}
		}
	}
	return nil
}

// reason returns why a record, which has just been applied, has removed a series or has closed it.
func (r *seriesReplay) reason(series journal.Series, record journal.Record, isClosed bool) EndReason {
	switch record.Entry.(type) {
	case journal.CancelRequested, journal.RunFinished:
		return endWithRun
	}
	switch {
	case journal.EndsSeries(record.Entry):
		return endByUnknown
	case series.Version != r.run.Started.Version:
		return endByVersion
	case !series.Matches(series.Name, series.Definition, r.run.Labels):
		return endByLabel
	}
	switch entry := record.Entry.(type) {
	case journal.Suspended:
		return endByDefinition
	case journal.Resumed:
		switch {
		case entry.Series != nil && entry.Series.ID != series.ID:
			return endByNewSeries
		case isClosed:
			return endByDenial
		}
	}
	return endByPutOff // it has made the approved call stale
}
