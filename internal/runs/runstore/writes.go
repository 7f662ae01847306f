package runstore

import (
	"cmp"
	"context"
	"errors"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// runWrites holds the calls that a Run, its model-written programs and its sub-agents have sent to tools that are not
// read-only.
type runWrites struct {
	calls []sentWrite
	// continues is the ID of the Run that this one follows or retries, or "".
	continues string
	finished  bool
	// unknown is the [journal.State.UnknownOrInFlight] of the Run, merged with those of its sub-agents.
	unknown []journal.UnknownWrite
	// unreported holds the IDs of the sub-agents, at any depth, whose outcome their parent has not recorded. It omits the
	// descendants of such a sub-agent.
	unreported []string
}

// sentWrite describes one started call of a tool that is not read-only, or of a sub-agent. The call may not have
// reached its tool; see the field sent.
type sentWrite struct {
	write model.Write
	// sent is false if the call turned out not to have reached its tool.
	sent bool
	// modelCallID is the ID of the call that appears in the Run's history: this call, or the call of the program or
	// sub-agent that made it.
	modelCallID string
	// labels holds the labels, such as "untrusted", of the data that the model or program could have read before it
	// made the call.
	labels []journal.Label
	// onlyFiles is set if the call changed nothing except files in the Run's /files directory.
	onlyFiles bool
	// child is the ID of the sub-agent's Run if this is a call of a sub-agent. readWrites replaces such an element with
	// that Run's writes.
	child string
}

// readWrites returns the calls that a Run and its sub-agents have sent to tools that are not read-only. The Run may be
// unfinished, and a call without an outcome then gets the outcome "unknown". The result is nil if the scope has no such
// Run.
func readWrites(ctx context.Context, store journal.Store, scope messages.Scope, id string) (*runWrites, error) {
	return readWritesWith(ctx, store, scope, id, nil)
}

// readWritesWith is like [readWrites]. If amend is not nil, it may change each write, given the record of its start.
func readWritesWith(ctx context.Context, store journal.Store, scope messages.Scope, id string, amend amendWrite) (*runWrites, error) {
	reader := writeReader{open: map[string]int{}, amend: amend}
	for record, err := range runlog.Each(ctx, store, id, 0, journal.DetailOutline) {
		if err == nil {
			record, err = withWriteError(ctx, store, &reader.log, record)
		}
		if errors.Is(err, runlog.ErrUnknownRun) || (err == nil && record.Seq == 0) { // it has just been deleted
			return nil, nil
		}
		if err == nil {
			err = reader.add(record)
		}
		if err != nil {
			return nil, Failure(err)
		}
	}
	started := reader.log.Started
	if started == nil || started.Scope != scope {
		return nil, nil
	}
	run := &runWrites{continues: cmp.Or(started.Follows, started.Retries), finished: reader.log.Finished != nil}
	run.unknown = reader.log.UnknownOrInFlight()
	for _, call := range reader.calls {
		if call.child == "" {
			if call.sent {
				run.calls = append(run.calls, call)
			}
			continue
		}
		child, err := readWritesWith(ctx, store, scope, call.child, amend)
		if err != nil {
			return nil, err
		}
		if child == nil { // it has not been created
			continue
		}
		run.unknown = journal.MergeUnknown(run.unknown, child.unknown...)
		if call.write.Outcome == string(journal.OutcomeUnknown) {
			run.unreported = append(run.unreported, call.child)
		} else {
			run.unreported = append(run.unreported, child.unreported...)
		}
		for _, delegated := range child.calls {
			delegated.write.RunID = id
			delegated.write.Via = call.write.Via
			delegated.modelCallID = call.modelCallID
			run.calls = append(run.calls, delegated)
		}
	}
	return run, nil
}

// withWriteError returns a record with its error filled in, if it reports a failed call that is not read-only. The
// parameter outline was read with [journal.DetailOutline], which omits errors, but only the error shows whether the
// call was sent. So withWriteError reads that record again. It returns any other record unchanged. log summarizes the
// earlier records. If the Run has just been deleted, the result may be the zero Record.
func withWriteError(ctx context.Context, store journal.Store, log *runlog.Summary, outline journal.Record) (journal.Record, error) {
	finished, _ := outline.Entry.(journal.ToolCallFinished)
	if finished.Outcome != journal.OutcomeError {
		return outline, nil
	}
	call := log.Call(finished.CallID)
	if call == nil {
		return outline, nil
	}
	if _, isWrite := call.Write(); !isWrite {
		return outline, nil
	}
	return runlog.One(ctx, store, log.RunID, outline.Seq, journal.DetailAbridged)
}

// writeReader collects, from the records of one Run, the calls of sub-agents and of tools that are not read-only.
type writeReader struct {
	log runlog.Summary
	// calls holds the collected calls, in the order in which they started.
	calls []sentWrite
	// open maps the ID of each call without an outcome to its index in calls.
	open map[string]int
	// amend may be nil.
	amend amendWrite
}

type amendWrite func(write *model.Write, started journal.ToolCallStarted)

func (r *writeReader) add(record journal.Record) error {
	if err := r.log.Add(record); err != nil {
		return err
	}
	switch entry := record.Entry.(type) {
	case journal.ToolCallStarted:
		r.start(entry)
	case journal.ToolCallFinished:
		if i, found := r.open[entry.CallID]; found {
			delete(r.open, entry.CallID)
			_, r.calls[i].sent = r.log.Call(entry.CallID).Write()
			r.calls[i].write.Outcome = string(entry.Outcome)
		}
	}
	return nil
}

func (r *writeReader) start(entry journal.ToolCallStarted) {
	write, isWrite := r.log.Call(entry.CallID).Write()
	if !isWrite && entry.Child == "" {
		return
	}
	if isWrite && r.amend != nil {
		r.amend(&write, entry)
	}
	write.RunID = r.log.RunID
	if entry.ParentCallID != "" {
		write.Via = r.log.Call(entry.ParentCallID).Started.Name
	} else if entry.Child != "" {
		write.Via = entry.Name
	} else if parent := r.log.Started.Parent; parent != nil {
		write.Via = parent.Agent
	}
	r.open[entry.CallID] = len(r.calls)
	r.calls = append(r.calls, sentWrite{
		write:       write,
		sent:        isWrite,
		modelCallID: cmp.Or(entry.ParentCallID, entry.CallID),
		labels:      r.log.LabelsFor(entry.ParentCallID),
		onlyFiles:   entry.Atomic && filename.RootOf(gjson.GetBytes(entry.Arguments, "path").Str) != filename.Memory,
		child:       entry.Child,
	})
}
