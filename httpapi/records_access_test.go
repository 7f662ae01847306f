package httpapi_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// countingAdmins counts authentications, and makes each caller an administrator of its tenant.
type countingAdmins struct{ calls atomic.Int64 }

func (c *countingAdmins) Authenticate(ctx context.Context, token string) (access.Caller, error) {
	c.calls.Add(1)
	caller, err := callers.Authenticate(ctx, token)
	caller.Roles = []access.Role{access.Admin}
	return caller, err
}

func TestStoredRecords_ShareAnAccessCheck(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		var tokens countingAdmins
		s := newFixture(t, func(o *httpapi.Options) { o.Access = &tokens })
		id := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "find", "wait": true}).Get("run_id").Str
		time.Sleep(time.Millisecond) // a stream batches only the records that are older than itself
		for _, test := range []struct {
			path, accept string
			// want counts the admission and the writes.
			want int64
		}{
			{"/v1/runs/" + id + "/records", "application/json", 2},
			{"/v1/tenants/acme/export", "application/x-ndjson", 2},
			{"/v1/runs/" + id + "/records", "text/event-stream", 3},
			{"/v1/runs/" + id + "/events", "text/event-stream", 4}, // the text ends a batch
		} {
			before := tokens.calls.Load()
			response := s.send("GET", test.path, "", "Accept", test.accept)
			body, err := io.ReadAll(response.Body)
			if err != nil || response.StatusCode != http.StatusOK || !strings.Contains(string(body), "run_finished") {
				t.Fatalf("%s: %s %s, %v", test.path, response.Status, body, err)
			}
			if checks := tokens.calls.Load() - before; checks > test.want {
				t.Errorf("%s as %s took %d checks, want at most %d", test.path, test.accept, checks, test.want)
			}
		}
	})
}
