package mcpwire

import (
	"io"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/messages"
)

// A reset can also come before the request is written, as during a TLS handshake.
func TestTransportFault_UnsentRequestIsInterruptedOnlyByReset(t *testing.T) {
	for cause, want := range map[error]bool{syscall.ECONNRESET: true, io.EOF: true, syscall.ECONNREFUSED: false, syscall.EHOSTUNREACH: false} {
		fault := (&Options{Server: "crm"}).transportFault(t.Context(), cause, false)
		if got := messages.FailureOf(fault).GetInterrupted(); got != want {
			t.Errorf("%v: interrupted is %v", cause, got)
		}
	}
}
