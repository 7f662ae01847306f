package run

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/mcpresult"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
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
	finished = journal.WithWarnings(finished, c.barePathWarnings(call)...)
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

// loginOf returns the login to a server that a call or a call of its program has demanded, or nil.
func loginOf(call journal.Call, server string) *journal.Login {
	for _, nested := range slices.Backward(call.Nested) {
		if login := loginOf(nested, server); login != nil {
			return login
		}
	}
	if call.Started == nil || call.Finished == nil || call.Started.Server != server {
		return nil
	}
	return call.Finished.Login
}

// loginRequest returns the request for a token that must precede the listing of the Spec's server at index, or nil.
func (t *turnRunner) loginRequest(index int) *messages.NeedToken {
	if t.number() == t.log.Turn || t.listings.skipsLogin(index) {
		return nil
	}
	for _, call := range t.log.Calls {
		if login := loginOf(call, t.spec.MCPServers[index].Name); login != nil {
			return &messages.NeedToken{Have: login.TokenVersion, Status: login.Status, Challenge: login.Challenge, NeedsConsent: true}
		}
	}
	return nil
}

// loginFailed reports whether the listing of the Spec's server at index included a login, and failed with an error that
// neither the user nor a retry can remove, such as a challenge that names a forbidden issuer. A bad result costs only
// its own call, so the Run then lists the tools without the login.
func (t *turnRunner) loginFailed(index int, err error) bool {
	if err == nil || t.loginRequest(index) == nil {
		return false
	}
	return !t.waits.needsConsent(err) && !errors.Is(err, messages.ErrOwnFault) && !lacksCapacity(err)
}

// withLoginNotes returns the notes for the next turn, by call ID, with a note added for each login that has taken place.
func (t *turnRunner) withLoginNotes(notes map[string]string) map[string]string {
	for index, found := range t.listings.results {
		if t.loginRequest(index) == nil || found.err != nil {
			continue
		}
		merged := map[string]string{}
		maps.Copy(merged, notes)
		for _, call := range t.log.Calls {
			if loginOf(call, found.server.Name) == nil {
				continue
			}
			if merged[call.CallID] != "" {
				merged[call.CallID] += "\n\n"
			}
			merged[call.CallID] += loggedInNote(found.server.Name)
		}
		notes = merged
	}
	return notes
}
