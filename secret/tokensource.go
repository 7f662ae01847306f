package secret

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/oauth2"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/messages"
)

// TokenSources is a [Resolver] whose credentials come from one [oauth2.TokenSource] per
// Scope and name. A refreshed token keeps its identity, and therefore its connections.
// Use [Chain] to combine it with other resolvers. The zero value is ready to use.
//
// A source makes its own requests, so the egress policy does not apply to them. Give it an
// HTTP client with a timeout.
type TokenSources struct {
	sources sync.Map // tokenSourceKey to *tokenSource
}

type tokenSourceKey struct {
	scope messages.Scope
	name  string
}

// Set makes source the named credential of exactly one Scope. The account identifies whose
// tokens these are, such as a user ID at the provider: another account gets new connections.
// In a cluster, call Set on every node with the same account.
//
// Tokens with an expiry are cached, even if a server rejects them; call Set again with a new
// source to discard one. Calls to the source are serialized.
func (s *TokenSources) Set(scope messages.Scope, name, account string, source oauth2.TokenSource) {
	digest := sha256.Sum256(stable.Format("%q%q%q%q", scope.Tenant, scope.Principal, name, account))
	s.sources.Store(tokenSourceKey{scope, name}, &tokenSource{source: source, name: name, identity: fmt.Sprintf("source:%x", digest[:16])})
}

// Delete removes a credential. The next request that needs it fails.
func (s *TokenSources) Delete(scope messages.Scope, name string) {
	s.sources.Delete(tokenSourceKey{scope, name})
}

// Resolve implements [Resolver]. It fails with [failure.AccessDenied] if the token endpoint
// rejects the request, if the token has expired and cannot be refreshed, or if the source itself
// returns that kind. Any other error of the source wraps [ErrUnavailable]. The source's error
// text is omitted, because it may quote secrets.
func (s *TokenSources) Resolve(ctx context.Context, scope messages.Scope, name string) (Credential, error) {
	found, ok := s.sources.Load(tokenSourceKey{scope, name})
	if !ok {
		return Credential{}, notFound(scope, name)
	}
	source := found.(*tokenSource)
	token, err := source.token(ctx)
	if err != nil {
		return Credential{}, err
	}
	return Credential{Value: NewText(token.AccessToken), Identity: source.identity}, nil
}

type tokenSource struct {
	source         oauth2.TokenSource
	name, identity string

	mu      sync.Mutex
	cached  *oauth2.Token
	pending *tokenFetch
}

// tokenFetch is one call to a source, shared by all waiting callers.
type tokenFetch struct {
	done  chan struct{}
	token *oauth2.Token
	err   error
}

// token runs the source on its own goroutine, because a TokenSource cannot be cancelled.
// A source that hangs costs one goroutine.
func (s *tokenSource) token(ctx context.Context) (*oauth2.Token, error) {
	s.mu.Lock()
	if token := s.cached; token.Valid() && !token.Expiry.IsZero() {
		s.mu.Unlock()
		return token, nil
	}
	if s.pending == nil {
		s.pending = &tokenFetch{done: make(chan struct{})}
		go s.run(ctx, s.pending)
	}
	fetch := s.pending
	s.mu.Unlock()
	select {
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: waiting for token source %q: %w", ErrUnavailable, s.name, ctx.Err())
	case <-fetch.done:
		return fetch.token, fetch.err
	}
}

// run calls the source. It uses ctx only to log a panic, because other callers may wait for the same fetch.
func (s *tokenSource) run(ctx context.Context, fetch *tokenFetch) {
	defer func() {
		if value := recover(); value != nil {
			panics.LogTo(ctx, "a token source panicked", panics.Redact(value), zap.String("credential", s.name))
			fetch.err = failure.New(failure.KindInternal, fmt.Sprintf("token source %q panicked", s.name), nil)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.cached = fetch.token
		s.pending = nil
		close(fetch.done)
	}()
	switch token, err := s.source.Token(); {
	case isRejection(err):
		fetch.err = failure.New(failure.KindAccessDenied, fmt.Sprintf("the token endpoint rejected token source %q; authorize it again", s.name), nil)
	case isExpired(token, err):
		fetch.err = failure.New(failure.KindAccessDenied, fmt.Sprintf("the token of token source %q has expired and cannot be refreshed; authorize it again", s.name), nil)
	case err != nil || token == nil || token.AccessToken == "":
		fetch.err = fmt.Errorf("%w: token source %q returned no token", ErrUnavailable, s.name)
	default:
		fetch.token = &oauth2.Token{AccessToken: token.AccessToken, Expiry: token.Expiry}
	}
}

// isExpired reports whether a source has no way to replace its expired token.
func isExpired(token *oauth2.Token, err error) bool {
	if err != nil {
		// Package oauth2 has no type or variable for this error.
		return strings.Contains(err.Error(), "token expired and refresh token is not set")
	}
	return token != nil && !token.Expiry.IsZero() && time.Now().After(token.Expiry)
}

func isRejection(err error) bool {
	retrieve, ok := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case !ok:
		return failure.KindOf(err) == failure.KindAccessDenied
	case retrieve.ErrorCode == "temporarily_unavailable", retrieve.ErrorCode == "server_error":
		return false
	case retrieve.ErrorCode == "invalid_grant", retrieve.Response == nil:
		return true
	}
	status := retrieve.Response.StatusCode
	return status < http.StatusInternalServerError && status != http.StatusTooManyRequests && status != http.StatusRequestTimeout
}
