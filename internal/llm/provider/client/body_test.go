package client

import (
	"io"
	"runtime"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestBody_IsSentWithoutAllocatingABuffer(t *testing.T) {
	testenv.Bulky(t) // the race detector makes the pool of io.Discard drop its buffers
	const requests = 1000
	b := body{text: []byte(`{"messages":[]}`), splices: []splice{{at: 13, data: []byte(`"hello"`), verbatim: true}}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range requests {
		// net/http makes these two copies.
		reader := io.NopCloser(b.open())
		sent, _ := io.Copy(io.Discard, io.LimitReader(reader, b.length()))
		excess, _ := io.Copy(io.Discard, reader)
		if sent != b.length() || excess != 0 {
			t.Fatalf("sent %d bytes and %d more, want %d and 0", sent, excess, b.length())
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / requests; each > 8<<10 {
		t.Errorf("each request allocates %d bytes", each)
	}
}
