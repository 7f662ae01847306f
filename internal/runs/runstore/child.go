package runstore

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/messagecontext"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// childSeparator joins a parent's ID and a child's number: the second child of "run_a" is "run_a-2". The ID of a root
// never contains the separator, so all descendants of a Run can be found by the prefix of their IDs.
const childSeparator = "-"

// MaxChildren is the maximum number of sub-agent Runs that one Run can start directly.
const MaxChildren = 100

// ChildID returns the ID of a Run's nth child, counted from 1. The parent records this ID before it creates the child.
// If the parent crashes and tries again, it uses the same ID, and the store lets only one append create a Run. So a
// call never has two children.
func ChildID(parentID string, n int) string { return parentID + childSeparator + strconv.Itoa(n) }

// ParentID returns the ID of a child's parent, or "" for the ID of a root.
func ParentID(id string) string { return id[:max(strings.LastIndex(id, childSeparator), 0)] }

// InTree reports whether id is the Run top or one of its descendants.
func InTree(top, id string) bool {
	rest, ok := strings.CutPrefix(id, top)
	return ok && (rest == "" || strings.HasPrefix(rest, childSeparator))
}

// Delegation describes one call that a parent Run has made to a sub-agent. Its methods create, poll and stop the child
// Run that executes the call. It is a snapshot: later changes to the parent's state do not affect it, so another
// goroutine may use it.
type Delegation struct {
	ParentID string
	Parent   *journal.RunStarted
	Call     journal.Call
	// ParentZone is the time zone that the parent's messages last specified, if any.
	ParentZone string
	// Labels holds the labels, such as "untrusted", of everything that the parent had read when it wrote the task. The
	// child starts with them.
	Labels []journal.Label
	// Declined holds the servers that the user has declined to connect.
	Declined []string
	// LacksLogin, if not nil, reports whether the user is known to have no grant for a sub-agent's server with on_demand.
	LacksLogin func(alias string) bool
	// Unknown holds the unknown outcomes of the parent's conversation, which the child also starts with.
	Unknown []journal.UnknownWrite
	// RetriesConsent is set if the user may have completed an OAuth login since the child suspended to wait for one.
	// [Delegation.Poll] then reports NeedsResume instead of the same wait again, so that the child tries the server
	// again.
	RetriesConsent bool
	// LikelyRests is set if the child has probably finished or suspended, because a child has just woken the parent.
	// [Delegation.Poll] then reads the child's records directly, which saves the usual query for its status.
	LikelyRests bool
	// ReservedMS and SpareMS are for the child's [journal.Parent].
	ReservedMS, SpareMS int64
	// CatchUpUntil is for the child's [journal.RunStarted]. It is set if a schedule's catch_up still limits the parent's waits.
	CatchUpUntil time.Time
	// files lists the files under the parent's /files, from which the call may pass some to the child.
	files []journal.File
	// rootSeq is for the child's [journal.Parent].
	rootSeq int64
}

// NewDelegation returns the [Delegation] for one of a parent's calls to a sub-agent. The call must have started.
func NewDelegation(parent *journal.State, call journal.Call) Delegation {
	call.ChildWaits = slices.Clone(call.ChildWaits)
	return Delegation{
		ParentID:    parent.RunID,
		Parent:      parent.Started,
		Call:        call,
		Labels:      parent.LabelsFor(call.ParentCallID),
		Declined:    parent.Declined,
		Unknown:     parent.Unknown,
		LikelyRests: parent.ChildChangedSeq == parent.Seq-1,
		files:       parent.Files,
		rootSeq:     rootSeq(parent),
		ParentZone:  messagecontext.LatestZone(parent),
	}
}

// Delegations returns the calls of sub-agents that have no outcome yet.
func Delegations(parent *journal.State) (open []Delegation) {
	for _, call := range parent.All() {
		if call.Delegated() {
			open = append(open, NewDelegation(parent, call))
		}
	}
	return open
}

// ID returns the ID of the child.
func (d Delegation) ID() string { return d.Call.Started.Child }

