package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

func TestGenerate_TellsRateLimitFromExhaustedQuota(t *testing.T) {
	const (
		inFlight = `{"error":{"code":402,"message":"Too much is in flight.","metadata":{"reason":"in_flight_budget_exhausted"}}}`
		spendCap = `{"type":"error","error":{"type":"rate_limit_error","message":"No.","details":{"error_code":"enforced_spend_limit_reached"}}}`
	)
	for api := range replies {
		for _, test := range []struct {
			status           int
			retryAfter, body string
			isRateLimit      bool
			delay            time.Duration
		}{
			{402, "60", inFlight, true, time.Minute},
			{402, "0", inFlight, true, 0},
			{402, "61", inFlight, false, 0},
			{402, "soon", inFlight, false, 0},
			{402, "", inFlight, false, 0},
			{403, "5", `{"error":{"message":"No."}}`, false, 0},
			{429, "", spendCap, false, 0},
			{429, "5", spendCap, false, 0},
			{429, "5", `{"type":"error","error":{"type":"rate_limit_error","message":"No."}}`, true, 5 * time.Second},
		} {
			s := serve(t, api, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
				w.Header().Set("Retry-After", test.retryAfter)
				w.WriteHeader(test.status)
				fmt.Fprint(w, test.body)
				return true
			})
			request := conversation()
			request.Attempts = 1
			_, err := s.Generate(t.Context(), request, nil)
			outage, waits := errors.AsType[*model.Unavailable](err)
			if err == nil || provider.IsRateLimit(err) != test.isRateLimit || waits != test.isRateLimit || (waits && outage.RetryAfter != test.delay) {
				t.Errorf("%s, %+v: %v", api, test, err)
			}
		}
	}
}

func TestGenerate_KeepsReasonAtEndOfLongMessage(t *testing.T) {
	const reason = "Quota exceeded: requests per day"
	s := serve(t, chat, rejects("hello", strings.Repeat("Check your plan. ", 30)+reason))
	if _, err := s.Generate(t.Context(), conversation(), nil); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %v", err)
	}
}
