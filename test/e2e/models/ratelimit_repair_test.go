package models_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/ratelimited"
)

// rejectMaxTokens rejects a request that has max_tokens, and counts it against the provider's limit.
func rejectMaxTokens(provider *ratelimited.Provider) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := must(io.ReadAll(r.Body))
		r.Body = io.NopCloser(bytes.NewReader(body))
		if !bytes.Contains(body, []byte(`"max_tokens"`)) {
			provider.ServeHTTP(w, r)
			return
		}
		provider.Admit(len(body))
		http.Error(w, `{"error":{"message":"Unsupported parameter: 'max_tokens'. Use 'max_completion_tokens' instead."}}`, http.StatusBadRequest)
	})
}

// The invalid request uses up the limit, so the repaired one that follows it immediately is always rejected at first.
func TestRateLimit_DoesNotDiscardARepair(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		provider := perSecond(1)
		r := newLimitedRuntime(t, rejectMaxTokens(provider), psych.Options{})
		r.chat(sameTenant, "model: {model: m, max_output_tokens: 100}\n")
		if served, rejected := provider.Counts(); served != 2 || rejected != 1 {
			t.Errorf("the limit passed %d requests and rejected %d, want 2 and 1", served, rejected)
		}
	})
}

func TestRateLimit_DoesNotDiscardARepairAfterTheFallbackHasFailed(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		fallback := serveModel(t, &rejecting{status: http.StatusUnauthorized})
		provider := &ratelimited.Provider{Style: ratelimited.Seconds, PerSecond: 0.2, Burst: 1}
		r := newLimitedRuntime(t, rejectMaxTokens(provider), psych.Options{Models: map[string]psych.Model{"other": fallback}})
		r.chat(sameTenant, "model: {model: m, max_output_tokens: 100, fallback: [{endpoint: other, model: f}]}\n")
	})
}

// interrupting is a provider that responds to every nth request with 429. Otherwise it rejects an output limit of 20,000
// tokens in max_tokens, with the given reason.
func interrupting(t testing.TB, nth int64, retryAfter time.Duration, reason string) http.Handler {
	limited := &rejecting{status: http.StatusTooManyRequests, retryAfter: fmt.Sprint(retryAfter.Seconds())}
	working := perSecond(1000)
	var requests, notBefore atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if time.Now().UnixNano() < notBefore.Load() {
			t.Error("a request did not wait for Retry-After")
		}
		body := must(io.ReadAll(r.Body))
		switch {
		case requests.Add(1)%nth == 0:
			notBefore.Store(time.Now().Add(retryAfter).UnixNano())
			limited.ServeHTTP(w, r)
		case bytes.Contains(body, []byte(`"max_tokens":20000`)), reason == vagueReason && bytes.Contains(body, []byte(`:20000`)):
			http.Error(w, fmt.Sprintf(`{"error":{"message":%q}}`, reason), http.StatusBadRequest)
		default:
			working.ServeHTTP(w, r)
		}
	})
}

// The model client repairs a request after clearReason. vagueReason needs a diagnosis.
const (
	clearReason = "Unsupported parameter: 'max_tokens'. Use 'max_completion_tokens' instead."
	vagueReason = "Bad request."

	highLimit             = "model: {model: m, max_output_tokens: 20000}\n"
	highLimitWithFallback = "model: {model: m, max_output_tokens: 20000, fallback: [{endpoint: other, model: f}]}\n"
)

func TestRateLimit_InterruptedRepairFinishes(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		nth            int64
		reason, fields string
		queue          bool
	}{
		"a diagnosis":                      {4, vagueReason, highLimit, true},
		"a diagnosis, every other request": {2, vagueReason, highLimit, true},
		"a diagnosis, a broken fallback":   {4, vagueReason, highLimitWithFallback, true},
		"a diagnosis, no queue":            {4, vagueReason, highLimit, false},
		"an adjustment":                    {2, clearReason, highLimit, true},
		"an adjustment, a broken fallback": {2, clearReason, highLimitWithFallback, true},
		"an adjustment, no queue":          {2, clearReason, highLimit, false},
	} {
		t.Run(name, func(t *testing.T) {
			eachStore(t, func(t testing.TB, options psych.Options) {
				server := nettest.NewServer(t, interrupting(t, test.nth, time.Second, test.reason))
				t.Cleanup(server.Close)
				options.Model = psych.Endpoint{BaseURL: server.URL, Queue: &test.queue}.OpenAI()
				options.Models = map[string]psych.Model{"other": serveModel(t, &rejecting{status: http.StatusUnauthorized})}
				r := limitedRuntime{harness.Start(t, options), t}
				if took := r.chat(sameTenant, test.fields); took > time.Minute {
					t.Errorf("the chat took %v", took)
				}
			})
		})
	}
}

func TestRateLimit_InterruptedRepairDoesNotDelayTheFallback(t *testing.T) {
	eachStore(t, func(t testing.TB, options psych.Options) {
		options.Models = map[string]psych.Model{"other": serveModel(t, perSecond(1000))}
		r := newLimitedRuntime(t, interrupting(t, 2, 30*time.Second, clearReason), options)
		if took := r.chat(sameTenant, highLimitWithFallback); took > time.Second {
			t.Errorf("the chat took %v", took)
		}
	})
}

func TestRateLimit_RunRecordsALongWaitDuringARepair(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		r := newLimitedRuntime(t, interrupting(t, 2, 2*time.Minute, clearReason), psych.Options{Store: harness.NewStore(t)})
		run := r.start(sameTenant, highLimit, "hello")
		time.Sleep(time.Second)
		if got := r.retries(run); len(got) != 1 {
			t.Errorf("the Run has recorded the retries %+v", got)
		}
	})
}
