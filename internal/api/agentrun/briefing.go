package agentrun

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const (
	// maxLaterMessages limits [approval.Briefing.LaterMessages]. It allows for a full queue, and as many steering messages.
	maxLaterMessages = 2 * runstore.MaxQueued
	// maxTyped and maxPassages limit the two parts of a later message, in bytes.
	maxTyped, maxPassages = 2 << 10, 1 << 10
	// briefingTimeout limits the reading of a conversation's messages and writes. That may have to wait for the memory that
	// Runs use, and an approver must be able to read a Run meanwhile.
	briefingTimeout = 5 * time.Second
)

// Briefer reads the briefings of approvers. It does not check access.
type Briefer struct {
	runs         Runs
	histories    historycache.Cache
	historyLimit int64
}

// BrieferOf returns a Briefer that uses the runtime's cache of histories and its limit on their size.
func BrieferOf(e *engine.Engine) Briefer {
	return Briefer{runs: RunsOf(e), histories: e.Admission.Histories, historyLimit: e.Admission.HistoryLimit}
}

// NewBriefer returns a Briefer for a command, which may have no runtime.
func NewBriefer(store journal.Store) Briefer {
	return Briefer{runs: RunsIn(store), historyLimit: math.MaxInt64}
}

// BriefRun is like [Briefer.Brief] for a caller that has not read the Run's waits. It fails if it cannot read them.
func (b Briefer) BriefRun(ctx context.Context, id string) (approval.Briefing, error) {
	run, err := runstore.Summarize(ctx, b.runs.store, id)
	if err != nil {
		return approval.Briefing{}, err
	}
	return b.Brief(ctx, run.Started, id, Waits(run)), nil
}

// Brief returns the briefing for the approver of a Run, or the zero value if no call waits for approval. It reads only
// Runs of the same Scope, which a caller who may see this Run may see too. If one of them is unreadable, the briefing
// reports that, so that this Run can still be read and decided.
func (b Briefer) Brief(ctx context.Context, run *journal.RunStarted, id string, waits []Wait) (briefing approval.Briefing) {
	held := slices.DeleteFunc(slices.Clone(waits), func(wait Wait) bool { return wait.Reason != journal.ReasonApproval })
	if len(held) == 0 || run.Client != "" { // a gateway call has no conversation
		return approval.Briefing{}
	}
	if run.Parent != nil {
		id = run.Parent.Root
	}
	ctx, cancel := context.WithTimeout(ctx, briefingTimeout)
	defer cancel()
	root, err := b.readMessages(ctx, id)
	if root != nil {
		briefing.LaterMessages, briefing.LaterMessagesOmitted, err = b.laterMessages(ctx, id, root)
	}
	briefing.LaterMessagesUnavailable = err != nil
	briefing.EarlierWrites, err = b.earlierWrites(ctx, id, held)
	briefing.EarlierWritesUnavailable = err != nil
	if root != nil {
		briefing.UnknownWrites, err = b.unknownWrites(ctx, id, root.unknown, held)
	}
	if root == nil || err != nil {
		briefing.EarlierWritesUnavailable = true
	}
	return briefing
}

// unknownWrites returns the open calls without a response that a root Run knows of, which unknown holds. A sub-agent reports
// its own only when it finishes, so the result also has those of the sub-agents with a held call, and of their parents.
func (b Briefer) unknownWrites(ctx context.Context, id string, unknown []journal.UnknownWrite, held []Wait) (writes []approval.EarlierWrite, _ error) {
	ids := []string{id}
	for _, wait := range held {
		if origin := wait.Origin.RunID; origin != "" && !slices.Contains(ids, origin) {
			ids = append(ids, origin)
		}
	}
	for i := 1; i < len(ids); i++ {
		run, err := b.runs.Summarize(ctx, ids[i])
		if err != nil {
			return nil, err
		}
		unknown = journal.MergeUnknown(unknown, run.Unknown...)
		if parent := run.Started.Parent; parent != nil && !slices.Contains(ids, parent.RunID) {
			ids = append(ids, parent.RunID)
		}
	}
	for _, tool := range unknown {
		write := approval.EarlierWrite{Tool: tool.Name, Outcome: string(journal.OutcomeUnknown), Times: tool.UnlistedOpen}
		if write.Times > 0 {
			writes = append(writes, write)
		}
		for _, call := range tool.EarlierCalls() {
			if !call.Cleared {
				write.RunID = call.RunID
				write.Arguments = call.Arguments
				write.Times = 1
				writes = append(writes, write)
			}
		}
	}
	return writes, nil
}

