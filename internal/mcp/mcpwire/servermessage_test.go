package mcpwire

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestOversizedResponse_IgnoresRequestsOfTheServer(t *testing.T) {
	for _, test := range []struct{ start, end, want string }{
		{`{"id":7,"result":{"a":"x`, `x"}}`, "7"},
		{`{"result":{"a":"x`, `x"},"id":7}`, "7"},
		{`{"id":7,"result":{"a":"x`, `x","method":"GET","id":8}}`, "7"},
		{`{"id":7,"method":"ping","params":{"a":"x`, `x"}}`, ""},
		{`{"id":7,"params":{"a":"x`, `x"},"method":"ping"}`, ""},
		{`{"params":{"a":"x`, `x"},"method":"ping","id":7}`, ""},
		{`{"method":"ping","params":{"a":"x`, `x"},"id":7}`, ""},
	} {
		if got := oversizedResponse([]byte(test.start), []byte(test.end)).id; string(got) != test.want {
			t.Errorf("%s…%s has the ID %q, want %q", test.start, test.end, got, test.want)
		}
	}
}

func TestAnswer_InvalidIDsDoNotRaiseTheLimit(t *testing.T) {
	w := newWire(Options{Logger: zap.NewNop(), CourtesyTimeout: time.Hour}, nil)
	var sent atomic.Int32
	stall := func(ctx context.Context, _ []byte) *Fault {
		sent.Add(1)
		<-ctx.Done()
		return nil
	}
	for _, id := range []string{"invalid", "1"} {
		for range 2 * maxPendingResponses {
			w.respondByDefault(&inbound{id: []byte(id), method: methodPing}, stall)
		}
	}
	w.close()
	if got := sent.Load(); got != maxPendingResponses {
		t.Errorf("%d responses were in flight, want %d", got, maxPendingResponses)
	}
}
