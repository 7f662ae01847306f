package messages

import (
	"errors"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// FailureOf converts an error for use in a message, and returns nil for nil. It keeps the
// kind and message of a [failure.Failure], but drops causes and the text of other errors,
// which may be confidential. [Failure.Err] restores [ErrStaleKey] and [ErrOwnFault].
func FailureOf(err error) *Failure {
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrStaleKey) {
		return &Failure{Kind: string(failure.KindMcpServerUnreachable), Message: ErrStaleKey.Error(), StaleKey: true}
	}
	kind := failure.KindOf(err)
	if kind == failure.KindInternal {
		return &Failure{Kind: string(kind), Message: "an internal error occurred"}
	}
	hint, _ := errors.AsType[backoff.Hint](err)
	return &Failure{
		Kind: string(kind), Message: err.Error(), OwnFault: errors.Is(err, ErrOwnFault),
		Rejected: hint.Rejected, LeaseExpired: hint.LeaseExpired, RetryAfterMs: hint.After.Milliseconds(),
		SecretsUnavailable: hint.SecretsUnavailable, TokenStoreUnavailable: errors.Is(err, backoff.ErrTokenStore),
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
		Rejected: f.GetRejected(), LeaseExpired: f.GetLeaseExpired(), After: time.Duration(f.GetRetryAfterMs()) * time.Millisecond,
		SecretsUnavailable: f.GetSecretsUnavailable(),
	}
	if hint != (backoff.Hint{}) {
		cause = errors.Join(cause, hint)
	}
	return failure.New(failure.Kind(f.GetKind()), f.GetMessage(), cause)
}
