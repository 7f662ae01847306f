package endpoint

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/bounded"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/base/sockerr"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// maxMessageRunes limits the length of the endpoint's message in an error. Gemini names an exhausted quota only after
// several sentences and links, which must fit.
const maxMessageRunes = 600

// BrokeOff is the [Fault.Predicate] of an interrupted response.
const BrokeOff = "broke off its answer"

// Fault describes why one attempt at a model request failed, and whether a retry may succeed.
type Fault struct {
	// Predicate says what went wrong, as the rest of a sentence that starts with "the model endpoint HOST", such as
	// "refused the connection". It contains no text from the endpoint.
	Predicate string
	// Said is the error message that the endpoint sent, or "" if it sent none.
	Said string
	// Cause is the error that led to the fault, or nil.
	Cause error
	// Passing marks a transient error: the same request may succeed later.
	Passing bool
	// After is the retry delay that the endpoint requested.
	After time.Duration
	// remedy tells the user which setting to change, or is "".
	remedy string
	// known is set if the cause is already a complete failure, such as a denial by the egress policy. [Fault.Failure]
	// then returns it unchanged.
	known failure.Failure
}

// Failure returns the fault as an error whose message is "the model endpoint", host, f.Predicate, ending and f.Said, in
// that order. ending is a phrase such as " after 3 attempts". If the fault is an outage, the error wraps
// [*model.Unavailable].
func (f *Fault) Failure(host, ending string) error {
	if f.known != nil {
		return f.known
	}
	predicate := f.Predicate + ending
	if provider.IsStop(f.Cause) {
		predicate = "stopped the conversation (" + provider.StopCode + ")"
	}
	message := "the model endpoint " + host + " " + predicate
	if f.Said != "" {
		message += ": " + f.Said
	}
	cause := f.Cause
	if f.remedy != "" {
		message += "; " + f.remedy
		cause = modeltext.Cause("; "+f.remedy, "", cause)
	}
	if f.outage() {
		cause = &model.Unavailable{RetryAfter: f.After, Err: cause}
	}
	return failure.New(failure.KindModelError, message, cause)
}

// outage reports whether the fault means that the endpoint is temporarily unavailable, so that waiting may help. That
// is true of every transient fault except malformed output from the model, where a retry may help but waiting does not.
func (f *Fault) outage() bool {
	rejection, ok := errors.AsType[*provider.Rejection](f.Cause)
	return f.Passing && (!ok || rejection.Class != provider.Malformed)
}

// attemptsSuffix returns the part of an error message that counts the attempts.
func attemptsSuffix(attempt int) string {
	if attempt == 1 {
		return ""
	}
	return fmt.Sprintf(" after %d attempts", attempt)
}

// contextError converts the error of a done context to a failure.
func contextError(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return failure.New(failure.KindDeadlineExceeded, "the model did not respond before the deadline", context.Cause(ctx))
	}
	return failure.New(failure.KindCancelled, "the request to the model was cancelled", context.Cause(ctx))
}

