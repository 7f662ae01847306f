package mcpwire

import (
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/eventstream"
)

// resumption tracks the position and the reconnection attempts of an interrupted response stream. Only
// revisions before 2026-07-28 can resume (2025-11-25, "Resumability and Redelivery").
type resumption struct {
	lastEventID   string
	wait          time.Duration
	hasWait       bool      // the server specified wait
	emptyAttempts int       // consecutive attempts that ended early without a new event
	opened        time.Time // when the current stream was opened
}

const (
	// maxEmptyAttempts limits how many times in a row an interrupted response stream is resumed without delivering a
	// new event.
	maxEmptyAttempts = 5
	// resumeWait is the delay before the first attempt to resume a response stream, unless the server has specified one
	// in the stream's retry field.
	resumeWait    = 500 * time.Millisecond
	maxResumeWait = 30 * time.Second
	// minHealthyStream is how long a resumed stream must stay open to count as a successful attempt, even if it
	// delivers no event; see maxEmptyAttempts. A proxy may close an idle stream again and again while a slow tool is
	// still working, and the client should keep resuming it.
	minHealthyStream = 5 * time.Second
)

// canResume reports whether a response stream that has ended before the reply can be resumed. The server must have sent
// an event ID, and no more than maxEmptyAttempts attempts in a row may have delivered nothing. canResume also records
// the stream's last event ID and retry interval in r.
func (r *resumption) canResume(stream *eventstream.Reader) bool {
	if wait, given := stream.Retry(); given {
		r.wait = wait
		r.hasWait = true
	}
	id := stream.LastEventID()
	if (id != "" && id != r.lastEventID) || time.Since(r.opened) >= minHealthyStream {
		r.emptyAttempts = 0
	} else {
		r.emptyAttempts++
	}
	if id != "" {
		r.lastEventID = id
	}
	return r.lastEventID != "" && r.emptyAttempts <= maxEmptyAttempts
}

// delay returns how long to wait before the next attempt to resume. That is the interval from the stream's retry field,
// or resumeWait, doubled for each attempt in a row that delivered no event, up to maxResumeWait.
func (r *resumption) delay() time.Duration {
	wait := resumeWait
	if r.hasWait {
		wait = r.wait
	}
	return backoff.Exponential(wait, maxResumeWait, r.emptyAttempts+1)
}

// resume requests the rest of an interrupted response stream with a GET that carries Last-Event-Id, and returns the
// response whose body continues the stream. It waits before each attempt and retries temporary failures. It returns nil
// if it does not succeed.
func (s *streamable) resume(x *httpExchange, r *resumption, agreed *negotiated, credential string) *http.Response {
	for ; r.emptyAttempts <= maxEmptyAttempts; r.emptyAttempts++ {
		if backoff.Sleep(x.ctx, r.delay()) != nil {
			return nil
		}
		x.ctx.EndAfter(s.IdleTimeout, s.idleErr)
		response, fault := x.send(http.MethodGet, s.target, agreed.streamHeader(r.lastEventID), nil, credential)
		if fault == nil && response.StatusCode == http.StatusOK &&
			mediaType(response.Header.Get(fieldContentType)) == mediaEventStream {
			return response
		}
		if fault == nil {
			fault = x.httpFault(response, 0)
		}
		s.Logger.Debug("cannot resume a response stream", zap.String("server", s.Server), zap.Error(fault))
		if !isTemporary(fault) {
			return nil
		}
	}
	return nil
}

// isTemporary reports whether a retry may succeed where a request failed with fault: the request was not sent, the
// connection broke, or the status was 429, 502, 503 or 504.
func isTemporary(fault *Fault) bool {
	switch fault.Status {
	case 0:
		return fault.Class == ClassUnsent || fault.Class == ClassBroken
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}
