package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// answer is what an operation tells.
type answer struct {
	// status is 200 when it is 0.
	status   int
	location string
	etag     string
	body     any
	// stream writes the whole response instead.
	stream func(http.ResponseWriter)
}

// refusal is the body of every answer that is an error.
type refusal struct {
	Error journal.Error `json:"error"`
}

// write writes a JSON answer. Whoever hung up does not read it.
func write(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}

// refuse answers with an error.
func (a *API) refuse(w http.ResponseWriter, r *http.Request, err error) {
	status := statusOf(err)
	kind, message := failure.KindOf(err), err.Error()
	if unknown, ok := errors.AsType[*access.Unknown](err); ok {
		if w.Header().Get("WWW-Authenticate") == "" {
			w.Header().Set("WWW-Authenticate", `Bearer realm="psych"`)
		}
		a.Logger.Info("authentication failed", zap.String("path", r.URL.Path), zap.String("why", unknown.Why))
		message = "the request needs a valid bearer token"
	}
	if own, ok := errors.AsType[*refused](err); ok && own.after > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(own.after))
	}
	if status == http.StatusInternalServerError {
		// What it says of databases and files is the operator's affair.
		message = "internal error; see the process log for details"
		if r.Context().Err() == nil {
			a.Logger.Error("request failed", zap.String("path", r.URL.Path), zap.Error(err))
		}
	}
	if cause := errors.Unwrap(err); kind == failure.KindBusy && cause != nil && r.Context().Err() == nil { // such as a full disk
		a.Logger.Warn("request rejected", zap.String("path", r.URL.Path), zap.Error(err), zap.NamedError("cause", cause))
	}
	write(w, status, refusal{journal.Error{Kind: kind, Message: message}})
}

// statusOf is the HTTP status of an error, by what its caller can do about it.
func statusOf(err error) int {
	if own, ok := errors.AsType[*refused](err); ok {
		return own.status
	}
	if _, unknown := errors.AsType[*access.Unknown](err); unknown {
		return http.StatusUnauthorized
	}
	if _, conflict := errors.AsType[*approval.NotWaiting](err); conflict {
		return http.StatusConflict
	}
	if _, late := errors.AsType[*approval.Expired](err); late {
		return http.StatusConflict
	}
	for cause, status := range adminStatuses {
		if errors.Is(err, cause) {
			return status
		}
	}
	switch failure.KindOf(err) {
	case failure.KindInvalidArguments, failure.KindSpecInvalid, failure.KindUnknownTool, failure.KindNameConflict, failure.KindCredentialNotFound:
		return http.StatusBadRequest
	case failure.KindAccessDenied, failure.KindEgressDenied:
		return http.StatusForbidden
	case failure.KindBusy, failure.KindCancelled:
		return http.StatusServiceUnavailable
	case failure.KindDeadlineExceeded:
		return http.StatusGatewayTimeout
	case failure.KindInternal:
		return http.StatusInternalServerError
	default:
		return http.StatusBadGateway
	}
}

// refused is an error with a status of its own.
type refused struct {
	status int
	kind   failure.Kind
	why    string
	// after is when to try again, in seconds; 0 says nothing of it.
	after int
}

func (r *refused) Error() string { return r.why }

// Kind implements [failure.Failure].
func (r *refused) Kind() failure.Kind { return r.kind }

// Unwrap implements [failure.Failure].
func (*refused) Unwrap() error { return nil }

// absent is what is not there, or not for the caller.
func absent(what string) error {
	return &refused{status: http.StatusNotFound, kind: failure.KindInvalidArguments, why: what}
}

// forbidden is what the caller sees and may not do.
func forbidden(why string) error {
	return &refused{status: http.StatusForbidden, kind: failure.KindAccessDenied, why: why}
}
