package accesswatch_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/tenant/accesswatch"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// stream is what one request of [streamDeltas] has observed. Its times count from the start of the test.
type stream struct {
	// lastSent is when the last successful write started, and longestWrite how long the slowest one took.
	lastSent, longestWrite time.Duration
	// ownChecks counts the checks that started during one of its writes.
	ownChecks atomic.Int64
	writing   atomic.Bool
}

// streamDeltas runs ten requests of one authority. Each writes a delta per interval for the given duration, or until a
// write fails. recheck decides about each check of a request after its admission.
func streamDeltas(t *testing.T, duration, interval time.Duration, recheck func(number int, at time.Duration) error) []stream {
	streams := make([]stream, 10)
	start := time.Now()
	authority := &accesswatch.Authority{
		Authenticate: func(r *http.Request) (access.Caller, error) {
			if !accesswatch.IsRecheck(r.Context()) {
				return ann, nil
			}
			var number int
			fmt.Sscanf(r.URL.Path, "/%d", &number)
			if streams[number].writing.Load() {
				streams[number].ownChecks.Add(1)
			}
			return ann, recheck(number, time.Since(start))
		},
		Refuse: func(_ http.ResponseWriter, _ *http.Request, err error) { t.Error(err) },
	}
	var serving sync.WaitGroup
	for number := range streams {
		s := &streams[number]
		handler := accesswatch.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := authority.Admit(r); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Duration(number) * interval / 10)
			for time.Since(start) < duration {
				began := time.Now()
				s.writing.Store(true)
				_, err := accesswatch.WriteDelta(r.Context(), w, []byte("word"))
				s.writing.Store(false)
				if err != nil {
					return
				}
				s.lastSent = began.Sub(start)
				s.longestWrite = max(s.longestWrite, time.Since(began))
				time.Sleep(interval)
			}
		}))
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprint("/", number), nil)
		serving.Go(func() { handler.ServeHTTP(httptest.NewRecorder(), request) })
	}
	serving.Wait()
	return streams
}

func TestWriteDelta_DoesNotWaitForChecksBesideOtherStreams(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var checks atomic.Int64
		streams := streamDeltas(t, 10*time.Second, 25*time.Millisecond, func(int, time.Duration) error {
			checks.Add(1)
			return nil
		})
		// A round may reach the request that started it while that is still writing.
		var own int64
		for i := range streams {
			own += streams[i].ownChecks.Load()
		}
		if own > 140 || checks.Load() > 1250 {
			t.Errorf("%d of %d checks were made during a write", own, checks.Load())
		}
	})
}

// A model with four deltas per second is too slow for a delta to reuse any check, so a round would only add to them.
func TestWriteDelta_ChecksASlowStreamOncePerDelta(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var checks atomic.Int64
		streams := streamDeltas(t, 10*time.Second, 250*time.Millisecond, func(int, time.Duration) error {
			checks.Add(1)
			return nil
		})
		const deltas, polls = 40, 10
		if limit := int64(len(streams) * (deltas + polls)); checks.Load() > limit {
			t.Errorf("%d checks, want at most %d", checks.Load(), limit)
		}
	})
}

// An authenticator that calls an identity provider gets no more requests than if each stream were alone.
func TestWriteDelta_AddsNoChecksOfASlowAuthenticator(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const duration = 900 * time.Millisecond // virtual time stops if a poll waits for the mutex of a slow check
		var mu sync.Mutex
		previous := map[int]time.Duration{}
		early := 0
		streamDeltas(t, duration, 25*time.Millisecond, func(number int, at time.Duration) error {
			mu.Lock()
			// The first checks reveal that the authenticator is slow.
			if at > 300*time.Millisecond && at-previous[number] < 100*time.Millisecond {
				early++
			}
			previous[number] = at
			mu.Unlock()
			time.Sleep(20 * time.Millisecond)
			return nil
		})
		if early > 0 {
			t.Errorf("%d checks started less than 100 ms after the request's previous one", early)
		}
	})
}

func TestWriteDelta_SendsAtMost100msAfterRevocationBesideOtherStreams(t *testing.T) {
	// Virtual time stops if a request's poll waits for the mutex of a slow check, so the streams end before their first poll.
	const duration = 700 * time.Millisecond
	for name, neighbour := range map[string]func(at time.Duration) error{
		"works":       func(time.Duration) error { return nil },
		"is slow":     func(time.Duration) error { time.Sleep(40 * time.Millisecond); return nil },
		"hangs":       func(at time.Duration) error { time.Sleep(duration - at); return nil },
		"is rejected": func(time.Duration) error { return &access.Unknown{} },
	} {
		for revokedAt := 400 * time.Millisecond; revokedAt < 550*time.Millisecond; revokedAt += 13 * time.Millisecond {
			testenv.Bubble(t, func(t *testing.T) {
				streams := streamDeltas(t, duration, 25*time.Millisecond, func(number int, at time.Duration) error {
					switch {
					case number == 0 && at > 300*time.Millisecond:
						return neighbour(at)
					case number == 1 && at >= revokedAt:
						return &access.Unknown{Why: "revoked"}
					case number == 2 && at >= revokedAt && at < duration:
						return http.ErrHandlerTimeout // a check that fails permits no delta either
					case number == 2 && at >= duration:
						return &access.Unknown{}
					}
					return nil
				})
				for _, number := range []int{1, 2} {
					if late := streams[number].lastSent - revokedAt; late >= 100*time.Millisecond || late < -25*time.Millisecond {
						t.Errorf("if a neighbour's check %s, stream %d sends its last delta %v after it has lost access", name, number, late)
					}
				}
				for number := 3; number < len(streams); number++ {
					if s := &streams[number]; s.lastSent < duration-25*time.Millisecond || s.longestWrite > 0 {
						t.Errorf("if a neighbour's check %s, stream %d ends at %v, and waits %v", name, number, s.lastSent, s.longestWrite)
					}
				}
			})
		}
	}
}
