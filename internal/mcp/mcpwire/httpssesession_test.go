package mcpwire_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// A server may forget a session but leave its stream open. The session is then lost, once pending calls have
// their replies.
func TestSSE_UnknownSessionIsLost(t *testing.T) {
	p := newSSEPeer(t)
	var forgotten atomic.Bool
	p.post = func(w http.ResponseWriter, _ string) bool {
		if forgotten.Load() {
			w.WriteHeader(http.StatusNotFound)
		}
		return forgotten.Load()
	}
	asked := make(chan string, 1)
	p.on["slow"] = func(id string) string { asked <- id; return "" }
	s := connectSSE(t, p)
	slow := make(chan error, 1)
	go func() { _, err := call(t.Context(), s, "slow"); slow <- err }()
	id := <-asked
	forgotten.Store(true)
	if _, err := call(t.Context(), s, "echo"); err == nil || s.Lost().Err() != nil {
		t.Errorf("a call got %v beside another; the session is lost: %v", err, s.Lost().Err())
	}
	p.result(id, okResult)
	if err := <-slow; err != nil {
		t.Errorf("the pending call got %v", err)
	}
	if _, err := call(t.Context(), s, "echo"); err == nil {
		t.Error("a call succeeded in a forgotten session")
	}
	select {
	case <-s.Lost().Done():
	case <-time.After(testenv.HangTimeout):
		t.Error("Lost is not done")
	}
}
