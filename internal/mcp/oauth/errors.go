package oauth

import (
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/secretname"
)

// detail is embedded in this package's errors. It holds a message that is safe to show, the failure kind and
// the cause.
type detail struct {
	message string
	kind    failure.Kind
	cause   error
}

func (d detail) Error() string { return d.message }

// Kind implements [failure.Failure].
func (d detail) Kind() failure.Kind { return d.kind }

func (d detail) Unwrap() error { return d.cause }

// advise appends advice on a setting to the message. A model does not read it.
func (d *detail) advise(advice string) {
	d.cause = modeltext.Cause(d.message+advice, d.message, d.cause)
	d.message += advice
}

// mask removes the keys in the path of serverURL from the message, and from the wording that a model reads.
func (d *detail) mask(serverURL string) {
	forModel := secretname.Mask(modeltext.Of(d), serverURL)
	d.message = secretname.Mask(d.message, serverURL)
	d.cause = modeltext.Cause(d.message, forModel, d.cause)
}

// maskable is any of this package's errors.
type maskable interface {
	error
	mask(serverURL string)
}

// maskKeys edits the message of *err. Some servers have a key in the path of their URL. The address of their metadata
// repeats that path, as may their issuer and endpoints, and the users and models that read the error must not get the key.
func (c *Client) maskKeys(err *error) {
	if own, ok := errors.AsType[maskable](*err); ok {
		own.mask(c.Resource)
	}
}

var (
	_ failure.Failure = (*Temporary)(nil)
	_ failure.Failure = (*GrantEnded)(nil)
	_ failure.Failure = (*ClientForgotten)(nil)
	_ failure.Failure = (*Denied)(nil)
	_ failure.Failure = (*Unusable)(nil)
)

// Temporary is a transient failure, such as no response, a 5xx or 429 status, or an HTML
// page. The grant remains valid and the request may be retried.
type Temporary struct {
	detail
	// Status is the HTTP status, or 0 if no complete response arrived.
	Status int
	// RetryAfter is the delay that the server requested, at most one hour, or 0.
	RetryAfter time.Duration
}

// GrantEnded reports an invalid code, refresh token or assertion (invalid_grant, RFC 6749
// section 5.2). A new one is required.
type GrantEnded struct{ detail }

// ClientForgotten reports an unknown client or a wrong secret (RFC 6749 section 5.2). A
// dynamically registered client can register again.
type ClientForgotten struct{ detail }

// Denied reports that the user or the server rejected the request. Retrying does not help.
type Denied struct {
	detail
	// Code is the error code, at most 64 printable ASCII characters, or "".
	Code string
}

// Unusable reports an invalid or unsafe response. Retrying does not help until the server
// or the configuration changes.
type Unusable struct{ detail }

func (u *Unusable) withAdvice(advice string) *Unusable {
	u.advise(advice)
	return u
}

func temporary(cause error, format string, args ...any) *Temporary {
	return &Temporary{detail: detail{fmt.Sprintf(format, args...), failure.KindMcpServerUnreachable, cause}}
}

func unusable(format string, args ...any) *Unusable {
	return &Unusable{detail{fmt.Sprintf(format, args...), failure.KindMcpProtocolError, nil}}
}

// unauthorized returns an error for a problem that prevents consent or client authentication.
func unauthorized(format string, args ...any) *Unusable {
	return &Unusable{detail{fmt.Sprintf(format, args...), failure.KindAuthorizationRequired, nil}}
}
