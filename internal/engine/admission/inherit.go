package admission

import (
	"cmp"
	"context"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/messagecontext"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// inheritance holds what a new Run starts with from elsewhere: the history and settings of the Run that it follows or
// retries, and the labels of the gateway client that sent its message.
type inheritance struct {
	// history is the conversation so far, with its labels and files. conversation is that conversation's ID.
	history      journal.HistoryJoined
	conversation string
	// thread is the name of the conversation's thread, or "".
	thread string
	// timeZone is the zone that the conversation used last, or "".
	timeZone string
	// agentClient is the gateway client that shares labels with the Run, if any.
	agentClient journal.AgentClient
	// memoryOff means that the retried Run had no access to the user's memory, so the retry has none either.
	memoryOff bool
	// relayed means that the retried Run's input, which the retry repeats, came over A2A or MCP.
	relayed bool
	// unknownCalls holds the unknown writes of the retried Run, which the retry's result lists too.
	unknownCalls []journal.UnknownCall
	// protections holds those under which the followed or retried Run started.
	protections gate.Protections
}

// inherit sets c.inherited to the history, labels and time zone that the new Run starts with. They come from the Run
// that it follows or retries. A queued Run gets only the time zone and the thread, because it receives its history when
// it leaves the queue. A Run that starts a thread's conversation, or replaces a first message, gets no messages, only a
// list of the earlier tool calls that may have changed something. If a gateway client sent the message, that client's
// labels are added.
//
// A cancelled Run on another branch may still have a write in flight, as after Stop or an edit. The new Run would inherit
// that write as unknown, and hold every call of its tool. So inherit waits for the outcome, and then reads again.
func (a *Admitter) inherit(ctx context.Context, c *Checked) error {
	refund := membudget.Mark(ctx)
	if err := a.readInheritance(ctx, c); err != nil {
		return err
	}
	if !runstore.AwaitStoppedWrites(ctx, a.Store, c.inherited.history.Unknown) {
		return nil
	}
	refund()
	return a.readInheritance(ctx, c)
}

func (a *Admitter) readInheritance(ctx context.Context, c *Checked) error {
	c.inherited = c.retry.inherited
	var err error
	if c.Position.Queued {
		err = a.inheritQueued(ctx, c)
	} else if c.Follows != "" {
		err = a.inheritConversation(ctx, c)
	} else if c.Position.Conversation != "" || c.ClientThread != "" {
		c.inherited.history, err = runstore.BranchFromStart(ctx, a.Store, c.thread(), c.Position.Conversation, "")
	}
	c.inherited.history.Sessions = runstore.ContinuedSessions(c.inherited.history.Sessions, c.Version)
	if err != nil || c.AgentSession == "" {
		return err
	}
	return a.inheritClientLabels(ctx, c)
}

// supersede calls [Request.Supersede], unless the new Run already exists, and then reads what that Run inherits again.
//
// The new Run learns which tool calls the replaced Run has made so far. If the replaced Run sent a refund afterwards, the
// new Run's model would not know, and would refund again. A Run starts no call once its cancellation is recorded, so
// only a list that is read after the cancellation is complete.
func (a *Admitter) supersede(ctx context.Context, c *Checked) error {
	existing, err := runstore.Start(ctx, a.Store, c.ID)
	if existing != nil || err != nil {
		return err
	}
	// Once the replaced Run is cancelled, its replacement must be stored even if the client disconnects.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runstore.Timeout)
	defer cancel()
	if err := c.Supersede(ctx); err != nil {
		return err
	}
	return a.inherit(ctx, c)
}

// Load reads the state of a Run that a new one will follow, including its history. The caller can put the result in
// [Request.Followed], so that admission does not read it again. Load does not check the Run's Scope. The
// parameters scope and conversation only save a round trip, and conversation is "" if the caller does not know it.
func (a *Admitter) Load(ctx context.Context, scope messages.Scope, conversation, id string) (*runstore.Followed, error) {
	roster := runlog.Roster{Of: id, Scope: scope, Conversation: conversation}
	return runstore.LoadFollowed(historycache.With(ctx, a.Histories), a.Store, roster, a.HistoryLimit)
}

// inheritConversation loads the history of the Run that c follows, which must have finished. A Run of another Scope is
// reported as unknown, so that the caller does not learn that it exists.
func (a *Admitter) inheritConversation(ctx context.Context, c *Checked) (err error) {
	state := c.Followed
	if state == nil {
		state, err = a.Load(ctx, c.Scope, c.Position.Conversation, c.Follows)
		if err != nil {
			return err
		}
	}
	if state.Started.Scope != c.Scope {
		return runlog.UnknownRun(c.Follows)
	}
	if err := c.CheckContinues(c.Follows, state.Started); err != nil {
		return err
	}
	c.inherited.conversation, err = runstore.ConversationID(ctx, a.Store, state.State)
	if err != nil {
		return err
	}
	if runstore.Withdrawn(state.State) {
		// The followed Run finished while it was still queued, so it never received a history. Use the history of the
		// nearest earlier Run that did.
		earlier, err := runstore.Predecessor(ctx, a.Store, c.Follows)
		if err != nil {
			return err
		}
		if earlier == nil { // it was deleted, but the conversation may have other Runs
			c.inherited.thread = runlog.ThreadOf(state.Started).Name
			c.inherited.history, err = runstore.BranchFromStart(ctx, a.Store, c.thread(), c.inherited.conversation, "")
			return err
		}
		state, err = a.Load(ctx, c.Scope, c.inherited.conversation, earlier.RunID)
		if err != nil {
			return err
		}
	}
	if runstore.AwaitEnd(ctx, a.Store, state.State) { // the user follows up right after Stop
		if state, err = a.Load(ctx, c.Scope, c.inherited.conversation, state.RunID); err != nil {
			return err
		}
	}
	if state.Finished == nil {
		return failure.New(failure.KindInvalidArguments, "cannot continue the conversation of run "+state.RunID+": it has not finished", errcode.RunUnfinished)
	}
	if err := runstore.CheckRoot(c.Follows, state.Started, "follow up on"); err != nil {
		return err
	}
	c.inherited.protections = gate.ProtectionsIn(state.Started.Requires)
	c.inherited.history = runstore.History(state.State)
	c.inherited.timeZone = messagecontext.LatestZone(state.State)
	c.inherited.thread = runlog.ThreadOf(state.Started).Name
	return state.UpdateWrites(ctx, a.Store, &c.inherited.history, c.thread(), "")
}

// thread returns the new Run's thread, whose Name is "" if it has none.
func (c *Checked) thread() runlog.Thread {
	return runlog.Thread{Scope: c.Scope, Spec: c.Version.Name(), Name: cmp.Or(c.ClientThread, c.inherited.thread)}
}

// inheritQueued copies the time zone and the thread of the unfinished Run that a queued message follows. The message
// receives the rest of that Run's state later, but its first record states the local time and the thread.
func (a *Admitter) inheritQueued(ctx context.Context, c *Checked) error {
	if c.ClientThread == "" {
		started, err := runstore.Start(ctx, a.Store, c.Follows)
		if started == nil {
			return err
		}
		c.inherited.thread = runlog.ThreadOf(started).Name
	}
	if c.TimeZone != "" || !c.Version.UsesTime() {
		return nil
	}
	followed, err := runstore.Find(ctx, a.Store, c.Follows)
	if followed != nil {
		c.inherited.timeZone = messagecontext.LatestZone(&followed.State)
	}
	return err
}
