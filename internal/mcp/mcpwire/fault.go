package mcpwire

import (
	"errors"
	"net/http"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// Class categorizes a [Fault], so that the caller can decide what to do next.
type Class string

// The classes of faults.
const (
	// ClassUnsent means that the request was never written, for example because there was no connection or
	// credential, or the address is blocked.
	ClassUnsent Class = "unsent"
	// ClassStatus is an HTTP error status without a JSON-RPC reply.
	ClassStatus Class = "status"
	// ClassRefused is a JSON-RPC error from the server.
	ClassRefused Class = "refused"
	// ClassMalformed is a response that violates the protocol.
	ClassMalformed Class = "malformed"
	// ClassTooLarge is a response above the size limit.
	ClassTooLarge Class = "too large"
	// ClassBroken means that the connection broke before the response was complete.
	ClassBroken Class = "broken"
	// ClassTimeout means that the response did not arrive in time.
	ClassTimeout Class = "timeout"
	// ClassCancelled means that the caller cancelled the request.
	ClassCancelled Class = "cancelled"
)

// Fault is the failure of a single request. Its message is safe to show to users. Use [errors.As] to get the
// underlying failure type.
type Fault struct {
	// Class is the way in which the request failed, such as [ClassTimeout]. It is never empty.
	Class Class
	// Status is the HTTP status that caused the fault, or 0.
	Status int
	// Challenge holds the WWW-Authenticate values of a 401 or 403.
	Challenge []string
	// Server is the server's JSON-RPC error, or nil.
	Server *ServerError
	// Limit is the size limit that was exceeded, in bytes, or 0.
	Limit int64

	failure failure.Failure
	// bodyExcerpt is the start of the body of an HTTP error that is not JSON-RPC.
	bodyExcerpt string
	sent        bool
	// version is the [Token.Version] of the OAuth token that the server rejected with 401 or 403, or 0.
	version uint64
	// tokenStatus is 401 if the request needs a new token, 403 if it needs more scopes, else 0.
	tokenStatus int
	// nonRPCError is true if the response had an error member that is not a valid JSON-RPC error, such as "error":
	// "unknown session". Some servers report a lost session in that way.
	nonRPCError bool
	hint        backoff.Hint
}

// Error implements the error interface.
func (f *Fault) Error() string { return f.failure.Error() }

// Unwrap returns the underlying [failure.Failure].
func (f *Fault) Unwrap() error { return f.failure }

// As lets [errors.As] extract a backoff.Hint, which indicates whether and when the request is worth retrying. It
// returns false for other targets, and if the fault has no hint.
func (f *Fault) As(target any) bool {
	hint, ok := target.(*backoff.Hint)
	if !ok || f.hint == (backoff.Hint{}) {
		return false
	}
	*hint = f.hint
	return true
}

// Sent reports whether the server may have executed the request. It is false if nothing was written, or if the server
// rejected the request with a 4xx status or a JSON-RPC error. It is true for a JSON-RPC error that may come from a
// gateway whose backend failed, such as one with status 502.
func (f *Fault) Sent() bool { return f.sent }

// Refusal reports in refused whether the request may be retried with a new token. That is the case if the server
// returned 401, or a 403 that calls for a token or for more scopes (RFC 6750 section 3.1). It is also the case if the
// request was not sent because the token had expired; status is then 0. have is the [Token.Version] of the request's
// token, or 0 if it had none, and challenge holds the WWW-Authenticate values.
func (f *Fault) Refusal() (have uint64, status int, challenge []string, refused bool) {
	if spent, ok := errors.AsType[*messages.TokenSpentError](f.failure); ok {
		return spent.Version, 0, nil, true
	}
	if f.tokenStatus != 0 {
		return f.version, f.tokenStatus, f.Challenge, true
	}
	return f.version, f.Status, f.Challenge, f.Status == http.StatusUnauthorized
}

// IsUnknownTool reports whether the server has responded to a call with a JSON-RPC error that says that it lacks the tool.
func (f *Fault) IsUnknownTool() bool {
	return f.Server != nil && (f.Server.Code == codeMethodNotFound || toolcall.ErrorSaysUnknownTool(f.Server.Message))
}

func (f *Fault) kind() failure.Kind { return f.failure.Kind() }

// isAbandoned reports whether the client stopped waiting for the response, because of a timeout or a cancellation.
func (f *Fault) isAbandoned() bool { return f.Class == ClassTimeout || f.Class == ClassCancelled }

// fault returns a fault whose message is the server's name followed by predicate. For example, the predicate "rejected
// the credential" gives `the server "crm" rejected the credential`. sent is the value that [Fault.Sent] will return.
func (o *Options) fault(class Class, kind failure.Kind, predicate string, sent bool, cause error) *Fault {
	return &Fault{
		Class:   class,
		failure: failure.New(kind, o.subject()+" "+predicate, cause),
		sent:    sent,
	}
}

// withAdvice appends advice on a setting to the fault's message. A model does not read it.
func (f *Fault) withAdvice(advice string) *Fault {
	f.failure = modeltext.Failure(f.kind(), f.Error(), advice, f.failure.Unwrap())
	return f
}

func (o *Options) malformed(predicate string, cause error) *Fault {
	return o.fault(ClassMalformed, failure.KindMcpProtocolError, predicate, true, cause)
}

func (o *Options) broken(cause error) *Fault {
	fault := o.fault(ClassBroken, failure.KindMcpServerUnreachable,
		"closed the connection before its response was complete", true, cause)
	fault.hint.Interrupted = true
	return fault
}

func (o *Options) unsupported(version string) *Fault {
	predicate := "shares no protocol revision with this client"
	version = excerpt(version)
	if version != "" {
		predicate += "; it supports " + version
	}
	return o.fault(ClassMalformed, failure.KindMcpUnsupportedProtocolVersion, predicate, false, nil)
}
