package targets

import (
	"context"
	"errors"
	"net/http"

	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// oauthSession wraps the session of a server with OAuth. It notices when another process has changed the grant. It also
// handles the servers whose login is optional, which do not respond with 401 to a call without a token.
type oauthSession struct {
	connection.Session
	grantCheck
	// hasOwnStream means that the session's notifications arrive on a stream that is already open, as with HTTP+SSE.
	hasOwnStream bool
	// forgetful means that the token store is lost when the process exits.
	forgetful bool
}

// ListTools implements [connection.Session].
func (s oauthSession) ListTools(ctx context.Context, credential, previousEtag string) (*messages.Listing, error) {
	if err := s.confirmRead(ctx); err != nil {
		return nil, asRefusal(err)
	}
	return s.Session.ListTools(ctx, credential, previousEtag)
}

// Watch implements [connection.Session]. If the stream is already open, Watch sends no request, and a notification would be
// missed while it waited for the token store. So it checks the grant only if it has to open a stream.
func (s oauthSession) Watch(ctx context.Context, credential string, opened, changed func()) (again bool, err error) {
	if !s.hasOwnStream {
		if err := s.confirmRead(ctx); err != nil {
			return true, asRefusal(err)
		}
	}
	return s.Session.Watch(ctx, credential, opened, changed)
}

// asRefusal converts the error for a token that is no longer current, so that the connection requests another one.
func asRefusal(err error) error {
	if spent, ok := errors.AsType[*messages.TokenSpentError](err); ok {
		return needsTokenError{have: spent.Version}
	}
	return err
}

// CallTool implements [connection.Session].
func (s oauthSession) CallTool(ctx context.Context, call *messages.CallTool) (*messages.ToolResult, error) {
	version, anonymous, err := s.confirmCall(ctx, call)
	if err != nil {
		return nil, asRefusal(err)
	}
	wasAccepted := s.keeper.Accepted(version)
	result, err := s.Session.CallTool(ctx, call)
	if result == nil {
		return nil, err
	}
	if request := result.GetLogin().GetRequest(); request != nil {
		request.Have = version
		request.Status = statusOfChallenge(request.GetChallenge(), version)
		if !wasAccepted {
			s.keeper.UndoAccept(version) // otherwise every rejection would cause another refresh, and never a login
		}
	} else {
		result.AnonymousWrite = isWrite(call) && anonymous && s.forgetful
	}
	return result, err
}

// statusOfChallenge returns the HTTP status that a result's challenge stands for. Servers also use the code
// insufficient_scope for a missing or invalid token, so it counts only if it names the scopes that a token lacks.
func statusOfChallenge(fields []string, version uint64) int32 {
	challenge := oauth.TokenChallenge(fields)
	if version != 0 && challenge.Error() == "insufficient_scope" && len(challenge.Scopes()) > 0 {
		return http.StatusForbidden
	}
	return http.StatusUnauthorized
}

// needsTokenError is the [connection.Refused] of a request that was not sent, because there is no usable token.
type needsTokenError struct {
	// have is the version of the token that must be replaced, or 0 if there is none.
	have uint64
}

func (needsTokenError) Error() string { return "the call needs a token" }

// Unwrap gives the error its kind.
func (e needsTokenError) Unwrap() error {
	return failure.New(failure.KindAuthorizationRequired, e.Error(), nil)
}

// Refusal implements [connection.Refused].
func (e needsTokenError) Refusal() (have uint64, status int, challenge []string, refused bool) {
	return e.have, 0, nil, true
}

// isInMemory reports whether store is the memory store, or one of the runtime's wrappers around it.
func isInMemory(store tokenstore.Store) bool {
	if wrapper, ok := store.(interface{ Unwrap() tokenstore.Store }); ok {
		return isInMemory(wrapper.Unwrap())
	}
	_, inMemory := store.(*memory.Store)
	return inMemory
}
