package connection

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// A request for a token may find its actor stopped. A Run retries after that, as if the request had been in the mailbox.
func TestRequestToken_StoppedActorIsTemporary(t *testing.T) {
	system := supervision.NewSystem(zap.NewNop())
	defer supervision.Shutdown(system)
	tokens := &authorizer{root: system.Root, self: system.NewLocalPID("stopped")}
	err := tokens.requestToken(t.Context(), &messages.NeedToken{})
	if failure.KindOf(err) != failure.KindMcpServerUnreachable || !errors.Is(err, messages.ErrOwnFault) {
		t.Errorf("got %v of kind %s", err, failure.KindOf(err))
	}
}

// refusedWith is the error of a request that needs a token. Its value is the HTTP status, or 0 if nothing was sent.
type refusedWith int

func (refusedWith) Error() string { return "refused" }

func (r refusedWith) Refusal() (have uint64, status int, challenge []string, refused bool) {
	return 1, int(r), nil, true
}

func TestAuthorized_SaysWhetherTheOperationHasHadA401(t *testing.T) {
	system := supervision.NewSystem(zap.NewNop())
	defer supervision.Shutdown(system)
	var got []bool
	self := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		if request, ok := ctx.Message().(*messages.NeedToken); ok {
			got = append(got, request.GetFirstRejection())
			ctx.Respond(&messages.TokenReady{RequestId: request.GetRequestId()})
		}
	}))
	results := []error{refusedWith(0), refusedWith(401), refusedWith(403), refusedWith(401), nil}
	tokens := &authorizer{root: system.Root, self: self, granted: true}
	_, err := authorized(t.Context(), tokens, operation{}, 0, func(context.Context) (any, error) { return nil, results[len(got)] })
	if want := []bool{true, true, false, false}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}
