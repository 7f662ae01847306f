package run

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/turn/budget"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/internal/turn/modelcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/spec"
)

// State is where a Run stands.
type State int

// The states of a Run; see the package's documentation.
const (
	Loading State = iota
	Resolving
	Thinking
	Acting
	Resting
	Finishing
	Finished
)

func (s State) String() string {
	return [...]string{"loading", "resolving", "thinking", "acting", "resting", "finishing", "finished"}[s]
}

// undispatchableTurns is how many turns in a row may consist of calls that
// cannot be dispatched, before the Run is given up.
const undispatchableTurns = 5

// machine is a Run without its surroundings: messages in, effects out.
type machine struct {
	runID string
	spec  spec.Spec
	rules rules

	state State
	// log is the fold of what the journal holds; it never runs ahead of it.
	log *journal.State
	// client stands in the place of the model; nil where the model does.
	client *Client
	// gone is a former driver that is known to be gone; empty for none.
	gone string
	// loaded says that the journal was read: nothing is appended before.
	loaded bool
	// writing is the entries of the append in flight, queued those that follow
	// it. At most one append is in flight, so that the journal's order is the
	// order of decisions.
	writing, queued []journal.Entry
	// overtaken says that an append failed because others had written, and that what
	// they wrote is being read.
	overtaken bool
	// ending is how the Run ends, once that is decided; state is then Finishing.
	ending *journal.RunFinished
	// leaving says that the Run is handed over: nothing more sets out, and once
	// nothing is on its way the actor stops.
	leaving bool

	// servers collects the turn's resolution, one per server of the Spec.
	servers []resolution
	offer   *offer.Offer
	// newOffer is an offer that other Runs can reuse, until the actor has cached it.
	newOffer *offer.Offer
	// offerTurn is the turn that offer was resolved for; it differs from the
	// log's turn after a restart, and while the next turn is being resolved.
	offerTurn int
	// asked counts model calls; an answer to an older one is dropped.
	asked int
	// usage holds what the latest model step has used and the journal does not have yet.
	usage *budget.Step
	// calls is the planned and running calls of the current answer by id. A call
	// leaves it when its outcome is decided, so a second answer finds nothing.
	calls map[string]*plan
	// held is the waits of the turn that the journal does not have yet, or that the
	// Run rests on again, by call id; "" is a server's tools.
	held lazyMap[journal.Suspended]
	// retried is the calls that were told to wait and are to go on without another start,
	// until they do.
	retried lazyMap[retry]
	// lost is the calls whose outcome was lost with their driver, for the first time, and
	// that may be issued again.
	lost lazyMap[bool]
	// continuedAt is when this process took the Run up; zero where it began it.
	continuedAt time.Time
	// guards keeps the Run from going round in circles.
	guards   guards
	meter    modelcall.Meter
	outages  waits
	sessions sessionHistory
	cleanup  cleanup
	// bytes estimates the memory of the applied records, and recordedAt is the time of the last one.
	bytes      int64
	recordedAt time.Time
	// counted is how much of the memory budget the actor has taken for the Run's footprint.
	counted int64
}

// resolution is how far the turn's resolution of one server has come.
type resolution struct {
	requestID string
	snapshot  *messages.Snapshot
	err       error
	done      bool
	// rekeyed is how often the key was made anew, because a credential was rotated or
	// a grant consented to while the question waited; at most messages.MaxRekeys.
	rekeyed int
	// away is when the tools were first away for a reason that the Run waits out; zero
	// for never. rounds is how often they were asked for again, for whatever reason.
	away   time.Time
	rounds int
}

// plan is a call on its way.
type plan struct {
	id    string
	route offer.Route
	// target is where a server's tool is reached; nil for host tools.
	target *messages.Target
	// rekeyed is how often the key was made anew for this call; at most
	// messages.MaxRekeys.
	rekeyed int
	// started is when the journal had the call's start; zero before.
	started time.Time
	// approved is the wait whose approval the call stands on; nil without one.
	approved *journal.Suspended
	// waited is what a call waited for that is made again; nil for a first one.
	waited *journal.Suspended
	// resumes is the wait that the call continues from; nil for none.
	resumes *retry
	// postponed counts the attempts at a program's call that did not reach the server.
	postponed int
	// input is what a server is answered that asked for input; nil for a first call.
	input *messages.InputResponse
	// lost says that the call is issued again, after its first outcome was lost.
	lost bool
	// asked is the record that was next when a program made the call; 0 for the model's own.
	asked int64
	// program is the program that the call runs; nil for any other call.
	program *program
	// task is the task that is polled; nil for a call of the tool.
	task *journal.Task
}

