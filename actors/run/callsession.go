package run

import (
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// A call may select something in its session, as cd or USE does. If the session is then replaced, as by a restart during an
// approval, the next write would act on another directory, database or page. So a write to a private session names the
// session that it requires, and the connection sends it in no other. If a tool list or an earlier outcome has already shown
// the loss, the Run refuses the write itself, without asking for approval. The model can then restore the state.

// maxLostApprovals is how often a server may lose its session during an approval before the Run stops asking.
const maxLostApprovals = 3

// hasPrivateSession reports whether the Spec gives a server a session for each Run or conversation.
func (c *callRunner) hasPrivateSession(alias string) bool {
	server := c.server(alias)
	return server != nil && (server.Session == spec.SessionRun || server.Session == spec.SessionConversation)
}

// requiredSession returns the label of the only session in which a tool may be called now, or "" if any will do.
func (c *callRunner) requiredSession(tool offer.Tool) string {
	if !c.hasPrivateSession(tool.Server) || tool.Class == narrow.ReadOnly {
		return ""
	}
	return c.sessions.Required(tool.Server)
}

// hasLostSession reports whether the session that a tool requires is known to have been replaced.
func (c *callRunner) hasLostSession(tool offer.Tool) bool {
	return c.requiredSession(tool) != "" && c.sessions.Replacement(tool.Server) != ""
}

func lostSessionError(server string) error {
	return notSent(fmt.Sprintf("the session with the server %q was lost, and with it the state of earlier calls; "+
		"restore the state that the call needs, and then call it again", server))
}

// refuseForLostSession refuses a write that has not started, and for which [callRunner.hasLostSession] is true.
func (c *callRunner) refuseForLostSession(call *toolCall) {
	tool := call.route.Tool
	finished := c.refusalOf(call, lostSessionError(tool.Server))
	finished.NewSession = c.sessions.Replacement(tool.Server)
	c.finish(call, tool.Public, finished)
}

// onSessionReplaced records the outcome of a started write that the connection has not sent in a new session. The write is
// refused, unless an earlier attempt may have run in the old session. Its outcome is then unknown.
func (c *callRunner) onSessionReplaced(call *toolCall, done *messages.CallDone, now time.Time) {
	server := call.route.Tool.Server
	finished := failed(lostSessionError(server))
	finished.Outcome = journal.OutcomeRefused
	wasInterrupted := call.interrupted || (call.resumption != nil && call.resumption.followsCrash)
	if done.GetSent() || wasInterrupted || call.input != nil {
		finished = failed(failure.New(failure.KindOutcomeUnknown, fmt.Sprintf(
			"the session with the server %q was lost before the call had a result; %s", server, modeltext.VerifyFirst), nil))
		finished.Outcome = journal.OutcomeUnknown
	}
	finished.Server = server
	finished.NewSession = done.GetNewSession()
	c.settle(call, now, finished)
}

// hasUnstableSession reports whether the session that a tool requires is unlikely to outlast another approval.
func (c *callRunner) hasUnstableSession(tool offer.Tool) bool {
	isBound := c.hasPrivateSession(tool.Server) && tool.Class != narrow.ReadOnly
	return isBound && c.sessions.LostApprovals(tool.Server) >= maxLostApprovals
}

// refuseForUnstableSession refuses a write that needs approval, instead of asking for it. A queued call stays queued,
// because it may need none when its turn comes.
func (c *callRunner) refuseForUnstableSession(call *toolCall) {
	if c.isQueued(call.id) {
		c.table.drop(call)
		return
	}
	tool := call.route.Tool
	cause := fmt.Sprintf("the server %q has lost its session during %d approvals", tool.Server, maxLostApprovals)
	finished := c.refusalOf(call, notSent("it requires approval, and "+cause+"; do not call it again, but tell the user"))
	finished = journal.WithWarnings(finished, warning.SessionUnstable.New(tool.Server,
		"%s, so the Run refuses its further held writes without asking", cause))
	c.finish(call, tool.Public, finished)
}