// requestFault classifies the error of a request that received no response.
func (e *Endpoint) requestFault(ctx context.Context, err error) *Fault {
	if wrapper, ok := errors.AsType[*url.Error](err); ok {
		err = wrapper.Err // the wrapper contains the URL's query
	}
	if failed := e.knownFault(ctx, err); failed != nil {
		return failed
	}
	if proxy, ok := errors.AsType[*egress.ProxyError](err); ok {
		reason := ": " + proxy.Error()
		return &Fault{Predicate: "could not be reached" + reason, Cause: modeltext.Cause(reason, "", err), Passing: proxy.Status/100 != 4}
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return &Fault{Predicate: "presented a certificate that is not trusted", Cause: err}
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok && lookup.IsNotFound {
		return &Fault{Predicate: "could not be resolved in DNS", Cause: err, Passing: true, remedy: "check its base_url and the network"}
	}
	if sockerr.Is(err, syscall.ECONNREFUSED) {
		return &Fault{Predicate: "refused the connection", Cause: err, Passing: true}
	}
	return &Fault{Predicate: "could not be reached (" + sockerr.Reason(err) + ")", Cause: err, Passing: true}
}

// readFault refines the fault of an attempt that failed while its response was read. If the cause was a timeout, a size
// limit or an error that already has a failure kind, it returns a fault that says so. Otherwise it returns failed.
func (e *Endpoint) readFault(ctx context.Context, failed *Fault) *Fault {
	if _, reported := errors.AsType[*provider.Rejection](failed.Cause); reported {
		return failed
	}
	if _, ok := errors.AsType[*bounded.TooLargeError](failed.Cause); ok {
		return &Fault{Predicate: "sent an event that is too large", Cause: failed.Cause}
	}
	if known := e.knownFault(ctx, failed.Cause); known != nil {
		return known
	}
	return failed
}

// knownFault returns the fault for a timeout, for a response that stalled while it held memory, or for an err that is a
// [failure.Failure], such as a denial by the egress policy. It returns nil for other errors.
func (e *Endpoint) knownFault(ctx context.Context, err error) *Fault {
	if timeout, ok := errors.AsType[timeoutError](context.Cause(ctx)); ok {
		return &Fault{Predicate: timeout.Error(), Cause: timeout, Passing: true}
	}
	if errors.Is(context.Cause(ctx), membudget.ErrStalled) {
		return &Fault{
			Predicate: "stalled while other work waited for the memory that its response held",
			Cause:     membudget.ErrStalled,
			Passing:   true,
		}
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

// statusFault returns the fault for a response whose status is not 2xx.
func statusFault(response *http.Response) *Fault {
	// Ignore a read error. The status is already known, and the body only supplies the error message.
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxErrorBodyBytes))
	status := response.StatusCode
	shown := strings.TrimSpace(fmt.Sprintf("%d %s", status, http.StatusText(status)))
	rejection := provider.ParseRejection(status, body)
	failed := &Fault{
		Predicate: "returned " + shown,
		Said:      rejection.Message,
		Cause:     rejection,
		Passing:   rejection.Retryable(),
		After:     rejection.RetryAfter,
	}
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		failed.Predicate = "rejected the credential (" + shown + ")"
	}
	if status == http.StatusNotFound && response.Request != nil { // base_url may be mistyped
		failed.Predicate += " for " + secretname.Path(response.Request.URL)
		if mayBeOllamaWithoutV1(response.Request.URL, rejection) {
			failed.remedy = "if this is Ollama, base_url must end in /v1, as in http://127.0.0.1:11434/v1"
		}
		if strings.Contains(response.Request.URL.Path, "/v1/v1/") {
			failed.remedy = "the client adds /v1 itself, so remove /v1 from the end of base_url"
		}
	}
	if rejection.NeedsWorkspace() {
		failed.remedy = "name the workspace in the endpoint's configuration, as in headers: {anthropic-workspace-id: WORKSPACE_ID}"
	}
	return failed.withRetryAfter(response.Header)
}

// mayBeOllamaWithoutV1 reports whether a request that got status 404 lacked /v1 in its path, and either went to Ollama's
// port or got Ollama's text for an unknown route.
func mayBeOllamaWithoutV1(address *url.URL, rejection *provider.Rejection) bool {
	looksLikeOllama := address.Port() == "11434" || rejection.Message == "404 page not found"
	return looksLikeOllama && !strings.Contains(address.Path, "/v1/")
}

// withRetryAfter sets f.After from the response's Retry-After header, if f is transient, and returns f, which may be
// nil. It does so whatever the status, because Azure sends Retry-After with status 200 and then reports the rate limit
// inside the stream. A short delay also makes status 402 transient.
func (f *Fault) withRetryAfter(header http.Header) *Fault {
	if f == nil {
		return nil
	}
	delay := backoff.RetryAfter(header, time.Now())
	hasDelay := delay > 0 || header.Get("Retry-After") == "0"
	if rejection, ok := errors.AsType[*provider.Rejection](f.Cause); ok && hasDelay && delay <= maxRetryAfter {
		rejection.NoteShortDelay()
		f.Passing = rejection.Retryable()
	}
	if !f.Passing {
		return f
	}
	f.After = cmp.Or(delay, f.After)
	if f.After > maxRetryAfter {
		f.Predicate += fmt.Sprintf(" and requested a retry delay of %s", f.After.Round(time.Second))
	}
	return f
}
