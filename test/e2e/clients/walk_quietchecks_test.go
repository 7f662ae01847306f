package clients_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
)

// The invariants of a quiet walk are:
//
//   - No write is unknown, and the shop has executed exactly the writes whose records have its result.
//   - Only the equal repeat of a stopped write is held. If that write is declared and has succeeded, the repeat must be held.
//   - No Run fails, no message is rejected, and a user logs in only once.
//   - A model reads each message, or the API shows that none has. No message waits behind a question to its sender.

func (u *quietUser) report(format string, values ...any) {
	if text := fmt.Sprintf(format, values...); !slices.Contains(u.broken, text) {
		u.broken = append(u.broken, text)
	}
}

// result checks and counts a walk whose Runs have finished.
func (u *quietUser) result() (result quietResult) {
	var calls []*recordedCall
	for _, listed := range u.runs() {
		run := u.readRecords(listed.Get("run_id").Str)
		result.addRun(run)
		calls = append(calls, run.calls...)
		if run.hasFailed() {
			u.report("the Run of %q is %s: %v", run.start.Input, run.end.State, run.end.Error)
		}
	}
	for _, call := range calls {
		u.checkWrite(call, calls)
		if call.wasStopped() {
			result.stoppedWrites++
		}
	}
	u.checkMessagesAreRead()
	if len(u.logins) > 1 {
		u.report("the user had to log in %d times", len(u.logins))
	}
	for _, rejection := range u.rejections {
		u.report("a message was rejected: %s", rejection)
	}
	// The records lack rejected messages, and show an answer to a question as no message.
	result.messages = u.written
	result.refusals += len(u.rejections) + u.rejectedEdits
	if len(u.broken) > 0 {
		result.broken = []string{fmt.Sprintf("%v\n\t%s", u.quietWalk, strings.Join(u.broken, "\n\t"))}
	}
	return result
}

func (u *quietUser) readRecords(id string) *recordedRun {
	var records []journal.Record
	if err := json.Unmarshal([]byte(u.do("GET /v1/runs/"+id+"/records", nil).Get("records").Raw), &records); err != nil {
		u.world.t.Errorf("cannot read the records of %s: %v", id, err)
	}
	run := &recordedRun{}
	for _, record := range records {
		run.apply(record)
	}
	return run
}

func (c *recordedCall) order() string { return gjson.Get(c.arguments, "order").Str }

// wasStopped reports whether a write of the shop was in flight when its Run was cancelled.
func (c *recordedCall) wasStopped() bool {
	return c.order() != "" && c.start != nil && c.outlastedCancel
}

// checkWrite checks one of the user's calls, if it is a write.
func (u *quietUser) checkWrite(call *recordedCall, all []*recordedCall) {
	if call.isUnknownWrite() {
		u.report("%s is unknown", call)
	}
	if call.order() == "" {
		return
	}
	equals := slices.DeleteFunc(slices.Clone(all), func(other *recordedCall) bool { return other.order() != call.order() })
	if call.isHeld && !slices.ContainsFunc(equals, call.mayRepeat) {
		u.report("%s was held, although it repeats no stopped write", call)
	}
	if call.start != nil && !call.isHeld && call.mustBeHeld(equals) {
		u.report("%s has repeated a stopped write without a decision", call)
	}
	results := 0
	for _, other := range equals {
		if other.hasResult {
			results++
		}
	}
	if executions := u.world.executionsOf(call.order()); executions != results {
		u.report("the shop has executed %s %d times, but the records have %d results", call.order(), executions, results)
	}
}

// mayRepeat reports whether an equal call justifies holding c. One that fails does so only until its Run has finished.
func (c *recordedCall) mayRepeat(earlier *recordedCall) bool {
	mayHaveSucceeded := earlier.outcome == journal.OutcomeOK || c.turnAt.Before(earlier.run.finishedAt)
	// The runtime compares times. A write that finished in the millisecond of Stop counts too, and its user cannot have seen that.
	finishedWithStop := earlier.hasResult && earlier.finishedAt.Equal(earlier.run.cancelledAt)
	return earlier != c && (earlier.wasStopped() || finishedWithStop) && mayHaveSucceeded
}

// mustBeHeld reports whether c follows a stopped refund that has succeeded, and whose repeat no approver has allowed yet.
func (c *recordedCall) mustBeHeld(equals []*recordedCall) bool {
	return slices.ContainsFunc(equals, func(stopped *recordedCall) bool {
		isDeclared := stopped.name == "shop__refund"
		if !isDeclared || !stopped.wasStopped() || stopped.outcome != journal.OutcomeOK || !c.turnAt.After(stopped.run.cancelledAt) {
			return false
		}
		return !slices.ContainsFunc(equals, func(approved *recordedCall) bool {
			return approved.isHeld && approved.startedAt.After(stopped.startedAt) && !approved.startedAt.After(c.startedAt)
		})
	})
}

// checkMessagesAreRead checks that the user can tell which of their messages no model has read. Such a message is marked as
// unread, or it has started a Run that the user has aborted.
func (u *quietUser) checkMessagesAreRead() {
	unread := slices.DeleteFunc(slices.Clone(u.accepted), u.world.hasRead)
	if len(unread) == 0 {
		return
	}
	shown := map[string]bool{}
	for _, listed := range u.runs() {
		if listed.Get("status").Str != string(journal.StateAborted) {
			continue
		}
		run := u.do("GET /v1/runs/"+listed.Get("run_id").Str, nil)
		shown[run.Get("input").Str] = true
		for _, input := range run.Get("messages.#(unread==true)#.input").Array() {
			shown[input.Str] = true
		}
	}
	for _, text := range unread {
		if !shown[text] {
			u.report("no model has read %q, and the API does not show that", text)
		}
	}
}

// checkNoMessageIsStuck checks a suspended Run. Only a wait for an approver may keep it from reading a steering message.
func (u *quietUser) checkNoMessageIsStuck(run walkResponse) {
	if !run.Get("waits.0").Exists() || run.Get(`waits.#(kind=="approval")`).Exists() {
		return
	}
	for _, input := range run.Get("messages.#.input").Array() {
		if !u.world.hasRead(input.Str) {
			u.report("%q waits behind a wait of the kind %s", input.Str, run.Get("waits.0.kind").Str)
		}
	}
}
