package run

import (
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// This file has the invariant that every executed write has an approval that covers it: its own, or a series. It follows each
// series from what the user has chosen, and uses nothing that the Run has derived from that.

var useSeries = durableFeature("series")

// offerSeries holds the same calls as holdDestructive. It has a label, so that a series can meet a new one.
var offerSeries, _ = gate.Compile(approval.Rules{
	Selectors: []string{"@destructive"},
	Series:    approval.Series{Tools: []string{"*"}, MaxDuration: 24 * time.Hour},
	Labels:    map[string][]string{"untrusted": {"b__find"}},
})

// simSeries is a series as the user has given it.
type simSeries struct {
	shown     *journal.Suspended
	callsLeft int
	expiresAt time.Time
	// isEnded means that the root has stored something that ends it. isWithdrawn means that the user has ended it.
	isEnded, isWithdrawn bool
	// givenTo is the ID of the approved call, and waitSeq the record with which its wait started.
	givenTo string
	waitSeq int64
}

// seriesTruth describes a call when the gate last checked it.
type seriesTruth struct {
	checkedAt   time.Time
	description string
	labels      []journal.Label
	policyAsks  bool
	// deniedAt is the root's record that had last denied a call of the same tool.
	deniedAt int64
	// uncovered says why the series that the call's start names does not cover it, or is "".
	uncovered string
}

// chooseSeries sometimes extends an approval to a series. It returns a function to call once the approval is stored.
func (s *simulation) chooseSeries(decision *approval.Decision, wait *journal.Suspended) (onStored func()) {
	if wait.Series == nil || !decision.Approved || len(decision.Arguments) > 0 || s.oneIn(4) {
		return func() {}
	}
	limits := journal.SeriesLimits{Calls: pick(s, 1, 1, 2, 20), Seconds: pick(s, 1, 60, 3600, 3600)}
	decision.Series = &limits
	id := journal.SeriesID(simRoot, s.run(simRoot).state.Seq+1)
	waitSeq := s.run(simRoot).state.Call(wait.CallID).WaitSeq
	return func() {
		root := s.run(simRoot)
		series := &simSeries{
			shown:     wait,
			callsLeft: limits.Calls,
			expiresAt: time.Now().Add(time.Duration(limits.Seconds) * time.Second),
			givenTo:   wait.CallID,
			waitSeq:   waitSeq,
		}
		series.isEnded = root.messages.stored > max(root.messages.read, root.truth(wait.CallID).seenMessages)
		s.series[id] = series
	}
}

// simClaimStore adds the notes with which the user has ended series. A claim needs no other method of NoteStore.
type simClaimStore struct {
	*simulation
	journal.NoteStore
}

func (s simClaimStore) Note(_ context.Context, _ messages.Scope, name string) ([]byte, error) {
	for id, series := range s.series {
		if series.isWithdrawn && name == inventory.Series.Name("ended", id) {
			return []byte("ended"), nil
		}
	}
	return nil, nil
}

func (s *simulation) withdrawSeries() {
	s.log("the user ends their series")
	for _, series := range s.series {
		series.isWithdrawn = true
	}
}

// prepareSeries notes what the gate sees of a call. Like package callcheck, it reads whether the user has ended its series.
func (a *simActor) prepareSeries(e *prepareCall, policy approval.Action) {
	if e.Series != nil {
		e.Series.NotEnded = !a.series[e.Series.Series.ID].isWithdrawn
	}
	if call, isChecked := a.m.table.find(e.CallID, phasePreparing); isChecked {
		a.truth(e.CallID).seriesTruth = seriesTruth{
			checkedAt:   time.Now(),
			description: call.route.Tool.Description,
			labels:      e.Labels,
			policyAsks:  policy == approval.Ask,
			deniedAt:    a.lastDenialOf(e.Tool.Public),
		}
	}
}

// observeForSeries is called with each stored record.
func (r *simRun) observeForSeries(entry journal.Entry) {
	isEnd := entry.Type() == journal.TypeCancelRequested
	switch entry := entry.(type) {
	case journal.ToolCallFinished:
		isEnd = entry.Outcome == journal.OutcomeUnknown
		for _, series := range r.series {
			isItsApproval := r.id == simRoot && series.givenTo == entry.CallID && series.waitSeq == r.truth(entry.CallID).decidedWait
			series.isEnded = series.isEnded || (isItsApproval && entry.Rule == stale.ByMessage)
		}
	case journal.CallClaimed:
		r.checkSeriesAtClaim(entry.CallID)
	case journal.ChildFinished:
		isEnd = len(entry.UnknownCalls) > 0
	case journal.Resumed:
		if entry.Covered { // it replaces the user's earlier decision, and lasts only as long as its series
			r.truth(entry.CallID).decided = nil
		}
		isEnd = entry.Unknown
		if call := r.state.Call(entry.CallID); r.id == simRoot && entry.Reason == journal.ReasonApproval {
			truth := r.truth(entry.CallID)
			truth.decidedWait = call.WaitSeq
			if !entry.Approved && !truth.isRejected { // otherwise a handover has recorded it again
				truth.deniedTool = call.Wait.Name
				truth.denialSeq = r.state.Seq
			}
		}
	case journal.ToolCallStarted:
		if entry.CoveredBy != nil {
			r.truth(entry.CallID).uncovered = r.spendSeries(entry)
			r.approved[string(entry.Arguments)] = true
		}
	}
	for _, series := range r.series {
		series.isEnded = series.isEnded || (isEnd && r.id == simRoot)
	}
}

// spendSeries counts a call in the series that its start names. It returns why that series does not cover the call, or "".
func (r *simRun) spendSeries(started journal.ToolCallStarted) string {
	series := r.series[started.CoveredBy.Series]
	if series == nil || r.id != simRoot || started.CoveredBy.By != "bob" {
		return "the approver has given its run no such series"
	}
	series.callsLeft--
	truth := r.truth(started.CallID)
	isNew := func(label journal.Label) bool {
		return !slices.ContainsFunc(series.shown.Labels, func(shown journal.Label) bool { return shown.Name == label.Name })
	}
	switch {
	case series.callsLeft < 0:
		return "the count is exceeded"
	case !truth.checkedAt.Before(series.expiresAt):
		return "the time is over"
	case series.isEnded:
		return "an unknown outcome, a cancellation or a stale approval has ended the series"
	case truth.deniedAt > series.waitSeq && !isReleased(r.state.Call(started.CallID)):
		return "a denial has ended the series"
	case started.Name != series.shown.Name, truth.description != series.shown.Description:
		return "the tool differs"
	case slices.ContainsFunc(truth.labels, isNew):
		return "it has a new label"
	case truth.policyAsks:
		return "the policy asks"
	default:
		return ""
	}
}

// lastDenialOf returns the record with which a call of a tool was last denied, or 0.
func (r *simRun) lastDenialOf(name string) (seq int64) {
	for _, truth := range r.truths {
		if truth.deniedTool == name {
			seq = max(seq, truth.denialSeq)
		}
	}
	return seq
}

// checkSeriesAtClaim checks that the series under which a function's call has started is still in force.
func (r *simRun) checkSeriesAtClaim(callID string) {
	cover := r.state.Call(callID).Started.CoveredBy
	if cover == nil {
		return
	}
	if series := r.series[cover.Series]; series.isEnded || series.isWithdrawn || !time.Now().Before(series.expiresAt) {
		r.truth(callID).uncovered = "the series ended before the claim"
	}
}

// checkCovered checks a call that takes effect.
func (r *simRun) checkCovered(truth *callTruth) {
	if truth.uncovered != "" {
		violate("a write was executed without an approval that covers it", "%s: %s", r.describe(truth), truth.uncovered)
	}
}
