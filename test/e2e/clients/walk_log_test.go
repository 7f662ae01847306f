package clients_test

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// tick orders the events of a walk. An event that has not happened has the tick never.
type tick = int

const never tick = math.MaxInt

// walkLog holds what the store, the server and the user have seen. It keeps what the user deletes.
type walkLog struct {
	mu    sync.Mutex
	clock tick
	order walkOrder
	// books is the shop's state: an entry for each refund that it has completed.
	books []string
	// moment is when the user took the current steps.
	moment tick
	// fates and released tell the server what to do with the next writes, and when to respond to those that hang.
	fates    []string
	released chan struct{}
	// hangingSince is when the latest write with the fate "hang" arrived.
	hangingSince time.Time
	// restarts counts the restarts, each from the start of its moment. isOver means that the user has taken the last step.
	restarts int
	isOver   bool
	// drafts counts the responses that have stalled, and stoppedTexts has the text of those that a Run must keep.
	drafts       int
	stoppedTexts []string

	runs  map[string]*walkRun
	calls []*walkCall
	// committing holds a semaphore for each root Run; see [walkLog.lockCommits].
	committing map[string]chan struct{}
	// approvals holds, by call ID, the arguments that the user has approved.
	approvals map[string][]string
	// chatApprovals holds the number of approvals in each request of the AI SDK.
	chatApprovals []int
	// strandedUntil is the time until which sub-agents cannot write to the store.
	strandedUntil time.Time
	// edits maps the ID of a message to that of the one which it replaces.
	edits map[string]string
	// workspaces maps the ID of a message to the workspace that the user has sent with it, if any.
	workspaces map[string]string
	// corrections holds the differences that an operator has added to ann's total, by their tick.
	corrections map[tick]float64
	callIDs     int
	broken      []string
}

type walkRun struct {
	id    string
	start journal.RunStarted
	root  *walkRun
	// recorded is what the count of hindrances needs.
	recorded recordedRun
	// previous is the Run whose history this one continues, or nil.
	previous *walkRun
	// messages holds the IDs of the Run's own messages. Its current turn shows the first shown of them.
	messages []string
	shown    int
	// response holds the shop's calls in the latest response, unless calls overlap in this walk.
	response []*orderedCall
	// incomplete is the text that the Run has kept of a stopped response.
	incomplete string
	// queued, thinking and replaces mean that the Run has no history yet, waits for the model, and is an edit or a Regenerate.
	queued, thinking, replaces bool
	// resumed means that the Run has received an answer or a decision.
	resumed bool
	// isNearLimit means that a response was costly, and reports that the turn of the report has started. report is its text.
	isNearLimit, reports bool
	report               string
	// sent is when the user took the step that started the Run, and stopped is when it was cancelled or finished.
	sent, started, turn, responded, stopped, finished tick
	// deleting is when the user asked to delete the Run, and deleted is when that was confirmed.
	deleting, deleted tick
	// informed is when a sub-agent's task was written, or its wait was last decided. It must know the writes that its
	// siblings had lost by then. It is never for a root, which knows them all.
	informed tick
}

// walkCall is a refund.
type walkCall struct {
	run       *walkRun
	id        string
	arguments string
	wait      *journal.Suspended
	outcome   journal.Outcome
	// asked is when the model or its program made the call.
	asked, held, started, received, finished tick
	// decided is when the call was last approved, and showsTotal whether its last wait named the total.
	decided    tick
	showsTotal bool
	// heldAgain is when the call last began to wait for a new reason, and lastReason is that reason.
	heldAgain  tick
	lastReason string
	// informed is that of the call's Run when the call reached the gate.
	informed tick
}

// walkDraft is the start of a response that stalls until released is closed. moment and restarts are as they were then.
type walkDraft struct {
	text     string
	released <-chan struct{}
	moment   tick
	restarts int
}

func (c *walkCall) order() string { return gjson.Get(c.arguments, "order").Str }

func (c *walkCall) String() string { return fmt.Sprintf("the refund of %s (%s)", c.order(), c.id) }

func newWalkLog(order walkOrder) *walkLog {
	return &walkLog{
		order:       order,
		released:    make(chan struct{}),
		runs:        map[string]*walkRun{},
		committing:  map[string]chan struct{}{},
		approvals:   map[string][]string{},
		edits:       map[string]string{},
		workspaces:  map[string]string{},
		corrections: map[tick]float64{},
	}
}

// lock locks the log for an event, which gets the next tick. It returns the function that unlocks it.
func (l *walkLog) lock() func() {
	l.mu.Lock()
	l.clock++
	return l.mu.Unlock
}

func (l *walkLog) now() tick {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clock
}

