package psych_test

import (
	"context"
	"errors"
	"testing"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
)

// The desk is the actor of Example_protoActor.
func TestDesk_RepliesToEachTicketWithoutBlocking(t *testing.T) {
	t.Parallel()
	held := make(chan struct{})
	release := make(chan struct{})
	echo := scripted.Func(func(request model.Request, _ int) (scripted.Turn, error) {
		text := request.Messages[len(request.Messages)-1].Text
		if text == "slow" {
			close(held)
			<-release
		}
		return scripted.Turn{Text: text}, nil
	})
	runtime, err := psych.New(psych.Options{Model: psych.UseModel(echo)})
	testfail.On(t, err)
	defer runtime.Close(context.Background())
	defer close(release)
	agent, err := psych.ParseSpec("support.yaml", []byte("{name: support, model: any}"))
	testfail.On(t, err)

	system := actor.NewActorSystem()
	defer system.Shutdown()
	crashOnText := func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(c actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if text, ok := envelope.Message.(string); ok {
				panic(text)
			}
			next(c, envelope)
		}
	}
	newDesk := func() actor.Actor { return &desk{runtime: runtime, agent: agent} }
	pid := system.Root.Spawn(actor.PropsFromProducer(newDesk, actor.WithReceiverMiddleware(crashOnText)))
	defer system.Root.Stop(pid)
	send := func(tenant, text string) *actor.Future {
		return system.Root.RequestFuture(pid, ticket{scope: psych.Scope{Tenant: tenant}, text: text}, testenv.HangTimeout)
	}
	await := func(future *actor.Future) resolution {
		reply, err := future.Result()
		testfail.On(t, err)
		return reply.(resolution)
	}

	slow := send("acme", "slow")
	<-held
	if got := await(send("globex", "quick")); got.err != nil || got.result.Text != "quick" {
		t.Errorf("while another Run is in progress, the reply is %+v", got)
	}
	if got := await(send("", "no tenant")); got.err == nil {
		t.Errorf("the reply to an invalid ticket is %+v", got)
	}
	system.Root.Send(pid, "crash")
	if got := await(slow); !errors.Is(got.err, context.Canceled) {
		t.Errorf("after a restart, the reply is %+v", got)
	}
}
