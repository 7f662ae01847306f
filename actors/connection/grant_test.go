package connection

import (
	"errors"
	"testing"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// A request for a token may find its actor stopped. A Run retries after that, as if the request had been in the mailbox.
func TestRequestToken_StoppedActorIsTemporary(t *testing.T) {
	system := supervise.NewSystem(zap.NewNop())
	defer supervise.Shutdown(system)
	tokens := &authorizer{root: system.Root, self: system.NewLocalPID("stopped")}
	err := tokens.requestToken(t.Context(), &messages.NeedToken{})
	if failure.KindOf(err) != failure.KindMcpServerUnreachable || !errors.Is(err, messages.ErrOwnFault) {
		t.Errorf("got %v of kind %s", err, failure.KindOf(err))
	}
}
