package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/httpapi"
)

func TestA2A_StreamLimitStartsNoRun(t *testing.T) {
	httpapi.SetMaxStreams(t, 0)
	s := newFixture(t)
	message := object{"messageId": "1", "role": "ROLE_USER", "parts": []object{{"text": "hi"}}}
	for _, method := range []string{"SendMessage", "SendStreamingMessage"} {
		got := s.do("ann", "POST", "/a2a/support", object{"jsonrpc": "2.0", "id": 1, "method": method, "params": object{"message": message}})
		if got.status != http.StatusTooManyRequests || got.Get("error.code").Int() != -32000 || got.header.Get("Retry-After") != "1" {
			t.Errorf("%s: got %d %s", method, got.status, got.Raw)
		}
	}
	if runs := s.do("ann", "GET", "/v1/runs", nil).Get("runs.#").Int(); runs != 0 {
		t.Errorf("started %d Runs", runs)
	}
}
