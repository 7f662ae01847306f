package run

import (
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/mcpresult"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// A server may demand a login in the result of a write. The tool has run, so the result is the call's outcome, and the
// call is never sent again. If the user has yet to log in, a durable Run records the demand with that outcome. It
// presents the demand again when it lists the server's tools for the next turn, and so waits for the login there.

// noResend ends each note about a login.
const noResend = " The call was not sent again; repeat it if it had no effect."

// settleResponse is like [callRunner.settle], for an outcome that comes from the pool's response done. It adds what
// that response reports about the user's login and about lost content.
func (c *callRunner) settleResponse(call *toolCall, done *messages.CallDone, now time.Time, finished journal.ToolCallFinished) {
	server := call.route.Tool.Server
	if done.GetResult().GetAnonymousWrite() {
		finished = journal.WithWarnings(finished, warning.AnonymousWrite.New(call.route.Tool.Public,
			"%s was called without a login to the server %q; without a persistent token store, a restart forgets that a user has logged in",
			call.route.Tool.Public, server))
	}
	if count := done.GetResult().GetUnreadableBlocks(); count > 0 {
		finished = journal.WithWarnings(finished, warning.FileOmitted.New(call.route.Tool.Public,
			"a result of %s had content that cannot be decoded or is of an unknown type (blocks: %d), so it has a placeholder instead",
			call.route.Tool.Public, count))
	}
	if done.GetResult().GetFileRedacted() {
		finished = journal.WithWarnings(finished, warning.FileRedacted.New(call.route.Tool.Public,
			"a file in a result of %s was altered or withheld, because it contains a credential", call.route.Tool.Public))
	}
	if done.GetResult().GetTextWithheld() {
		finished = journal.WithWarnings(finished, warning.TextWithheld.New(call.route.Tool.Public,
			"text in a result of %s was withheld, because the tool has omit and the text is not JSON", call.route.Tool.Public))
	}
	finished = journal.WithWarnings(finished, c.barePathWarnings(call)...)
	finished = journal.WithWarnings(finished, c.unsentWriteWarnings(call, done, finished.Outcome)...)
	login := done.GetResult().GetLogin()
	switch err := login.GetFailure().Err(); {
	case login == nil:
	case login.GetRepeated():
		addLoginNote(&finished, fmt.Sprintf("[The user has logged in to the server %q, but it still demands a login.]", server))
	case c.waits.needsConsent(err) && !c.waits.isRejectedClient(c.server(server), err):
		request := login.GetRequest()
		finished.Login = &journal.Login{Challenge: request.GetChallenge(), Status: request.GetStatus(), TokenVersion: request.GetHave()}
		c.turn.listings.noteLoginError(server, err)
	case err != nil:
		addLoginNote(&finished, fmt.Sprintf("[The server demands a login, which has not taken place: %s.]", modeltext.Of(err)))
	case login.GetConsented():
		addLoginNote(&finished, loggedInNote(server))
	default:
		addLoginNote(&finished, fmt.Sprintf("[The login to the server %q has now been renewed.%s]", server, noResend))
	}
	c.settle(call, now, finished)
}

// unsentWriteWarnings returns a warning if a write has failed because its optional server is unavailable. A Run does not wait
// for such a server, so it may complete although the write was never made. A gateway client gets the error itself.
func (c *callRunner) unsentWriteWarnings(call *toolCall, done *messages.CallDone, outcome journal.Outcome) []model.Warning {
	tool := call.route.Tool
	// If a crash has interrupted an earlier attempt, that one may have made the write.
	wasNotMade := outcome == journal.OutcomeError && !call.interrupted
	if !wasNotMade || tool.Class == narrow.ReadOnly || c.client != nil {
		return nil
	}
	server := c.server(tool.Server)
	err := done.GetFailure().Err()
	if serverOutage(server, err) == nil || !server.Optional {
		return nil
	}
	return []model.Warning{warning.ServerUnavailable.New(server.Name,
		"a call of %s was not made, because the server %s is unavailable: %s", tool.Public, server.Name, err)}
}

// consent returns the ID of the user's consent in the call's target, or "" if there is none. Each login has a new ID.
func (c *toolCall) consent() string { return c.target.GetGrant().GetConsent() }

// followsLogin reports whether the user's consent has changed since an earlier attempt at the call. A Run may be resumed
// before its user has logged in, so the end of a wait does not show that.
func (c *toolCall) followsLogin() bool {
	if c.resumption != nil && c.resumption.wait.Reason == journal.ReasonAuthorization {
		return c.consent() != c.resumption.wait.Consent
	}
	return c.rekeys > 0 && c.consent() != c.firstConsent
}

func loggedInNote(server string) string {
	return fmt.Sprintf("[The user has now logged in to the server %q.%s]", server, noResend)
}

// addLoginNote appends a note to each form of a failed result.
func addLoginNote(finished *journal.ToolCallFinished, note string) {
	finished.Error.Message += "\n\n" + note
	if finished.Raw != nil {
		finished.Raw = mcpresult.ReplaceChallenges(finished.Raw, note)
		return
	}
	finished.Result += "\n\n" + note
	if finished.Parts != nil {
		finished.Parts = append(finished.Parts, model.Part{Type: model.PartText, Text: "\n" + note})
	}
}
