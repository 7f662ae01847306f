package run

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/runs/runjournal"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/internal/turn/modelcall"
	"github.com/psych-systems/psych-go/internal/turn/output"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

func init() {
	register(toolkind.Output, executor{start: (*callRunner).startReadOutput, execute: (*callRunner).readOutput, repeatable: true})
}

type (
	// readOutput executes a call of read_tool_output, which returns a part of a text that was too large to show in full.
	readOutput struct {
		callID string
		// text is the whole result if full is nil. Otherwise it is an excerpt, and full refers to the whole
		// result.
		text string
		full *model.FullText
		// history or writes is set instead of both if the handle is that of the whole conversation or of a list of writes.
		history *history.History
		writes  *runstore.AllWrites
		request output.Request
		// byProgram means that a program has made the call.
		byProgram bool
	}
	// outputRead is the result of readOutput. labels holds the labels of a list of writes.
	outputRead struct {
		callID string
		text   string
		labels []journal.Label
		err    error
		// account holds the memory of text until it is recorded.
		account *membudget.Account
	}
)

func (readOutput) isEffect() {}

func (c *callRunner) startReadOutput(call *toolCall) {
	if _, err := c.findOutput(call); err != nil {
		c.refuse(call, call.route.Tool.Public, err)
		return
	}
	c.recordStart(call)
}

func (c *callRunner) readOutput(call *toolCall, now time.Time) {
	read, err := c.findOutput(call)
	if err != nil {
		c.settle(call, now, failed(err))
		return
	}
	c.emit(read)
}

// findOutput returns the effect that reads the text which a call's handle names.
func (c *callRunner) findOutput(call *toolCall) (readOutput, error) {
	read := readOutput{callID: call.id, request: *call.route.Output, byProgram: c.parentOf(call.id) != ""}
	handle := read.request.Handle
	for _, message := range c.log.Conversation {
		if message.Role == model.RoleTool && message.CallID == handle {
			read.text = message.Text
			read.full = message.Full
			return read, nil
		}
	}
	if handle == history.Handle {
		read.history = &history.History{Messages: slices.Clone(c.log.Conversation), Compaction: c.log.Compaction}
		return read, nil
	}
	if callID, ok := writelist.ParseHandle(handle); ok {
		read.writes = runstore.FindWrites(c.log, callID)
	}
	if read.writes == nil {
		return read, failure.New(failure.KindInvalidArguments,
			fmt.Sprintf("this run has no result with handle %q; use the handle shown in the truncated result", handle), nil)
	}
	return read, nil
}

func (c *callRunner) onOutputRead(done outputRead) {
	call, started := c.table.find(done.callID, phasesStarted)
	if !started {
		return
	}
	if done.err != nil {
		c.settle(call, c.now(), failed(done.err))
		return
	}
	// The conversation usually has these labels already. But a Run on another branch may have continued since it was last read.
	finished := journal.ToolCallFinished{Outcome: journal.OutcomeOK, Result: done.text}
	finished.Labels = append(finished.Labels, journal.AddLabels(c.log.Labels, done.labels...)[len(c.log.Labels):]...)
	c.settle(call, c.now(), finished)
}

func (r *run) readOutput(e readOutput) {
	store := r.store
	scope := r.drive.Scope
	account := r.deps.MemoryBudget.Open(scope.Tenant, r.drive.RunID)
	r.onStopWork(async.Go(r.work, 0,
		func(ctx context.Context) (outputRead, error) {
			return e.read(membudget.With(ctx, account), store, scope)
		},
		func(done outputRead, err error) any {
			account.HandOff(account)
			return outputRead{e.callID, done.text, done.labels, err, account}
		}))
}

// read returns the text and the labels of the call's result.
func (e readOutput) read(ctx context.Context, store *runjournal.Journal, scope messages.Scope) (outputRead, error) {
	if e.history != nil {
		text, err := e.readHistory(ctx, store, scope)
		return outputRead{text: text}, err
	}
	whole, labels, err := e.load(ctx, store)
	if err != nil {
		return outputRead{}, err
	}
	text, err := e.partOf(whole)
	return outputRead{text: text, labels: labels}, err
}

// readHistory returns the requested part of the conversation. If a search has skipped anything, its first line says so,
// because a program would take a further line for a match.
func (e readOutput) readHistory(ctx context.Context, store *runjournal.Journal, scope messages.Scope) (string, error) {
	files := modelcall.Loading{Load: store.Document}
	whole, skipped, err := files.HistoryText(ctx, *e.history, scope)
	if err != nil {
		return "", err
	}
	part, err := e.partOf(whole)
	if err != nil || skipped == "" || e.request.Grep == "" {
		return part, err
	}
	return skipped + " " + part, nil
}

// partOf returns the requested part of the whole text.
func (e readOutput) partOf(whole string) (string, error) {
	if !e.byProgram {
		return output.Read(whole, e.request)
	}
	query := excerpt.Query{Start: e.request.Offset, Limit: e.request.Limit, Context: e.request.Context}
	part, err := excerpt.ForProgram(excerpt.Valid(whole), e.request.Grep, query)
	if err != nil {
		return "", failure.New(failure.KindInvalidArguments, "cannot read the result: "+err.Error(), err)
	}
	return part, nil
}

// load returns the whole result or list of writes, and charges it to the context's memory account.
func (e readOutput) load(ctx context.Context, store *runjournal.Journal) (text string, labels []journal.Label, err error) {
	account := membudget.From(ctx)
	switch {
	case e.writes != nil:
		err = store.Retry(ctx, func(ctx context.Context) (err error) {
			text, labels, err = e.writes.Read(ctx, store.Shared())
			return err
		})
		if err != nil {
			return "", nil, err
		}
		return text, labels, account.Charge(ctx, int64(len(text))*membudget.Copies)
	case e.full != nil:
		if err := account.Charge(ctx, int64(e.full.Bytes)*membudget.Copies); err != nil {
			return "", nil, err
		}
		whole, err := store.Document(ctx, e.full.Digest)
		return string(whole), nil, err
	default:
		return e.text, nil, nil
	}
}