// Start returns the run_started entry of the child and the child's Version, given the parent's Version and deadline.
// The caller must still set the entry's Context field.
func (d Delegation) Start(parent spec.Version, deadline time.Time) (journal.RunStarted, spec.Version) {
	link := &journal.Parent{
		RunID:      d.ParentID,
		CallID:     d.Call.CallID,
		Agent:      d.Call.Started.Name,
		Root:       d.ParentID,
		RootSpec:   d.Parent.RootSpec(),
		RootSeq:    d.rootSeq,
		Deadline:   deadline.UTC(),
		ReservedMS: d.ReservedMS,
		SpareMS:    d.SpareMS,
		Declined:   d.Declined,
	}
	if above := d.Parent.Parent; above != nil {
		link.Root = above.Root
		link.ViaSpecs = append(slices.Clip(above.ViaSpecs), d.Parent.Spec)
		link.Limits = slices.Clip(above.Limits)
	}
	if limits := parent.Limits(); limits.MaxTokens > 0 || limits.MaxCost > 0 {
		link.Limits = append(link.Limits, journal.TreeLimit{RunID: d.ParentID, MaxTokens: limits.MaxTokens, MaxCost: limits.MaxCost})
	}
	version, _ := parent.Agent(link.Agent) // the call was routed to it
	return journal.RunStarted{
		Spec:         version.Name(),
		Version:      version.Hash(),
		Definition:   version.Canonical(),
		OutputOrder:  version.OutputOrder(),
		Scope:        d.Parent.Scope,
		Input:        gjson.GetBytes(d.Call.Started.Arguments, "task").Str,
		Metadata:     d.Parent.Metadata,
		Labels:       d.Labels,
		Unknown:      d.Unknown,
		Conversation: cmp.Or(d.Parent.Conversation, d.ParentID),
		Guard:        d.Parent.Guard,
		Requires:     d.Parent.Requires,
		Parent:       link,
		Delegate:     d.Parent.Delegate,
		AgentClient:  d.Parent.AgentClient,
		SavesFiles:   version.SavesFiles(),
		Memory:       d.Parent.Memory,
		TimeZone:     messagecontext.Zone(version, cmp.Or(d.ParentZone, parent.TimeZone())),
		Draft:        d.Parent.Draft,
		CatchUpUntil: d.CatchUpUntil,
	}, version
}

// ChildReport is the state of a child, as its parent needs it. The zero value means that the child is running.
type ChildReport struct {
	// Missing means that the child has yet to be created.
	Missing bool
	// Outcome holds the entries with which the parent records the result of its call. The last one is a
	// [journal.ToolCallFinished]. It is nil while the child is unfinished.
	Outcome []journal.Entry
	// Files holds the files that a finished child has produced.
	Files []journal.File
	// Waits holds what the child and its descendants wait for, such as approvals. Each has a call ID of the parent, so
	// that the parent can record it as a wait of its own.
	Waits []journal.Suspended
	// Withdrawn holds the call IDs of waits that the parent still lists for the child, although the child has stopped
	// waiting for them, for example because they expired.
	Withdrawn []string
	// Suspended means that the child is suspended. Quiet means that neither the child nor any of its descendants will
	// make progress until a user acts: the child is suspended, does not need to be resumed, and has no timer for
	// checking on running descendants.
	Suspended, Quiet bool
	// NeedsResume means that the child is suspended, but must execute again without waiting for a decision: it was
	// cancelled, one of its waits has expired, or it waits for an OAuth login that the user may have completed by now.
	NeedsResume bool
}

