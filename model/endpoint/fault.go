package endpoint

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/psych-systems/psych-go/bounded"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// saidLimit bounds an endpoint's own words in a sentence, in characters.
const saidLimit = 300

// BrokeOff is the [Fault.Predicate] of an interrupted response.
const BrokeOff = "broke off its answer"

// Fault describes a failed attempt.
type Fault struct {
	// Predicate describes what the endpoint did. It contains no untrusted text.
	Predicate string
	// Said is the endpoint's own message; "" when it gave none.
	Said string
	// Cause is the error that led to the fault, or nil.
	Cause error
	// Passing marks a transient error: the same request may succeed later.
	Passing bool
	// After is the retry delay that the endpoint requested.
	After time.Duration
	// known is a failure that goes to the caller as it is.
	known failure.Failure
}

// Failure returns the fault as an error whose message contains host, Predicate, ending and
// Said, in that order.
func (f *Fault) Failure(host, ending string) error {
	if f.known != nil {
		return f.known
	}
	sentence := "the model endpoint " + host + " " + f.Predicate + ending
	if f.Said != "" {
		sentence += ": " + f.Said
	}
	cause := f.Cause
	if f.outage() {
		cause = &model.Unavailable{RetryAfter: f.After, Err: cause}
	}
	return failure.New(failure.KindModelError, sentence, cause)
}

// outage reports whether waiting may help.
func (f *Fault) outage() bool {
	rejection, ok := errors.AsType[*provider.Rejection](f.Cause)
	return f.Passing && (!ok || rejection.Class != provider.Malformed)
}

// tries tells of repeated attempts.
func tries(attempt int) string {
	if attempt == 1 {
		return ""
	}
	return fmt.Sprintf(" after %d attempts", attempt)
}

// ended is the failure of a caller's context that is over.
func ended(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return failure.New(failure.KindDeadlineExceeded, "the model did not respond before the deadline", context.Cause(ctx))
	}
	return failure.New(failure.KindCancelled, "the request to the model was cancelled", context.Cause(ctx))
}

// unanswered is the fault of a request that got no answer.
func (e *Endpoint) unanswered(ctx context.Context, err error) *Fault {
	if wrapper, ok := errors.AsType[*url.Error](err); ok {
		err = wrapper.Err // the wrapper contains the URL's query
	}
	if failed := e.known(ctx, err); failed != nil {
		return failed
	}
	if proxy, ok := errors.AsType[*egress.ProxyError](err); ok {
		return &Fault{Predicate: "could not be reached: " + proxy.Error(), Cause: err, Passing: proxy.Status/100 != 4}
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return &Fault{Predicate: "presented a certificate that is not trusted", Cause: err}
	}
	reason := "could not be reached"
	if lookup, ok := errors.AsType[*net.DNSError](err); ok && lookup.IsNotFound {
		reason = "could not be resolved in DNS"
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		reason = "refused the connection"
	}
	return &Fault{Predicate: reason, Cause: err, Passing: true}
}

// brokenOff is the fault of an answer that could not be read on.
func (e *Endpoint) brokenOff(ctx context.Context, failed *Fault) *Fault {
	if _, ok := errors.AsType[*bounded.TooLargeError](failed.Cause); ok {
		return &Fault{Predicate: "sent an event that is too large", Cause: failed.Cause}
	}
	if known := e.known(ctx, failed.Cause); known != nil {
		return known
	}
	return failed
}

// known finds the faults that have a name of their own on either way.
func (e *Endpoint) known(ctx context.Context, err error) *Fault {
	if timeout, ok := errors.AsType[timeoutError](context.Cause(ctx)); ok {
		return &Fault{Predicate: timeout.Error(), Cause: timeout, Passing: true}
	}
	if _, ok := errors.AsType[*failure.McpResponseTooLarge](err); ok {
		return &Fault{Predicate: "exceeded the maximum response size", Cause: err}
	}
	found, ok := errors.AsType[failure.Failure](err)
	if !ok {
		return nil
	}
	switch found.Kind() {
	case failure.KindEgressDenied, failure.KindCancelled:
		return &Fault{Predicate: "may not be reached", known: found}
	default:
		return &Fault{Predicate: "returned an unusable response", Said: found.Error(), Cause: err}
	}
}

// refusalOf reads a response whose status is no success.
func refusalOf(response *http.Response) *Fault {
	// What cannot be read of a refusal only makes its sentence shorter.
	body, _ := io.ReadAll(io.LimitReader(response.Body, refusalLimit))
	status := response.StatusCode
	shown := strings.TrimSpace(fmt.Sprintf("%d %s", status, http.StatusText(status)))
	rejection := provider.ParseRejection(status, body)
	failed := &Fault{Predicate: "returned " + shown, Said: rejection.Message, Cause: rejection, Passing: rejection.Retryable()}
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		failed.Predicate = "rejected the credential (" + shown + ")"
	}
	if failed.Passing {
		failed.After = cmp.Or(backoff.RetryAfter(response.Header, time.Now()), rejection.RetryAfter)
	}
	if failed.After > longestWait {
		failed.Predicate += fmt.Sprintf(" and requested a retry delay of %s", failed.After.Round(time.Second))
	}
	return failed
}

// Passes reports whether an HTTP status indicates a transient error.
func Passes(status int) bool { return provider.TransientStatus(status) }

// MessageOf returns the message of a JSON error document, or "" if body is not JSON.
func MessageOf(body []byte) string {
	if !json.Valid(body) {
		return ""
	}
	return provider.ParseRejection(0, body).Message
}
