package messages

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
)

// FailureOf converts an error for use in a message, and returns nil for nil. It keeps the
// kind and message of a [failure.Failure], but drops causes and the text of other errors,
// which may be confidential. [Failure.Err] restores [ErrStaleKey] and [ErrOwnFault].
func FailureOf(err error) *Failure {
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrStaleKey) {
		message := ErrStaleKey.Error()
		return &Failure{Kind: string(failure.KindMcpServerUnreachable), Message: message, ModelMessage: message, StaleKey: true}
	}
	kind := failure.KindOf(err)
	if kind == failure.KindInternal {
		const message = "an internal error occurred"
		return &Failure{Kind: string(kind), Message: message, ModelMessage: message}
	}
	hint, _ := errors.AsType[backoff.Hint](err)
	return &Failure{
		Kind:                  string(kind),
		Message:               err.Error(),
		ModelMessage:          modeltext.Of(err),
		OwnFault:              errors.Is(err, ErrOwnFault),
		Rejected:              hint.Rejected,
		TokenRejected:         hint.TokenRejected,
		LeaseExpired:          hint.LeaseExpired,
		Interrupted:           hint.Interrupted,
		RateLimited:           hint.RateLimited,
		IssuerUnavailable:     hint.IssuerUnavailable,
		RetryAfterMs:          hint.After.Milliseconds(),
		SecretsUnavailable:    hint.SecretsUnavailable,
		TokenStoreUnavailable: errors.Is(err, backoff.ErrTokenStore),
	}
}

// Err converts the failure to an error. It returns nil if f is nil.
func (f *Failure) Err() error {
	if f == nil {
		return nil
	}
	var cause error
	switch {
	case f.GetStaleKey():
		cause = ErrStaleKey
	case f.GetOwnFault():
		cause = ErrOwnFault
	}
	if f.GetTokenStoreUnavailable() {
		cause = errors.Join(cause, backoff.ErrTokenStore)
	}
	hint := backoff.Hint{
		Rejected:           f.GetRejected(),
		TokenRejected:      f.GetTokenRejected(),
		LeaseExpired:       f.GetLeaseExpired(),
		Interrupted:        f.GetInterrupted(),
		RateLimited:        f.GetRateLimited(),
		IssuerUnavailable:  f.GetIssuerUnavailable(),
		After:              time.Duration(f.GetRetryAfterMs()) * time.Millisecond,
		SecretsUnavailable: f.GetSecretsUnavailable(),
	}
	if hint != (backoff.Hint{}) {
		cause = errors.Join(cause, hint)
	}
	forModel := cmp.Or(f.GetModelMessage(), f.GetMessage())
	return failure.New(failure.Kind(f.GetKind()), f.GetMessage(), modeltext.Cause(f.GetMessage(), forModel, cause))
}

// ErrOwnFault marks a transient failure of the runtime, such as its token store or a
// cluster node, rather than of the server. Nothing was sent, so the caller may retry.
var ErrOwnFault = errors.New("a runtime dependency is unavailable")

// OwnFault wraps [ErrOwnFault] and an optional cause.
func OwnFault(why error) error {
	if why == nil {
		return ErrOwnFault
	}
	return fmt.Errorf("%w: %w", ErrOwnFault, why)
}

// ErrStaleKey means that a credential was rotated and no longer matches the pool key.
// Nothing was sent; the caller must derive a new key.
var ErrStaleKey = errors.New("the credential was rotated")

// MaxRekeys limits how often one request derives a new key. It allows for a rotated
// secret, a consent, and a second consent after a change of authorization server.
const MaxRekeys = 3

// TokenSpentError means that a grant's token has expired or was removed. Nothing was sent;
// the caller needs a new token.
type TokenSpentError struct {
	// Version is the version of that token.
	Version uint64
}

// Error implements the error interface.
func (*TokenSpentError) Error() string { return "the token has expired" }

// NeedsInput means that a server requires input before it executes a call (2026-07-28,
// Multi Round-Trip Requests). Repeat the call with an [InputResponse].
type NeedsInput struct{ *InputRequired }

func (*NeedsInput) Error() string { return "the server requires input before it executes the call" }

// SupersededError means that another actor has taken over an OAuth grant. No request was sent that the new
// owner does not know about. The previous owner must reload the grant before it continues.
type SupersededError struct {
	// Epoch is the new owner's epoch; 0 if the grant was deleted.
	Epoch uint64
	// Node names the new owner's node, if known.
	Node string
}

// Error implements the error interface.
func (e *SupersededError) Error() string {
	if e.Epoch == 0 {
		return "the grant was deleted"
	}
	return fmt.Sprintf("another owner has taken over the grant at epoch %d", e.Epoch)
}