// laterMessages returns the steering messages that a root Run's model has not read, and the messages of the conversation's
// newer Runs. Those Runs are usually queued behind this one, but a follow-up to an earlier Run is on another branch.
// Together with an error, it returns the messages that it could read.
func (b Briefer) laterMessages(ctx context.Context, id string, own *runMessages) (later []approval.LaterMessage, omitted bool, failed error) {
	later = own.messages[own.read:]
	scope := own.started.Scope
	newest, err := b.runs.Search(ctx, journal.Filter{
		Query:        journal.Query{Tenant: scope.Tenant, Principal: scope.Principal, Limit: maxLaterMessages + 1},
		Conversation: cmp.Or(own.started.Conversation, id),
		Kind:         journal.KindAgent,
	})
	if err != nil && !errors.Is(err, errors.ErrUnsupported) { // a store without search has no queue
		failed = err
	}
	for i, info := range newest {
		if info.RunID == id {
			break
		}
		if i == maxLaterMessages || len(later) > 2*maxLaterMessages {
			omitted = true
			break
		}
		newer, err := b.readMessages(ctx, info.RunID)
		failed = cmp.Or(failed, err)
		if newer != nil && !newer.withdrawn && info.Scope == scope {
			later = slices.Concat(newer.messages, later)
		}
	}
	slices.SortStableFunc(later, func(x, y approval.LaterMessage) int { return x.At.Compare(y.At) })
	excess := max(len(later)-maxLaterMessages, 0)
	return later[excess:], omitted || excess > 0, failed
}

// runMessages holds the user's messages to one Run, and what else a briefing needs from the same read.
type runMessages struct {
	started  *journal.RunStarted
	messages []approval.LaterMessage
	// read is how many of the messages the Run's latest turn shows to the model.
	read int
	// withdrawn means that the Run was cancelled while it was queued.
	withdrawn bool
	unknown   []journal.UnknownWrite
}

// readMessages returns nil if the Run has been deleted.
func (b Briefer) readMessages(ctx context.Context, id string) (*runMessages, error) {
	defer membudget.Mark(ctx)()
	var run runMessages
	summary, err := b.runs.Retain(ctx, id, run.observe)
	if errors.Is(err, runlog.ErrUnknownRun) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	run.started = summary.Started
	run.unknown = summary.Unknown
	run.withdrawn = runstore.Withdrawn(&summary.State) || (summary.Queued && summary.Cancelled != nil)
	return &run, nil
}

func (r *runMessages) observe(record journal.Record) {
	message := approval.LaterMessage{RunID: record.RunID, Seq: record.Seq, At: record.At}
	switch entry := record.Entry.(type) {
	case journal.TurnStarted:
		r.read = len(r.messages)
	case journal.RunStarted:
		if entry.Retries != "" { // a retry has no message of its own
			return
		}
		message.Relayed = trust.Relayed(&entry)
		message.AttachmentCount = len(entry.Attachments)
		r.messages = append(r.messages, withInput(message, entry.Input, entry.TypedFrom))
	case journal.MessageReceived:
		message.Relayed = trust.RelayedMessage(entry)
		message.AttachmentCount = len(entry.Attachments)
		r.messages = append(r.messages, withInput(message, entry.Input, entry.TypedFrom))
	}
}

// withInput sets the message's text. A chat client may have put long passages before what the user typed, so each of the two
// parts has its own limit.
func withInput(m approval.LaterMessage, input string, typedFrom int) approval.LaterMessage {
	typedFrom = min(typedFrom, len(input))
	passages := truncate.Bytes(input[:typedFrom], maxPassages)
	m.Input = strings.Clone(passages + truncate.Bytes(input[typedFrom:], maxTyped))
	m.TypedFrom = len(passages)
	m.Truncated = len(m.Input) < len(input)
	return m
}

