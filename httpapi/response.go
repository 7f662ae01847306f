package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/tokenstore"
)

type response struct {
	// status is the HTTP status. 0 means 200.
	status   int
	location string
	etag     string
	body     any
	// stream, if set, writes the whole response, and the other fields are ignored.
	stream func(http.ResponseWriter)

	// withheld must be set if the body has a secret. If the request has an idempotency key, a repeat then gets an error
	// with this message; see [once].
	withheld string
}

type errorBody struct {
	Error apiError `json:"error"`
}

type apiError struct {
	Kind    failure.Kind `json:"kind"`
	Code    errcode.Code `json:"code"`
	Message string       `json:"message"`
}

// writeJSON writes a JSON response. It ignores write errors, which mean that the client has disconnected.
func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(visible.JSONWriter{To: w}).Encode(body)
}

// writeBody is like writeJSON for a body that is already encoded.
func writeBody(w http.ResponseWriter, status int, mediaType string, body []byte) {
	w.Header().Set("Content-Type", mediaType)
	w.WriteHeader(status)
	_, _ = w.Write(body)
}

type errorWriter func(w http.ResponseWriter, status int, problem journal.Error)

func (a *API) writeError(w http.ResponseWriter, r *http.Request, err error) {
	status, shown := a.prepareError(w, r, err)
	if write := a.errorWriters[r.Pattern]; write != nil {
		write(w, status, shown)
		return
	}
	code := codeOf(err)
	if codeStatuses[code] != status {
		code = defaultCodes[status]
	}
	writeJSON(w, status, errorBody{apiError{shown.Kind, code, shown.Message}})
}

// prepareError converts an error to the HTTP status and the message to show to the client, and sets Retry-After or
// WWW-Authenticate if they apply. It hides the details of an internal error, a database outage or a failed
// authentication.
//
// It logs only failed authentications, internal errors, and busy errors that have an underlying cause, such as a full
// disk. It skips the last two if the request has been cancelled.
func (a *API) prepareError(w http.ResponseWriter, r *http.Request, err error) (status int, shown journal.Error) {
	if errors.Is(err, connshare.ErrDatabase) || errors.Is(err, tokenstore.ErrAway) {
		w.Header().Set("Retry-After", "2")
		if failure.KindOf(err) != failure.KindBusy { // the message may name the database
			err = failure.New(failure.KindBusy, "the database is unavailable; try again later", err)
		}
	}
	if statusOf(err) == http.StatusInternalServerError && errors.Is(context.Cause(r.Context()), context.Canceled) {
		// A client that has closed only its sending side still reads the response.
		err = unavailable("the request was cancelled, because the client has closed its side of the connection")
	}
	status = statusOf(err)
	kind := failure.KindOf(err)
	message := err.Error()
	if unknown, ok := errors.AsType[*access.Unknown](err); ok {
		if w.Header().Get("WWW-Authenticate") == "" {
			w.Header().Set("WWW-Authenticate", `Bearer realm="psych"`)
		}
		a.Logger.Info("authentication failed", zap.String("path", r.URL.Path), zap.String("why", unknown.Why))
		message = "the request needs a valid bearer token"
		if explained, ok := errors.AsType[explainedRejection](err); ok {
			message += ": " + explained.PublicReason()
		}
	}
	if own, ok := errors.AsType[*httpError](err); ok && own.retryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(own.retryAfter))
	}
	if errors.Is(err, errcode.RequestInProgress) {
		w.Header().Set("Retry-After", "1")
	}
	if status == http.StatusInternalServerError {
		// The message may reveal databases and files, so only the log gets it.
		message = "internal error; see the process log for details"
		if r.Context().Err() == nil {
			a.Logger.Error("request failed", zap.String("path", r.URL.Path), zap.Error(err))
		}
	}
	if cause := errors.Unwrap(err); kind == failure.KindBusy && cause != nil && r.Context().Err() == nil { // such as a full disk
		a.Logger.Warn("request rejected", zap.String("path", r.URL.Path), zap.Error(err), zap.NamedError("cause", cause))
	}
	return status, journal.Error{Kind: kind, Message: message}
}

// explainedRejection is the error of a token whose holder may learn why it is rejected.
type explainedRejection interface {
	error
	PublicReason() string
}

func statusOf(err error) int {
	if own, ok := errors.AsType[*httpError](err); ok {
		return own.status
	}
	if _, unknown := errors.AsType[*access.Unknown](err); unknown {
		return http.StatusUnauthorized
	}
	if errors.Is(err, agentrun.ErrTooLarge) {
		return http.StatusRequestEntityTooLarge
	}
	if status := codeStatuses[codeOf(err)]; status != 0 {
		return status
	}
	for cause, status := range adminStatuses {
		if errors.Is(err, cause) {
			return status
		}
	}
	return cmp.Or(kindStatuses[failure.KindOf(err)], http.StatusBadGateway)
}

// kindStatuses maps a failure kind to an HTTP status. It applies to an error that has no status or error code of its
// own. Any other kind gets 502.
var kindStatuses = map[failure.Kind]int{
	failure.KindInvalidArguments:   http.StatusBadRequest,
	failure.KindSpecInvalid:        http.StatusBadRequest,
	failure.KindUnknownTool:        http.StatusBadRequest,
	failure.KindNameConflict:       http.StatusBadRequest,
	failure.KindCredentialNotFound: http.StatusBadRequest,
	failure.KindAccessDenied:       http.StatusForbidden,
	failure.KindEgressDenied:       http.StatusForbidden,
	failure.KindBusy:               http.StatusServiceUnavailable,
	failure.KindCancelled:          http.StatusServiceUnavailable,
	failure.KindDeadlineExceeded:   http.StatusGatewayTimeout,
	failure.KindInternal:           http.StatusInternalServerError,
}

type httpError struct {
	status  int
	kind    failure.Kind
	message string
	// retryAfter is the Retry-After header in seconds. 0 omits it.
	retryAfter int
}

func (r *httpError) Error() string { return r.message }

// Kind implements [failure.Failure].
func (r *httpError) Kind() failure.Kind { return r.kind }

// Unwrap implements [failure.Failure].
func (*httpError) Unwrap() error { return nil }

// notFound returns an error with status 404, for a resource that does not exist or that the caller may not see.
func notFound(what string) error {
	return &httpError{status: http.StatusNotFound, kind: failure.KindInvalidArguments, message: what}
}

// forbidden returns an error with status 403, for an action that the caller may not take. For a resource that the
// caller may not even see, use [notFound].
func forbidden(why string) error {
	return &httpError{status: http.StatusForbidden, kind: failure.KindAccessDenied, message: why}
}

func tooMany(why string) error {
	return &httpError{status: http.StatusTooManyRequests, kind: failure.KindBusy, message: why, retryAfter: 1}
}

func unavailable(why string) error {
	return &httpError{status: http.StatusServiceUnavailable, kind: failure.KindBusy, message: why, retryAfter: 1}
}

func unsupportedMedia(why string) error {
	return &httpError{status: http.StatusUnsupportedMediaType, kind: failure.KindInvalidArguments, message: why}
}
