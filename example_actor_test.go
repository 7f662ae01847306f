package psych_test

import (
	"context"
	"fmt"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/model/scripted"
)

// ticket asks a desk to start a Run. The desk replies with a resolution.
type ticket struct {
	scope psych.Scope
	text  string
}

type resolution struct {
	requester *actor.PID
	result    psych.Result
	err       error
}

// desk is an actor in your own system.
type desk struct {
	runtime *psych.Runtime
	agent   psych.Version
	// lifetime ends the goroutines of this instance when it stops or restarts. Their Runs continue.
	lifetime context.Context
	stop     context.CancelFunc
}

func (d *desk) Receive(c actor.Context) {
	switch message := c.Message().(type) {
	case *actor.Started:
		d.lifetime, d.stop = context.WithCancel(context.Background())
	case *actor.Stopping, *actor.Restarting:
		d.stop()
	case ticket:
		// Admit and Wait block, so a goroutine calls them. It must not use c, which is valid only during Receive.
		go d.resolve(d.lifetime, c.ActorSystem().Root, c.Self(), c.Sender(), message)
	case resolution:
		// The result arrives like any other message, so the actor can update its state here.
		c.Send(message.requester, message)
	}
}

func (d *desk) resolve(ctx context.Context, root *actor.RootContext, self, requester *actor.PID, t ticket) {
	user := d.runtime.As(t.scope)
	var result psych.Result
	id, err := user.Admit(ctx, d.agent, t.text)
	if err == nil {
		result, err = user.Wait(ctx, id)
	}
	root.Send(self, resolution{requester: requester, result: result, err: err})
}

// An actor of your own Proto.Actor system starts a Run, and gets its result as a message. The runtime has a separate
// actor system, so neither system supervises or addresses the other's actors.
func Example_protoActor() {
	runtime := orPanic(psych.New(psych.Options{Model: psych.UseModel(scripted.New(scripted.Turn{Text: "It has shipped."}))}))
	defer func() { _ = runtime.Close(context.Background()) }()
	agent := orPanic(psych.ParseSpec("support.yaml", []byte("{name: support, model: any}")))

	system := actor.NewActorSystem()
	defer system.Shutdown()
	pid := system.Root.Spawn(actor.PropsFromProducer(func() actor.Actor { return &desk{runtime: runtime, agent: agent} }))
	defer func() { _ = system.Root.StopFuture(pid).Wait() }()

	request := ticket{scope: psych.Scope{Tenant: "acme", Principal: "ann"}, text: "Where is order 7?"}
	reply := orPanic(system.Root.RequestFuture(pid, request, time.Minute).Result()).(resolution)
	fmt.Println(reply.result.Text, reply.err)
	// Output: It has shipped. <nil>
}
