package models_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
)

// Bedrock reports its daily limit without a Retry-After. Most of these Runs reach their deadline without sending a request.
func TestRateLimit_FailedRunHasTheProvidersReasonForItsScope(t *testing.T) {
	eachStore(t, func(t testing.TB, options psych.Options) {
		r := newLimitedRuntime(t, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			input := gjson.GetBytes(must(io.ReadAll(request.Body)), "messages.0.content").Str
			http.Error(w, fmt.Sprintf(`{"message":"Too many tokens per day for %s"}`, input), http.StatusTooManyRequests)
		}), options)
		r.startQueue()
		runs := map[*psych.Run]string{}
		for range 15 {
			runs[r.start(batchUser, plain+"limits: {deadline: 8s}", "go")] = "go"
			runs[r.start(sameTenant, plain+"limits: {deadline: 8s}", "ann")] = "ann"
		}
		for run, input := range runs {
			_, err := run.Wait(t.Context())
			message := fmt.Sprint(err)
			own := strings.Count(message, "Too many tokens per day for "+input)
			if own == 0 || own != strings.Count(message, "Too many tokens") {
				t.Errorf("the Run with the input %q ended with %v", input, err)
			}
		}
	})
}