// earlierWrites returns the calls of the held tools in a root Run's conversation, within the limit of the model's own list.
func (b Briefer) earlierWrites(ctx context.Context, id string, held []Wait) (earlier []approval.EarlierWrite, _ error) {
	account := membudget.From(ctx).Sibling("") // the request's own account may draw on the small budget for outlines
	defer account.Close()
	ctx = historycache.With(membudget.With(ctx, account), b.histories)

	var tools []string
	for _, wait := range held {
		tools = append(tools, wait.Name)
	}
	waiting := indexByArguments(held)
	writes, err := runstore.ConversationWrites(ctx, b.runs.store, id, tools, b.historyLimit)
	if err != nil {
		return nil, err
	}
	var same, others []model.Write
	repeated := heldCalls{} // by the write's own text, so that it is normalized only once
	for _, write := range writes {
		if equal := waiting.equalTo(write); len(equal.callIDs) > 0 {
			same = append(same, write)
			repeated[heldKey{write.Tool, write.Arguments}] = equal
		} else {
			others = append(others, write)
		}
	}
	// Fit keeps the arguments of the last calls, so put those last that a waiting call would repeat.
	listed := fitAcrossRuns(slices.Concat(others, same), tools)
	for _, write := range slices.Backward(listed) {
		equal := repeated[heldKey{write.Tool, write.Arguments}]
		uncompared := 0
		if write.Arguments == "" && slices.Contains(tools, write.Tool) {
			// A count includes the calls that were found to differ, and only then lost their arguments.
			different := repeated.countDifferent(writes, write) - repeated.countDifferent(listed, write)
			uncompared = write.Times - different
		}
		earlier = append(earlier, approval.EarlierWrite{
			Tool:        write.Tool,
			RunID:       write.RunID,
			Arguments:   write.Arguments,
			Outcome:     write.Outcome,
			Times:       write.Times,
			Via:         write.Via,
			Branch:      write.Branch,
			SameAs:      equal.callIDs,
			Approximate: equal.isShortened,
			Uncompared:  uncompared,
		})
	}
	return earlier, nil
}

type (
	// heldCalls holds waiting calls by their tool, and by their arguments as a list of writes would show them.
	heldCalls map[heldKey]equalCalls
	heldKey   struct{ tool, arguments string }
	// equalCalls describes the waiting calls with one key. isShortened reports whether the key lacks a part of any of them.
	equalCalls struct {
		callIDs     []string
		isShortened bool
	}
)

func indexByArguments(held []Wait) heldCalls {
	index := heldCalls{}
	for _, wait := range held {
		listed := rawjson.Canonical([]byte(writelist.ShortenArguments(wait.Arguments)))
		if listed == "" {
			continue
		}
		key := heldKey{wait.Name, listed}
		equal := index[key]
		equal.callIDs = append(equal.callIDs, wait.CallID)
		if !rawjson.Absent(wait.Arguments) && listed != rawjson.Canonical(wait.Arguments) {
			equal.isShortened = true
		}
		index[key] = equal
	}
	return index
}

func (h heldCalls) equalTo(write model.Write) equalCalls {
	return h[heldKey{write.Tool, rawjson.Canonical([]byte(write.Arguments))}]
}

// countDifferent counts the calls with the tool and outcome of like whose arguments are known, and equal no waiting call's.
// The keys of h must have the arguments exactly as the writes do.
func (h heldCalls) countDifferent(writes []model.Write, like model.Write) (count int) {
	for _, write := range writes {
		isAlike := write.Tool == like.Tool && write.Outcome == like.Outcome
		if isAlike && write.Arguments != "" && len(h[heldKey{write.Tool, write.Arguments}].callIDs) == 0 {
			count += write.Times
		}
	}
	return count
}

// fitAcrossRuns is like [writelist.Fit], but the calls without arguments become one count for each tool and outcome, instead
// of one for each Run. If a count's tool is not among the held ones, it keeps Via, which is why it is listed.
func fitAcrossRuns(writes []model.Write, held []string) []model.Write {
	writes = writelist.Fit(writes, writelist.MaxBytes)
	for i, write := range writes {
		if write.Arguments == "" {
			writes[i] = model.Write{Tool: write.Tool, Outcome: write.Outcome, Times: write.Times}
		}
		if !slices.Contains(held, write.Tool) {
			writes[i].Via = write.Via
		}
	}
	return writelist.Fit(writes, writelist.MaxBytes)
}