// retry is what a call waited for that goes on, and the decision; nil for a consent, of
// which no record tells.
type retry struct {
	wait     journal.Suspended
	decision *journal.Resumed
}

func (p *plan) sent() bool { return !p.started.IsZero() }

func newMachine(runID string, definition spec.Spec, r rules) *machine {
	return &machine{runID: runID, spec: definition, rules: r, log: &journal.State{}, calls: map[string]*plan{}}
}

// onLoaded takes the journal of a Run. One that this process has just begun goes on;
// any other is taken up, which the journal is told first.
func (m *machine) onLoaded(records []journal.Record, begun bool, now time.Time) []effect {
	if m.loaded {
		return nil
	}
	m.loaded = true
	var effects []effect
	for i, record := range records {
		if err := m.apply(record); err != nil {
			return []effect{giveUp{err}}
		}
		effects = append(effects, published{&records[i]})
	}
	switch {
	case m.log.Started == nil:
		return append(effects, giveUp{failure.New(failure.KindInternal, "the journal has no run "+m.runID, nil)})
	case m.log.Finished != nil:
		return append(effects, m.becomeFinished()...)
	case begun && m.ending != nil:
		return append(effects, m.flush()...)
	case begun:
		return append(effects, m.goOn()...)
	default:
		return append(effects, m.takeUp(now)...)
	}
}

// apply adds a record to everything that is derived from the journal.
func (m *machine) apply(record journal.Record) error {
	if err := m.log.Apply(record); err != nil {
		return err
	}
	m.bytes, m.recordedAt = m.bytes+runlog.Size(record), record.At
	m.judge()
	m.meter.Observe(record.Entry, m.log)
	m.outages.observe(record.Entry)
	m.sessions.observe(record.Entry, m.log)
	return nil
}

func (m *machine) arm() []effect {
	return []effect{armDeadline{m.log.Deadline(m.spec.Limits.Deadline)}}
}

func (m *machine) goOn() []effect { return append(m.arm(), m.proceed()...) }

// onAppended takes note that entries are in the journal, and does what they
// decide.
func (m *machine) onAppended(records []journal.Record) []effect {
	effects := make([]effect, 0, len(records)+2)
	for i, record := range records {
		var expired *journal.Suspended
		if record.Entry.Type() == journal.TypeRunContinued { // which clears authorization waits
			expired = m.log.Expired(record.At)
		}
		if err := m.apply(record); err != nil {
			return []effect{giveUp{err}}
		}
		effects = append(effects, published{&records[i]})
		switch entry := record.Entry.(type) {
		case journal.RunContinued:
			effects = append(effects, m.onContinued(record.At, expired)...)
		case journal.ToolCallStarted:
			effects = append(effects, m.onCallRecorded(entry, record.At)...)
		case journal.ToolCallFinished:
			effects = append(effects, m.onOutcomeRecorded(entry, record.At)...)
		case journal.ContextCompacted:
			if m.state == Thinking { // the request is repeated, with the tool that reads shortened results
				m.state, m.offer = Loading, m.offer.WithOutputs()
			}
		case journal.Suspended:
			delete(m.held, entry.CallID)
			delete(m.retried, entry.CallID)
		case journal.RunFinished:
			return append(effects, m.becomeFinished()...)
		}
	}
	// Only now, with all records applied, does the log say where to append next.
	m.writing = nil
	if m.log.Resting && m.ending == nil {
		return append(effects, m.becomeResting()...)
	}
	if m.log.Retry != nil && m.ending == nil {
		return append(effects, m.becomeWaiting()...)
	}
	effects = append(effects, m.proceed()...)
	return append(effects, m.flush()...)
}

var errCancelled = failure.New(failure.KindCancelled, "the run was cancelled", nil)

