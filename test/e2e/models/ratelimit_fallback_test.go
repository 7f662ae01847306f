package models_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/ratelimited"
)

func TestRateLimit_OnlyALongWaitGoesToTheFallback(t *testing.T) {
	eachStore(t, func(t testing.TB, options psych.Options) {
		fallback := perSecond(1000)
		options.Models = map[string]psych.Model{"other": serveModel(t, fallback)}
		r := newLimitedRuntime(t, perSecond(5), options)
		runs := r.batch(6, withFallback)
		completeAll(t, runs)
		if served, _ := fallback.Counts(); served != 0 {
			t.Errorf("the fallback got %d requests that had to wait a second", served)
		}
		time.Sleep(time.Minute)
		started := time.Now()
		runs = r.batch(100, withFallback)
		time.Sleep(time.Second)
		if result := completed(t, r.start(otherTenant, withFallback, "hello")); len(result.Warnings) > 0 {
			t.Errorf("the batch moved another tenant's chat: %q", result.Warnings)
		}
		completeAll(t, runs)
		if served, _ := fallback.Counts(); served < 50 || time.Since(started) > 6*time.Second {
			t.Errorf("the fallback got %d requests, and the batch took %v", served, time.Since(started))
		}
	})
}

func TestRateLimit_RequestWaitsIfTheFallbackCannotHelp(t *testing.T) {
	eachStore(t, func(t testing.TB, options psych.Options) {
		for _, fallback := range []http.Handler{&rejecting{status: http.StatusUnauthorized}, &rejecting{status: http.StatusServiceUnavailable}, perSecond(1)} {
			options.Models = map[string]psych.Model{"other": serveModel(t, fallback)}
			r := newLimitedRuntime(t, perSecond(2), options)
			started := time.Now()
			completeAll(t, r.batch(30, withFallback))
			if took := time.Since(started); took > 45*time.Second {
				t.Errorf("the batch took %v", took)
			}
		}
	})
}

// The first model rejects every request, so its queue lets only one through every 3 seconds.
func TestRateLimit_QueuedRunUsesAFallbackThatRecovers(t *testing.T) {
	eachStore(t, func(t testing.TB, options psych.Options) {
		for _, down := range []*rejecting{{status: http.StatusServiceUnavailable, retryAfter: "2"}, {status: http.StatusTooManyRequests, retryAfter: "5"}} {
			started := time.Now()
			recovered := perSecond(1000)
			options.Models = map[string]psych.Model{"other": serveModel(t, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
				if time.Since(started) < 6*time.Second {
					down.ServeHTTP(w, request)
				} else {
					recovered.ServeHTTP(w, request)
				}
			}))}
			r := newLimitedRuntime(t, &rejecting{status: http.StatusTooManyRequests, retryAfter: "600"}, options)
			completeAll(t, r.batch(30, withFallback))
			if took := time.Since(started); options.Store != nil && took > 40*time.Second {
				t.Errorf("after status %d, the batch took %v", down.status, took)
			}
		}
	})
}

// The provider has reached its daily limit. A fallback that waited for a turn in the queue would respond after 3 s.
func TestRateLimit_ExhaustedLimitGoesToTheFallbackAtOnce(t *testing.T) {
	eachStore(t, func(t testing.TB, options psych.Options) {
		exhausted := &rejecting{status: http.StatusTooManyRequests, retryAfter: "7200"}
		recovered := perSecond(1000)
		var hasEnded atomic.Bool
		options.Models = map[string]psych.Model{"other": serveModel(t, perSecond(1000))}
		r := newLimitedRuntime(t, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			if hasEnded.Load() {
				recovered.ServeHTTP(w, request)
			} else {
				exhausted.ServeHTTP(w, request)
			}
		}), options)
		users := []psych.Scope{batchUser, otherTenant}
		for i := range 100 {
			if took := r.chat(users[i%2], withFallback); took != ratelimited.ResponseTime {
				t.Fatalf("chat %d took %v", i+1, took)
			}
		}
		if got := exhausted.requests.Load(); got > 60 {
			t.Errorf("%d of 100 requests tested the limit", got)
		}
		hasEnded.Store(true)
		time.Sleep(3 * time.Second)
		for _, user := range users {
			if result := completed(t, r.start(user, withFallback, "hello")); len(result.Warnings) > 0 {
				t.Errorf("after the limit has ended: %q", result.Warnings)
			}
		}
	})
}
