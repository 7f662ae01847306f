package runstore

import (
	"time"

	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/journal"
)

// The model reads a steering message only once all of its calls have finished. If a call asks the user something, the message
// would wait for its own sender. This file decides which waits a message ends:
//
//	ask_user, connect_server  end immediately, unless another kind of wait keeps the Run suspended anyway
//	an approval               stays open, because "Thanks" must not take it back; it ends once it has expired
//	all others                stay open, and abandon the Run when they expire
//
// Such a wait ends with a [journal.Resumed] that has the rule [stale.ByMessage] and no author. Its call is refused, but not
// denied, so the model may make it again.

// These are what the model reads as the outcome of the call.
const (
	whyQuestionEnded = "the user has sent a message instead; read it, and ask again if that is still needed"
	whyApprovalEnded = "the call was not sent, because no user approved it in time; read the user's new message"
)

// EndsByMessage returns the entries with which a new steering message ends a Run's waits. There may be none.
func EndsByMessage(run *journal.State, now time.Time) []journal.Entry {
	if run.Finished != nil || run.Cancelled != nil || run.Wait != nil {
		return nil
	}
	var waits []journal.Entry
	for _, call := range run.Waiting() {
		waits = append(waits, *call.Wait)
	}
	return EndsOfQuestions(waits, now)
}

// EndsOfQuestions is like [EndsByMessage], for a Run that already has an unread message and is about to append suspension.
func EndsOfQuestions(suspension []journal.Entry, now time.Time) (ends []journal.Entry) {
	for _, entry := range suspension {
		wait, isWait := entry.(journal.Suspended)
		if !isWait || !asksUser(wait) || wait.Expired(now) {
			return nil
		}
		ends = append(ends, endByMessage(wait))
	}
	return ends
}

// EndsOfExpired handles a Run that has an unread message and an expired wait. It returns the entries that let the Run continue
// and read the message. It returns none for any other Run, and if the expiry must abandon the Run.
func EndsOfExpired(run *journal.State, now time.Time) (ends []journal.Entry) {
	if run.UnreadSeq == 0 || run.Cancelled != nil || run.Expired(now) == nil {
		return nil
	}
	if run.Wait != nil && run.Wait.Expired(now) {
		return nil
	}
	for _, call := range run.Waiting() {
		switch wait := *call.Wait; {
		case wait.Origin != (journal.Origin{}): // its expiry ends only the sub-agent
		case wait.Reason == journal.ReasonApproval || asksUser(wait):
			ends = append(ends, endByMessage(wait))
		case wait.Expired(now):
			return nil
		}
	}
	return ends
}

// asksUser reports whether a wait is that of ask_user or connect_server.
func asksUser(wait journal.Suspended) bool {
	return wait.Deniable || waitkind.Of(wait).Kind == waitkind.Question
}

func endByMessage(wait journal.Suspended) journal.Resumed {
	end := journal.Resumed{Reason: wait.Reason, CallID: wait.CallID, Rule: stale.ByMessage}
	switch {
	case wait.Origin != (journal.Origin{}):
		end.Why = stale.MessageToRoot.Err.Error()
	case wait.Reason == journal.ReasonApproval:
		end.Why = whyApprovalEnded
	default:
		end.Why = whyQuestionEnded
	}
	return end
}
