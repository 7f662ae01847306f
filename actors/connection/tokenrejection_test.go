package connection

import (
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

func TestBreaker_IgnoresRejectedTokens(t *testing.T) {
	rejection := &messages.Failure{Kind: string(failure.KindMcpServerUnreachable), TokenRejected: true}
	if transportFailed(rejection.Err()) {
		t.Error("a server that rejects new tokens counts as down")
	}
}