// proceed does what the log says comes next. It is the one place that decides,
// so a Run that is continued takes the same way as one that never stopped. It
// may be asked at any time and does nothing while that step is under way.
func (m *machine) proceed() []effect {
	if m.state == Finishing || m.state == Resting {
		return nil
	}
	if m.leaving {
		return m.leave()
	}
	if err := budget.Overrun(m.spec.Limits, budget.Spent(m.log)); err != nil {
		return m.fail(err)
	}
	answered, settled := m.log.Answered, m.log.Settled()
	switch {
	case m.client != nil && answered && settled:
		return m.end(journal.StateCompleted, nil)
	case answered && len(m.log.Calls) == 0 && m.log.Cut != "":
		return m.fail(failure.New(failure.KindModelError, "the model's final response is incomplete: "+m.log.Cut, nil))
	case answered && len(m.log.Calls) == 0 && !m.log.OutputRejected:
		return m.end(journal.StateCompleted, nil)
	case m.rules.hasRoom != nil && m.bytes > m.rules.maxBytes:
		return m.fail(runlog.TooLarge(m.rules.maxBytes))
	case m.log.Turn == 0 || answered && settled:
		return m.nextTurn()
	case m.offerTurn != m.log.Turn:
		return m.becomeResolving()
	case m.state == Thinking && m.outages.next != nil: // the failed step's usage is now recorded
		return m.rest()
	case !answered:
		return m.becomeThinking()
	case m.mustYield(Thinking):
		return m.yield()
	default:
		return append(m.becomeActing(), m.rest()...)
	}
}

func (m *machine) nextTurn() []effect {
	switch invalid := modelcall.RepairsExhausted(m.log); {
	case invalid != nil:
		return m.fail(invalid)
	case m.log.Turn >= m.spec.Limits.MaxTurns:
		return m.fail(failure.New(failure.KindTurnLimit, turnLimitSentence(m.spec.Limits.MaxTurns), nil))
	case m.guards.err != nil:
		return m.fail(m.guards.err)
	case m.log.UndispatchableTurns >= undispatchableTurns:
		return m.fail(failure.New(failure.KindModelError, undispatchableSentence, nil))
	case m.mustYield(Acting):
		return m.yield()
	default:
		return m.becomeResolving()
	}
}

// onModelDone takes the result of a model step.
func (m *machine) onModelDone(done modelDone, now time.Time) []effect {
	if m.state != Thinking || done.asked != m.asked {
		return nil
	}
	if down, ok := errors.AsType[*modelcall.Outage](done.err); ok && m.survivesOutages() {
		m.scheduleRetry(outage{down.Dependency, down.Endpoint, done.err, down.RetryAfter}, now)
		return append(m.write(m.usage.Settle(nil)...), m.rest()...)
	}
	if done.err != nil {
		return m.fail(done.err)
	}
	return m.write(m.usage.Settle(done.entries)...)
}

// onDeadline ends the Run although work may hang.
func (m *machine) onDeadline() []effect {
	return m.fail(failure.New(failure.KindDeadlineExceeded, deadlineSentence(m.spec.Limits.Deadline, m.outages.last), nil))
}

// onCancel ends the Run because the program that started it called it off.
func (m *machine) onCancel() []effect {
	if m.ending != nil || m.state == Resting || m.state == Finished {
		return nil
	}
	if m.log.Cancelled == nil {
		m.queued = append(m.queued, journal.CancelRequested{})
	}
	return m.end(journal.StateAborted, errCancelled)
}

// onCancelRequested looks for the record that says so, where somebody else wrote it.
func (m *machine) onCancelRequested() []effect {
	if !m.loaded || len(m.writing) > 0 || m.ending != nil || m.state == Resting {
		return nil // an append will meet it
	}
	return []effect{readOn{after: m.log.Seq}}
}

func (m *machine) abandon(expired journal.Suspended) []effect {
	entries := approval.Abandon(m.log, expired)
	return m.endWith(entries[len(entries)-1].(journal.RunFinished))
}

func (m *machine) fail(err error) []effect { return m.end(journal.StateFailed, err) }

// end decides the Run's end: work in flight is called off and what it may still
// bring is ignored. Outcomes that are known already are still written.
func (m *machine) end(state journal.RunState, why error) []effect {
	finished := journal.RunFinished{State: state, Error: recorded(why)}
	if state == journal.StateCompleted {
		finished.Text = m.answerText()
		if m.spec.OutputSchema != "" && m.client == nil {
			finished.Output = modelcall.Output(finished.Text)
		}
	}
	return m.endWith(finished)
}