func (l *walkLog) report(format string, values ...any) {
	defer l.lock()()
	l.fail(format, values...)
}

// fail is like report for a caller that holds the lock.
func (l *walkLog) fail(format string, values ...any) {
	if text := fmt.Sprintf(format, values...); !slices.Contains(l.broken, text) {
		l.broken = append(l.broken, text)
	}
}

func (l *walkLog) reports() []string {
	defer l.lock()()
	return slices.Clone(l.broken)
}

func (l *walkLog) newCallID() string {
	defer l.lock()()
	l.callIDs++
	return fmt.Sprint("call", l.callIDs)
}

func (l *walkLog) startMoment(steps []walkStep) {
	defer l.lock()()
	l.moment = l.clock
	l.fates = nil
	l.isOver = len(steps) == 0
	for _, step := range steps {
		l.fates = append(l.fates, step.fates...)
		if step.action == "restart" {
			l.restarts++
		}
	}
}

func (l *walkLog) newDraft() walkDraft {
	defer l.lock()()
	l.drafts++
	draft := walkDraft{text: fmt.Sprintf("Draft %d.", l.drafts), released: l.released, moment: l.moment, restarts: l.restarts}
	if l.isOver { // no further release will come
		released := make(chan struct{})
		close(released)
		draft.released = released
	}
	return draft
}

// cutOff notes that the request of a stalled response was cancelled. The text may be lost in a crash, or if it was streamed at
// the same moment.
func (l *walkLog) cutOff(draft walkDraft) {
	defer l.lock()()
	if draft.moment < l.moment && draft.restarts == l.restarts {
		l.stoppedTexts = append(l.stoppedTexts, draft.text)
	}
}

// release makes the server respond to the writes that hang, and the model finish the responses that stall.
func (l *walkLog) release() {
	defer l.lock()()
	close(l.released)
	l.released = make(chan struct{})
}

func (l *walkLog) approved(callID, arguments string) {
	defer l.lock()()
	l.approvals[callID] = append(l.approvals[callID], rawjson.Canonical([]byte(arguments)))
}

func (l *walkLog) corrected(difference float64) {
	defer l.lock()()
	l.corrections[l.clock] = difference
}

func messageID(text string) string {
	id, _, _ := strings.Cut(text, " ")
	return id
}

func (l *walkLog) edited(oldText, newText string) {
	defer l.lock()()
	l.edits[messageID(newText)] = messageID(oldText)
}

func (l *walkLog) typedIn(text, workspace string) {
	defer l.lock()()
	l.workspaces[messageID(text)] = workspace
}

// replaced notes the Run of an edit or a Regenerate. The ID is "" if the request was rejected.
func (l *walkLog) replaced(id string) {
	defer l.lock()()
	if run := l.runs[id]; run != nil && run.sent == l.moment {
		run.replaces = true
	}
}

// deleting notes that the user is about to delete a Run. Call the result with the status of the response.
func (l *walkLog) deleting(id string) func(status int) {
	defer l.lock()()
	run := l.runs[id]
	if run == nil || run.deleting != never {
		return func(int) {}
	}
	run.deleting = l.clock
	return func(status int) {
		defer l.lock()()
		if isRejection(status) && status != 404 {
			run.deleting = never
		} else if status/100 == 2 {
			run.deleted = l.clock
		}
	}
}

// receive notes that the server has received a refund, and returns its fate.
func (l *walkLog) receive(arguments, workspace string) (fate string, released <-chan struct{}) {
	defer l.lock()()
	arguments = rawjson.Canonical([]byte(arguments))
	var found *walkCall
	for _, call := range l.calls {
		isCandidate := call.arguments == arguments && call.started != never && call.received == never
		if isCandidate && (found == nil || call.started > found.started) {
			found = call
		}
	}
	if found == nil {
		l.fail("the server received %s, which has no start of its own", arguments)
	} else {
		found.received = l.clock
		if want := found.run.root.start.Metadata["workspace"]; workspace != want {
			l.fail("the server received %s in the workspace %q, but its Run has %q", found, workspace, want)
		}
	}
	if len(l.fates) > 0 {
		fate = l.fates[0]
		l.fates = l.fates[1:]
	}
	if fate == "hang" {
		l.hangingSince = time.Now()
	}
	return fate, l.released
}

// graceLeft returns how long Stop would still wait for a write that hangs.
func (l *walkLog) graceLeft() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Until(l.hangingSince.Add(toolcall.WriteGrace))
}

