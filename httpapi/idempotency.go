package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/idempotency"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/tenant/accesswatch"
)

const keyHeader = "Idempotency-Key"

// detectsRepeats lists the operations that handle a repeated request themselves, so that [once] does not wrap them.
// Each value explains how, and is only documentation. A repeat of one of these gets the current state of the Run or
// schedule instead of a stored response, and can wait for the Run or stream it.
var detectsRepeats = map[string]string{
	"POST /v1/runs":                                  "the key determines the Run's ID",
	"POST /v1/runs/{run}/follow-up":                  "the key determines the Run's ID",
	"POST /v1/schedules/{schedule}/run":              "the key determines the Run's ID",
	"POST /v1/schedules":                             "the key determines the schedule's ID",
	"POST /v1/conversations/{conversation}/messages": "the message's record has the key",
	"POST /v1/specs/{spec}/drafts":                   "it starts a Run or sends a message",
	"POST /v1/runs/{run}/retry":                      "a Run has at most one retry",
	"POST /v1/runs/{run}/approve":                    "agentrun.Service.DecideOnce",
	"POST /v1/runs/{run}/deny":                       "agentrun.Service.DecideOnce",
	"POST /v1/runs/{run}/answer":                     "agentrun.Service.DecideOnce",
	"POST /v1/runs/{run}/cancel":                     "agentrun.Service.DecideOnce",
	"POST /v1/runs/{run}/claim":                      "the claim's record has the claimant",
	"POST /v1/runs/{run}/result":                     "the result's record has the claimant",
	"POST /v1/specs/{spec}/servers/{server}/probe":   "it changes only a cache",
	"POST /v1/specs/{spec}/check":                    "it changes nothing",
	"POST /v1/tenants/{tenant}/check":                "it changes nothing",
}

// key returns the request's Idempotency-Key header together with the caller, method and path to which it applies. The
// header may be absent.
func (a *API) key(r request) idempotency.Key {
	return a.service(r).Key(r.Method+" "+r.URL.Path, r.Header.Get(keyHeader))
}

// once makes an operation idempotent. Of the requests with the same Idempotency-Key, it executes only the first, and
// returns that one's response to the others. [New] applies it to every entry of operations. It leaves GET routes and
// those in detectsRepeats unchanged. A response with more than IDs, states, times and counts is not stored, so its
// operation needs an entry in subjects.
func once(pattern string, do operation) operation {
	if strings.HasPrefix(pattern, "GET ") || detectsRepeats[pattern] != "" {
		return do
	}
	return func(a *API, r request) (result response, _ error) {
		if r.Header.Get(keyHeader) == "" {
			return do(a, r)
		}
		hash := sha256.New()
		hash.Write(stable.Format("%q %q %q\n", r.URL.Query().Encode(), r.etag(), r.Header.Get("If-None-Match")))
		r.Request = r.WithContext(r.Context())
		r.Body = io.NopCloser(io.TeeReader(r.Body, hash))
		var unread []byte // the start of a repeat's body
		var readErr error
		digest := func() []byte {
			unread, readErr = r.readRest() // an incomplete body has another digest
			return hash.Sum(nil)
		}
		// Detach the operation from the client's connection. If a disconnect interrupted it halfway, no response would
		// be stored, and the client's retry could not learn whether it had taken effect.
		detached := panics.WithLogger(accesswatch.Detach(r.Context()), a.Logger, zap.String("path", r.URL.Path))
		first, err := a.key(r).Do(detached, digest, func(ctx context.Context) (_ idempotency.Receipt, err error) {
			r := r
			r.Request = r.WithContext(ctx)
			if result, err = do(a, r); err != nil {
				return idempotency.Receipt{}, err
			}
			return result.receipt(), nil
		})
		if errors.Is(err, errcode.KeyReused) && readErr != nil {
			return response{}, bodyFailure(readErr) // the digests differ because the repeat's body did not arrive
		}
		if first == nil || err != nil {
			return result, err
		}
		if first.Outline != nil {
			err = a.restoreBody(r, subjects[pattern], first, unread)
		}
		return replayOf(first), err
	}
}

// readRest reads what is left of the body, and returns its first maxBody bytes.
func (r request) readRest() (start []byte, err error) {
	upload := r.startUpload(nil, maxBody+maxInputBody)
	defer upload.Finish()
	if start, err = upload.Fill(nil, maxBody); err != nil {
		return nil, err
	}
	_, err = io.Copy(io.Discard, upload)
	return start, err
}

func (r response) receipt() idempotency.Receipt {
	receipt := idempotency.Receipt{
		Status:   r.status,
		Location: r.location,
		ETag:     r.etag,
		Withheld: r.withheld,
	}
	if r.withheld != "" {
		return receipt
	}
	body, err := json.Marshal(r.body)
	if err != nil || r.stream != nil {
		receipt.Withheld = idempotency.NotStored
	} else {
		receipt.Body = body
	}
	return receipt
}

func replayOf(first *idempotency.Receipt) response {
	replay := response{status: first.Status, location: first.Location, etag: first.ETag, body: first.Body}
	if first.Withheld != "" {
		replay.status = http.StatusConflict
		replay.etag = ""
		replay.body = errorBody{apiError{Kind: failure.KindInvalidArguments, Code: errcode.AlreadyExecuted, Message: first.Withheld}}
	}
	return replay
}