// Poll reads the child's state from the store and reports it. A user's decisions on the child's approvals and questions
// are recorded on the parent, so Poll first copies any such decisions to the child's journal.
func (d Delegation) Poll(ctx context.Context, store journal.Store) (ChildReport, error) {
	if d.LikelyRests && !d.PassesFiles() { // passed files may add labels that d.Labels lacks
		// The child has probably finished. Its first record is large, because it includes the Spec, and the outcome
		// needs only the labels and the unknown outcomes from it. d has those, so use a made-up first record and read from
		// the second. If the child turns out to be unfinished, start over below.
		var child runlog.Summary
		first := journal.RunStarted{Labels: d.Labels, Unknown: d.Unknown}
		_ = child.Add(journal.Record{RunID: d.ID(), Seq: 1, Entry: first}) // a start is always valid
		if report, err := d.read(ctx, store, child); report.Outcome != nil || err != nil {
			return report, err
		}
	}
	found, err := store.Runs(ctx, journal.Query{RunID: d.ID(), Limit: 1})
	switch {
	case err != nil:
		return ChildReport{}, err
	case len(found) == 0 && d.Call.Child.Stored:
		return ChildReport{Outcome: []journal.Entry{d.finished(journal.OutcomeUnknown, journal.UnknownResult,
			&journal.Error{Kind: failure.KindOutcomeUnknown, Message: "the sub-agent's run was deleted"})}}, nil
	case len(found) == 0:
		return ChildReport{Missing: true}, nil
	case slices.ContainsFunc(d.shown(), isDecided) && !found[0].Status.Ended():
		if err := write(ctx, store, d.ID(), d.relay); err != nil {
			return ChildReport{}, err
		}
	case !found[0].Status.Rests() && !slices.ContainsFunc(d.shown(), isPending):
		return ChildReport{}, nil
	}
	return d.read(ctx, store, runlog.Summary{})
}

// read reads the child's records and returns its [ChildReport]. The parameter child summarizes the records that are
// already known, and reading starts after them. Pass the zero value to read all records.
func (d Delegation) read(ctx context.Context, store journal.Store, child runlog.Summary) (ChildReport, error) {
	var work childWork
	for record, err := range runlog.Each(ctx, store, d.ID(), child.Seq, journal.DetailOutline) {
		if err == nil {
			record, err = withWriteError(ctx, store, &child, record)
		}
		if err == nil && record.Seq == 0 {
			err = runlog.UnknownRun(d.ID())
		}
		if err == nil {
			err = child.Add(record)
		}
		if err != nil {
			return ChildReport{}, err
		}
		work.observe(record.Entry, &child.State)
	}
	if child.Finished != nil {
		return ChildReport{Outcome: d.outcome(&child.State, work), Files: ProducedFiles(&child.State)}, nil
	}
	return d.reportWaits(&child, time.Now()), nil
}

// StoppedChildren describes a Run's children after [StopChildren] has cancelled them: which are still stopping, and the
// outcomes of those that have finished.
type StoppedChildren struct {
	// Stopping lists the children that have not finished yet.
	Stopping []string
	// outcomes holds the report of each child that has finished, by the ID of the parent's call.
	outcomes map[string]ChildReport
}

// StopChildren cancels the children of a Run that is about to finish, and their descendants. A child that no process
// owns normally finishes immediately. The others are listed in the result's Stopping, and the caller can call
// StopChildren again to check on them.
func StopChildren(ctx context.Context, store journal.Store, open []Delegation) (stopped StoppedChildren, err error) {
	stopped.outcomes = map[string]ChildReport{}
	for _, d := range open {
		// Poll would pass the user's decisions on to the child, which could then execute an approved call although it
		// is being cancelled. So pass on only the answers, and remove the decisions from this copy of the call.
		if slices.ContainsFunc(d.shown(), isAnswered) {
			err := write(ctx, store, d.ID(), d.relayAnswersAndCancel)
			if err != nil && !errors.Is(err, runlog.ErrUnknownRun) { // Poll reports a deleted child
				return stopped, Failure(err)
			}
		}
		d.Call.Decision = nil
		d.Call.ChildWaits = nil
		report, err := d.Poll(ctx, store)
		if report.Missing {
			err = d.createAborted(ctx, store)
		}
		if err == nil && report.Outcome == nil {
			_, err = cancel(ctx, store, d.ID(), journal.CancelRequested{})
			if err == nil || errors.Is(err, errFinished) {
				report, err = d.Poll(ctx, store)
			}
		}
		switch {
		case err != nil:
			return stopped, Failure(err)
		case report.Outcome == nil:
			stopped.Stopping = append(stopped.Stopping, d.ID())
		default:
			stopped.outcomes[d.Call.CallID] = report
		}
	}
	return stopped, nil
}