// lockCommits returns the function that unlocks the commits of a Run's tree. A commit is visible in the store before the log
// has it, so the records of another writer, or of a parent that has read it, could reach the log first. The lock therefore
// covers both the commit and [walkLog.stored]. It is a channel, because waiting for a mutex would stop virtual time.
func (l *walkLog) lockCommits(run string) func() {
	for runstore.ParentID(run) != "" {
		run = runstore.ParentID(run)
	}
	l.mu.Lock()
	if l.committing[run] == nil {
		l.committing[run] = make(chan struct{}, 1)
	}
	held := l.committing[run]
	l.mu.Unlock()
	held <- struct{}{}
	return func() { <-held }
}

func (l *walkLog) stored(records []journal.Record) {
	defer l.lock()()
	for _, record := range records {
		l.clock++
		if started, ok := record.Entry.(journal.RunStarted); ok {
			l.startRun(record.RunID, started)
		} else if run := l.runs[record.RunID]; run != nil {
			l.apply(run, record.Entry)
			l.checkOrder(run, record.Entry)
			l.checkReport(run, record.Entry)
		}
		if run := l.runs[record.RunID]; run != nil {
			run.recorded.apply(record)
		}
	}
}

func (l *walkLog) startRun(id string, started journal.RunStarted) {
	run := &walkRun{
		id:       id,
		start:    started,
		queued:   started.Queued,
		sent:     l.moment,
		started:  l.clock,
		stopped:  never,
		finished: never,
		deleting: never,
		deleted:  never,
		informed: never,
	}
	l.runs[id] = run
	run.root = run
	if started.Parent != nil {
		run.root = l.runs[started.Parent.Root]
		run.informed = run.root.responded
	}
	if started.Retries == "" {
		run.messages = []string{messageID(started.Input)}
	}
	run.previous = l.runs[cmp.Or(started.Follows, started.Retries)]
	for run.previous != nil && run.previous.queued && !run.queued { // no model sees a message that was withdrawn
		run.previous = run.previous.previous
	}
}

func (l *walkLog) apply(run *walkRun, entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.HistoryJoined:
		run.previous = l.runs[entry.From]
		run.queued = false
	case journal.MessageReceived:
		if typedIn := l.workspaces[messageID(entry.Input)]; typedIn != "" && typedIn != run.start.Metadata["workspace"] {
			l.fail("%q from the workspace %s has steered a Run of another one", entry.Input, typedIn)
		}
		run.messages = append(run.messages, messageID(entry.Input))
	case journal.TurnStarted:
		run.shown = len(run.messages)
		run.turn = l.clock
		run.thinking = true
	case journal.ModelCallFinished:
		run.responded = l.clock
		run.thinking = false
	case journal.CancelRequested:
		run.stopped = min(run.stopped, l.clock)
	case journal.RunFinished:
		run.stopped = min(run.stopped, l.clock)
		run.finished = l.clock
		run.incomplete = entry.IncompleteText
	case journal.Suspended:
		if entry.Name == "shop__refund" && entry.Origin == (journal.Origin{}) {
			call := l.call(run, entry.CallID, entry.ParentCallID)
			call.showsTotal = strings.Contains(entry.Because, "would exceed the limit")
			if call.wait != nil && entry.Because != cmp.Or(call.lastReason, call.wait.Because) {
				call.heldAgain = l.clock
				call.lastReason = entry.Because
			}
			if call.wait == nil {
				call.arguments = string(entry.Arguments)
				call.wait = &entry
				call.held = l.clock
			}
		}
	case journal.Resumed:
		run.resumed = true
		if run.root != run {
			run.informed = l.clock
		}
		for _, call := range l.calls {
			if call.run == run && call.id == entry.CallID {
				call.decided = l.clock
			}
		}
	case journal.ToolCallStarted:
		if entry.Name == "shop__refund" {
			call := l.call(run, entry.CallID, entry.ParentCallID)
			if call.started != never {
				l.fail("%s has two starts", call)
			}
			call.arguments = rawjson.Canonical(entry.Arguments)
			call.started = l.clock
		}
	case journal.ToolCallFinished:
		if entry.Name == "shop__refund" {
			call := l.call(run, entry.CallID, entry.ParentCallID)
			if call.finished != never {
				l.fail("%s has two outcomes", call)
			}
			call.outcome = entry.Outcome
			call.finished = l.clock
		}
	}
}

// call returns the call with an ID, which it adds if it is new. program is the ID of the call whose program made it.
func (l *walkLog) call(run *walkRun, id, program string) *walkCall {
	for _, call := range l.calls {
		if call.id == id {
			return call
		}
	}
	call := &walkCall{run: run, id: id, asked: run.responded, held: never, started: never, received: never, finished: never}
	call.informed = run.informed
	if program != "" {
		call.asked = l.clock
	}
	l.calls = append(l.calls, call)
	return call
}
