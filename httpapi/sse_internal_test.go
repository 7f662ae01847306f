package httpapi

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// deadlineRecorder counts how often the write deadline is moved, and requires each write to have its whole timeout.
type deadlineRecorder struct {
	*httptest.ResponseRecorder

	t        *testing.T
	deadline time.Time
	moves    int
}

func (r *deadlineRecorder) SetWriteDeadline(deadline time.Time) error {
	r.deadline = deadline
	r.moves++
	return nil
}

func (r *deadlineRecorder) Write(p []byte) (int, error) {
	if left := time.Until(r.deadline); left < streamWriteTimeout || left > streamWriteTimeout*11/10 {
		r.t.Errorf("a write has %v", left)
	}
	return r.ResponseRecorder.Write(p)
}

func TestServeSSE_MovesTheWriteDeadlineRarely(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder(), t: t}
		a := &API{streaming: t.Context()}
		a.serveSSE(t.Context(), w, func(_ context.Context, stream *sseWriter) {
			for range 400 {
				stream.writer(true).Write([]byte("data: word\n\n"))
				time.Sleep(25 * time.Millisecond)
			}
		})
		if w.moves != 4 {
			t.Errorf("ten seconds of deltas moved the deadline %d times, want 4", w.moves)
		}
	})
}

func TestServeSSE_SendsHeartbeatsUntilItReturns(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder(), t: t}
		a := &API{streaming: t.Context()}
		a.serveSSE(t.Context(), w, func(context.Context, *sseWriter) { time.Sleep(3*heartbeat + time.Second) })
		time.Sleep(time.Hour)
		if got, want := w.Body.String(), strings.Repeat(": here\n\n", 4); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
