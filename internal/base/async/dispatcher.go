package async

import "github.com/asynkron/protoactor-go/actor"

// Dispatcher runs actors on a system's [Lanes]. Proto.Actor's default dispatcher starts a
// goroutine for each burst of messages, whose stack has to grow each time.
func Dispatcher(system *actor.ActorSystem) actor.Dispatcher { return dispatcher{LanesOf(system)} }

type dispatcher struct{ lanes *Lanes }

// Schedule implements [actor.Dispatcher].
func (d dispatcher) Schedule(run func()) { d.lanes.Go(run) }

// Throughput implements [actor.Dispatcher] with Proto.Actor's default.
func (dispatcher) Throughput() int { return 300 }
