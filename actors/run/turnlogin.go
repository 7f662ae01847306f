package run

import (
	"errors"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// A call's outcome may record that its server has demanded a login; see calllogin.go. This file presents that demand again
// when the next turn lists the server's tools.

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
