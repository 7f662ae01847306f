package testenv

import (
	"go/version"
	"runtime"
)

// GossipThrottle returns the function of a goroutine that leak checks must ignore. Proto.Actor runs it for a minute per
// node, to throttle gossip logs. It is a closure in an inlined function, which Go 1.26 names after that function's caller.
func GossipThrottle() string {
	if version.Lang(runtime.Version()) == "go1.26" {
		return "github.com/asynkron/protoactor-go/cluster.(*Gossiper).StartGossiping.NewThrottle.func3.1"
	}
	return "github.com/asynkron/protoactor-go/actor.NewThrottle.func1.1"
}