// createAborted stores the child as a Run that is already cancelled and finished. It is used when a parent is
// finishing, and has recorded the ID of a child that does not exist yet. A process that used to own the parent could
// otherwise still create that child, which would then run without a parent. It is no error if the child exists by now.
func (d Delegation) createAborted(ctx context.Context, store journal.Store) error {
	parent, err := storedspec.OfRun(ctx, "the Spec of run "+d.ParentID, d.Parent)
	if err != nil {
		return err
	}
	start, _ := d.Start(parent, time.Time{})
	err = store.Append(ctx, d.ID(), 0, Numbered(d.ID(), 0, time.Now().UTC(), start, journal.CancelRequested{}, Cancelled))
	if _, exists := errors.AsType[*journal.Conflict](err); exists {
		return nil
	}
	return err
}

// Amend returns a copy of the entries that finish a parent Run, with the real outcome for each call whose child has
// finished. The entries come from [journal.Settle], which cannot see the children, and so gives each open call a
// generic outcome. The real outcomes also save the children's files, so that a follow-up or a retry can read them.
func (s StoppedChildren) Amend(parent *journal.State, entries []journal.Entry) (amended []journal.Entry) {
	existing := slices.Clip(parent.Files)
	for _, entry := range entries {
		generic, _ := entry.(journal.ToolCallFinished)
		report, stopped := s.outcomes[generic.CallID]
		if !stopped {
			amended = append(amended, entry)
			continue
		}
		last := len(report.Outcome) - 1
		finished := report.Outcome[last].(journal.ToolCallFinished)
		if len(report.Files) > 0 && parent.Started.SavesFiles {
			changes, note, unsaved := filetree.Receive(existing, report.Files, parent.RunID)
			finished = journal.WithWarnings(finished, unsaved...)
			finished.Files = changes
			finished.Result += "\n" + note
			existing = append(existing, changes...)
		}
		amended = append(amended, report.Outcome[:last]...)
		amended = append(amended, finished)
	}
	return amended
}

func (s StoppedChildren) returnsFiles() bool {
	for _, report := range s.outcomes {
		if len(report.Files) > 0 {
			return true
		}
	}
	return false
}

// WithChildren cancels a Run's unfinished children if the given entries would finish the Run. In the entries that it
// returns, each call of a finished child has that child's real outcome. complete is false if some children are still
// stopping. If the entries do not finish the Run, they are returned unchanged.
//
// Code other than the Run's actor must call WithChildren before it appends entries that finish a Run.
func WithChildren(ctx context.Context, store journal.Store, state *journal.State, entries []journal.Entry) (_ []journal.Entry, complete bool, _ error) {
	if len(entries) == 0 || entries[len(entries)-1].Type() != journal.TypeRunFinished || !state.HasChildren() {
		return entries, true, nil
	}
	stopped, err := StopChildren(ctx, store, Delegations(state))
	if err != nil {
		return nil, false, err
	}
	// The state may be a summary, which lacks the attachments of later messages. A child's file would then replace one.
	if len(state.Received) > 0 && stopped.returnsFiles() {
		state, err = State(ctx, store, state.RunID, math.MaxInt64) // the Run's actor has limited its size
		if err != nil {
			return nil, false, err
		}
	}
	return stopped.Amend(state, entries), len(stopped.Stopping) == 0, nil
}

// CheckRoot guards an operation that only a root Run supports: it returns an error if started belongs to a sub-agent's
// Run. operation is the verb for the error message, as in "cannot retry run ...".
func CheckRoot(id string, started *journal.RunStarted, operation string) error {
	if started == nil || started.Parent == nil {
		return nil
	}
	return invalid("cannot %s run %s: it belongs to a sub-agent; use its root, %s", operation, id, started.Parent.Root)
}

// CheckRootID is like [CheckRoot] for a stored Run. It reads the Run only if the ID could be that of a child.
func CheckRootID(ctx context.Context, store journal.Store, id, operation string) error {
	if !strings.Contains(id, childSeparator) {
		return nil
	}
	started, err := Start(ctx, store, id)
	return cmp.Or(Failure(err), CheckRoot(id, started, operation))
}
