package chat

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// progressInterval is the time between two reads of a sub-agent that is working.
	progressInterval = time.Second
	// maxProgressCalls is the number of a sub-agent's latest calls that a client sees.
	maxProgressCalls = 10
)

// ProgressReporter is an [Encoder] whose protocol can show what a sub-agent does, outside the history of messages.
type ProgressReporter interface {
	// ReportProgress replaces what the client knows about one sub-agent. It is called only if the Spec has show_tools.
	ReportProgress(Progress)
}

// Progress is all that a client learns about a sub-agent's work. It has none of its text, arguments or results.
type Progress struct {
	Agent string `json:"agent"`
	Run   string `json:"run_id"`
	// Call is the call that started the sub-agent, or whose program did.
	Call ID `json:"tool_call_id"`
	// Calls holds the latest calls, oldest first.
	Calls []*ProgressCall `json:"calls"`
}

// ProgressCall is a sub-agent's call. Its Outcome is "" while it runs.
type ProgressCall struct {
	Name    string          `json:"name"`
	Outcome journal.Outcome `json:"outcome,omitempty"`
}

// subAgents reports the calls of a Run's direct children to the Run's stream. The Run records nothing while they work,
// so a goroutine polls their journals. That goroutine starts with the first child, and [subAgents.stop] ends it.
type subAgents struct {
	runs   agentrun.Runs
	logger *zap.Logger
	flush  func(delta bool)
	// translate passes an event of the parent Run to the stream. The caller holds mu.
	translate func(live.Event)
	// stop ends the polling and waits for it. It is nil until polling has started.
	stop func()

	// mu guards the fields below, the children, and the stream with its translator and encoder. It is never held during a read
	// of the store, which may wait for memory that the stream holds.
	mu      sync.Mutex
	t       *translator
	working []*child
	// A client that returns after a wait already has the lines of the calls that started before reportedUntil.
	// suspendedAt is the time of the Run's latest wait.
	reportedUntil, suspendedAt time.Time
	// err is the first error of a read. Progress is optional, so the stream continues.
	err error
}

// child is a sub-agent's Run, as far as it has been read.
type child struct {
	Progress

	// callID is the journal's ID of the parent's call.
	callID string
	seq    int64
	// running holds the calls without an outcome by ID, including those that Calls has dropped.
	running map[string]*ProgressCall
	// changed is set if the client does not have the current Progress.
	changed bool
}

// apply passes an event of the parent Run to the translator and flushes the stream. If the event ends a sub-agent's
// call, apply first reports that sub-agent's final state. Otherwise its last call would seem to run forever.
func (a *subAgents) apply(ctx context.Context, event live.Event) {
	if finished, ok := event.Record.Entry.(journal.ToolCallFinished); ok {
		for _, c := range a.children() {
			if c.callID == finished.CallID {
				a.finish(ctx, c)
			}
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.translate(event)
	a.observe(event.Record)
	if len(a.working) > 0 && a.stop == nil {
		a.startPolling(ctx)
	}
	a.flush(live.IsDelta(event.Type))
}

// observe notes the children that a record of the parent starts, and how much of their work the client has seen.
func (a *subAgents) observe(record journal.Record) {
	known := a.t.known
	switch entry := record.Entry.(type) {
	case journal.TurnStarted:
		a.reportedUntil = time.Time{}
	case journal.Suspended:
		a.suspendedAt = record.At
		if a.t.turn == known.Turn && (a.reportedUntil.IsZero() || record.Seq <= known.NoticeSeq) {
			a.reportedUntil = record.At
		}
	case journal.Resumed:
		if a.t.turn == known.Turn {
			a.reportedUntil = a.suspendedAt
		}
	case journal.ToolCallStarted:
		call := a.t.calls[cmp.Or(entry.ParentCallID, entry.CallID)]
		hasResult := a.t.turn < known.Turn || known.Finished[call]
		isFollowed := slices.ContainsFunc(a.working, func(c *child) bool { return c.Run == entry.Child })
		if entry.Child != "" && !hasResult && !isFollowed {
			a.working = append(a.working, &child{
				Progress: Progress{Agent: entry.Name, Run: entry.Child, Call: call},
				callID:   entry.CallID,
				running:  map[string]*ProgressCall{},
			})
		}
	}
}

func (a *subAgents) children() []*child {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.working)
}

func (a *subAgents) startPolling(ctx context.Context) {
	// The stream refunds its account after each page of records, so concurrent reads need their own.
	account := membudget.From(ctx).Sibling("")
	ctx, cancel := context.WithCancel(membudget.With(ctx, account))
	var polling sync.WaitGroup
	polling.Go(func() {
		defer account.Close()
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(progressInterval):
			}
			for _, c := range a.children() {
				a.update(ctx, c)
			}
		}
	})
	a.stop = func() {
		cancel()
		polling.Wait()
	}
}