func (m *machine) endWith(finished journal.RunFinished) []effect {
	if m.state == Finishing || m.state == Finished {
		return m.hurry(finished)
	}
	m.state, m.ending = Finishing, &finished
	effects := []effect{stopWork{}}
	for _, id := range slices.Sorted(maps.Keys(m.calls)) {
		switch call := m.calls[id]; {
		case m.mayFinish(call):
			continue
		case call.sent() && call.target != nil && !m.outages.unsent[id]:
			// Only the connection knows whether the call was sent, so its reply is awaited briefly.
			effects = append(effects, cancelCall{callID: id, target: call.target})
			continue
		}
		delete(m.calls, id)
	}
	clear(m.held)
	m.queued = append(m.usage.Interrupt(m.queued), outcomes(m.queued)...)
	return append(effects, m.flush()...)
}

// mayFinish reports whether a call is waited for although the Run was called off: a
// host tool that must not be interrupted.
func (m *machine) mayFinish(call *plan) bool {
	return m.ending.State == journal.StateAborted && call.sent() && call.route.Tool.Uninterruptible
}

// hurry has a Run that was called off wait no longer for what must not be interrupted.
func (m *machine) hurry(finished journal.RunFinished) []effect {
	if m.state == Finished || finished.State != journal.StateFailed || len(m.calls) == 0 {
		return nil
	}
	maps.DeleteFunc(m.calls, func(_ string, call *plan) bool { return call.target == nil })
	return m.flush()
}

// outcomes keeps of entries the outcomes of calls, the starts that go with them, and
// who called the Run off.
func outcomes(entries []journal.Entry) []journal.Entry {
	known := map[string]bool{}
	for _, entry := range entries {
		if finished, ok := entry.(journal.ToolCallFinished); ok {
			known[finished.CallID] = true
		}
	}
	return slices.DeleteFunc(entries, func(entry journal.Entry) bool {
		switch e := entry.(type) {
		case journal.ToolCallFinished, journal.TaskStarted, journal.CancelRequested:
			return false
		case journal.ToolCallStarted:
			return !known[e.CallID]
		default:
			return true
		}
	})
}

func (m *machine) becomeThinking() []effect {
	if m.state == Thinking {
		return nil
	}
	m.state = Thinking
	m.asked++
	step := modelcall.Step{
		Spec: &m.spec, Scope: m.log.Started.Scope, Turn: m.log.Turn, Servers: m.offer.Lines, Tools: m.offer.Shown, Meter: m.meter,
		History: history.History{Messages: m.log.Conversation, Notes: m.guards.notes, Compaction: m.log.Compaction},
	}
	if m.survivesOutages() {
		step.Attempts = 1 // retries are recorded waits
	}
	return []effect{askModel{m.asked, step}}
}

func (m *machine) becomeFinished() []effect {
	m.state = Finished
	return []effect{stopWork{}, stop{}}
}

// write appends entries, after those that are on their way.
func (m *machine) write(entries ...journal.Entry) []effect {
	m.queued = append(m.queued, entries...)
	return m.flush()
}

// flush begins the next append. The end comes last, over what is then open.
func (m *machine) flush() []effect {
	if !m.loaded || len(m.writing) > 0 || m.state == Finished {
		return nil
	}
	m.writing, m.queued = m.queued, nil
	if len(m.writing) == 0 && m.ending != nil && len(m.calls) == 0 {
		if open := openTasks(m.log); len(open) > 0 && m.cleanup != cleanupDone {
			return m.cancelTasks(open)
		}
		for _, id := range slices.AppendSeq(slices.Collect(maps.Keys(m.outages.unsent)), maps.Keys(m.retried)) {
			m.log.Call(id).Unsent = true
		}
		m.writing = journal.Settle(m.log, *m.ending)
	}
	if len(m.writing) == 0 {
		return nil
	}
	return []effect{appendEntries{expected: m.log.Seq, entries: m.writing}}
}

// answerText is the text of the last answer.
func (m *machine) answerText() string {
	for i := len(m.log.Conversation) - 1; i >= 0; i-- {
		if message := m.log.Conversation[i]; message.Role == model.RoleAssistant {
			return message.Text
		}
	}
	return ""
}

func recorded(err error) *journal.Error {
	if err == nil {
		return nil
	}
	shown := messages.FailureOf(err)
	return &journal.Error{Kind: failure.Kind(shown.GetKind()), Message: shown.GetMessage()}
}
