package targets

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/oauth"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// oauthSession wraps the session of a server with OAuth. It notices when another process has changed the grant. It also
// handles the servers whose login is optional, which do not respond with 401 to a call without a token.
type oauthSession struct {
	connection.Session
	keeper *grant.Keeper
	// confirmed is shared by all sessions of keeper; see [keyDialer.confirmed].
	confirmed *atomic.Pointer[time.Time]
	// forgetful means that the token store is lost when the process exits.
	forgetful bool
}

// ListTools implements [connection.Session].
func (s oauthSession) ListTools(ctx context.Context, credential, previousEtag string) (*messages.Listing, error) {
	if err := s.confirmRead(ctx); err != nil {
		return nil, err
	}
	return s.Session.ListTools(ctx, credential, previousEtag)
}

// Watch implements [connection.Session].
func (s oauthSession) Watch(ctx context.Context, credential string, opened, changed func()) (again bool, err error) {
	if err := s.confirmRead(ctx); err != nil {
		return true, err
	}
	return s.Session.Watch(ctx, credential, opened, changed)
}

// confirmInterval is how long reads may keep using a grant that another process has replaced or deleted.
const confirmInterval = 2 * time.Second

// confirmRead checks the grant against the token store, unless that was done within confirmInterval.
func (s oauthSession) confirmRead(ctx context.Context) error {
	if last := s.confirmed.Load(); last != nil && time.Since(*last) < confirmInterval {
		return nil
	}
	return s.confirm(ctx)
}

// confirm checks the grant against the token store.
func (s oauthSession) confirm(ctx context.Context) error {
	start := time.Now()
	if err := s.keeper.Confirm(ctx); err != nil {
		return asRefusal(err)
	}
	s.confirmed.Store(&start)
	return nil
}

// asRefusal converts the error for a token that is no longer current, so that the connection requests another one.
func asRefusal(err error) error {
	if spent, ok := errors.AsType[*messages.TokenSpentError](err); ok {
		return needsTokenError{have: spent.Version}
	}
	return err
}

// CallTool implements [connection.Session]. Before a write, and before any call without a token, it checks the grant
// against the token store. If the user's grant has ended, the server would execute a write as an anonymous user, so
// CallTool demands a token instead of sending it.
func (s oauthSession) CallTool(ctx context.Context, call *messages.CallTool) (*messages.ToolResult, error) {
	_, version, err := s.keeper.Value(ctx)
	if errors.Is(err, messages.ErrStaleKey) {
		return nil, err
	}
	isWrite := !call.GetReadOnly() && call.GetTask() == nil
	anonymous := version == 0 && err == nil
	switch {
	case call.GetCancelTask():
		err = nil // a disconnection deletes the grant first, and then cancels its tasks
	case isWrite, anonymous:
		err = s.confirm(ctx)
	default:
		err = s.confirmRead(ctx)
	}
	if err != nil {
		return nil, err
	}
	if isWrite && version == 0 && s.keeper.HasLoggedIn() {
		return nil, needsTokenError{}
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
		result.AnonymousWrite = isWrite && anonymous && s.forgetful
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
