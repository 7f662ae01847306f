package runstore

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// IsPutOff reports whether the latest approval of the call callID of the Run id was stale when it was recorded: the call is a
// write, and the user had sent a message that the approval does not cover. The Run refuses such a call. If callID is empty, it
// checks the Run's latest approval.
func IsPutOff(ctx context.Context, store journal.Store, id, callID string) (bool, error) {
	started, err := Start(ctx, store, id)
	if started == nil {
		return false, err
	}
	finder := putOffFinder{id: id, root: id, callID: callID, waits: map[string]waitingTool{}}
	if started.Parent != nil {
		finder.root = started.Parent.Root
	}
	for record, err := range runlog.Each(ctx, store, finder.root, 0, journal.DetailOutline) {
		if err != nil {
			return false, Failure(err)
		}
		finder.observe(record)
	}
	if finder.putOff == nil {
		return false, nil
	}
	return finder.putOff.In(gate.KindsOf(finder.started, finder.putOff.origin.Agent)).Writes(), nil
}

// waitingTool is the tool of a call that waits for approval.
type waitingTool struct {
	gate.Tool

	origin journal.Origin
}

// putOffFinder reads a root Run's records for [IsPutOff].
type putOffFinder struct {
	id, root, callID string

	started *journal.RunStarted
	// unread is as [journal.State.UnreadSeq].
	unread int64
	waits  map[string]waitingTool
	// putOff is set if the latest matching approval does not cover an unread message.
	putOff *waitingTool
}

func (f *putOffFinder) observe(record journal.Record) {
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		f.started = &entry
	case journal.MessageReceived:
		f.unread = record.Seq
	case journal.TurnStarted:
		f.unread = 0
		clear(f.waits)
	case journal.Suspended:
		f.waits[entry.CallID] = waitingTool{gate.NewTool(entry.Name, entry.Server, entry.Tool, narrow.Class(entry.Class)), entry.Origin}
	case journal.Resumed:
		wait := f.waits[entry.CallID]
		isApproval := entry.Reason == journal.ReasonApproval && entry.Approved && !entry.Covered
		if !isApproval || !f.matches(entry.CallID, wait.origin) {
			return
		}
		f.putOff = nil
		if f.unread > entry.Seen {
			f.putOff = &wait
		}
	}
}

// matches reports whether a decision on the root's call callID is for the requested call.
func (f *putOffFinder) matches(callID string, origin journal.Origin) bool {
	switch f.id {
	case f.root:
		return f.callID == "" || f.callID == callID
	case origin.RunID:
		return f.callID == "" || f.callID == origin.CallID
	default: // a sub-agent between the two has its own ID for the call, which the root does not know
		return InTree(f.id, origin.RunID)
	}
}
