package carrier

import (
	"time"

	"google.golang.org/protobuf/proto"
)

// effect is an action that the machine asks the actor to perform.
type effect interface{ isEffect() }

type (
	// reply sends a message to a router.
	reply struct {
		to      routerAddress
		message proto.Message
	}
	// sendToPool passes a message to the pool. remaining is the time until its deadline, or 0 for none.
	sendToPool struct {
		message   proto.Message
		remaining time.Duration
	}
)

func (reply) isEffect()      {}
func (sendToPool) isEffect() {}
