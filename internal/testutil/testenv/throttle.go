package testenv

// GossipThrottle is the function of a goroutine that leak checks must ignore. Proto.Actor runs it for a minute per node, to
// throttle gossip logs.
const GossipThrottle = "github.com/asynkron/protoactor-go/actor.NewThrottle.func1.1"