// close ends the polling, and returns the first error of a read. If the Run is suspended, some children have not
// finished, and close reports their current state.
func (a *subAgents) close(ctx context.Context) error {
	if a.stop != nil {
		a.stop()
	}
	for _, c := range a.children() {
		if ctx.Err() == nil {
			a.finish(ctx, c)
		}
	}
	return a.err
}

// finish reports a child for the last time.
func (a *subAgents) finish(ctx context.Context, c *child) {
	a.update(ctx, c)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.working = slices.DeleteFunc(a.working, func(other *child) bool { return other == c })
}

// update reads a child's new records, and reports what they change. Two updates of a child may overlap.
func (a *subAgents) update(ctx context.Context, c *child) {
	err := a.read(ctx, c)
	a.mu.Lock()
	defer a.mu.Unlock()
	if ctx.Err() == nil {
		a.err = cmp.Or(a.err, runstore.Failure(err))
	}
	if reporter, ok := a.t.encoder.(ProgressReporter); ok && c.changed {
		reporter.ReportProgress(c.Progress)
	}
	c.changed = false
	a.flush(false)
}

// read applies a child's new records.
func (a *subAgents) read(ctx context.Context, c *child) (err error) {
	defer panics.Recover(a.logger, &err)
	a.mu.Lock()
	after := c.seq
	a.mu.Unlock()
	for record, err := range a.runs.Records(connshare.ForWatcher(ctx), c.Run, after, journal.DetailOutline) {
		if err != nil {
			return err
		}
		a.add(c, record)
	}
	return nil
}

// add applies a child's record, unless an overlapping update has done so or has finished the child.
func (a *subAgents) add(c *child, record journal.Record) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if record.Seq <= c.seq || !slices.Contains(a.working, c) {
		return
	}
	c.seq = record.Seq
	switch entry := record.Entry.(type) {
	case journal.ToolCallStarted:
		if c.running[entry.CallID] != nil { // the call continues after a wait
			return
		}
		c.running[entry.CallID] = c.addCall(entry.Name)
		if a.t.tools != nil && record.At.After(a.reportedUntil) {
			a.t.tools.ReportTool(agentrun.DescribeEvent(live.Event{Type: entry.Type(), Record: record}))
		}
	case journal.ToolCallFinished:
		c.addOutcome(entry)
	}
}

func (c *child) addCall(name string) *ProgressCall {
	call := &ProgressCall{Name: name}
	if len(c.Calls) == maxProgressCalls {
		c.Calls = slices.Delete(c.Calls, 0, 1)
	}
	c.Calls = append(c.Calls, call)
	c.changed = true
	return call
}

// addOutcome completes a running call, or adds one that was refused before it started. If that was not for its arguments,
// by a rule or by an approver, the tool may not exist. Its name is then just text of the sub-agent, and the call is omitted.
func (c *child) addOutcome(entry journal.ToolCallFinished) {
	call := c.running[entry.CallID]
	delete(c.running, entry.CallID)
	if call == nil && entry.Rule != "" && entry.Rule != gate.ByAccess {
		call = c.addCall(entry.Name)
	}
	if call != nil {
		call.Outcome = entry.Outcome
		c.changed = true
	}
}
