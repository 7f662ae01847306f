package router

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// effect is an action that the machine asks the actor to perform.
type effect interface{ isEffect() }

type (
	// locate looks up a connection's owner after a delay.
	locate struct {
		digest, tenant string
		after          time.Duration
	}
	forward struct{ asked supervise.Asked }
	// notify sends a one-way message to the local pool on a caller's behalf.
	notify struct{ notice }
	// sendMessage sends a small message to a peer's carrier.
	sendMessage struct {
		to      Peer
		message proto.Message
	}
	// reached calls Deps.Reached.
	reached struct {
		id string
		ok bool
	}
	respond struct {
		asked    supervise.Asked
		response proto.Message
	}
	reject struct {
		asked supervise.Asked
		why   error
	}
	// sendRequest sends a request to a peer's carrier, in chunks if necessary.
	sendRequest struct {
		to    Peer
		carry *messages.Carry
	}
)

func (locate) isEffect()      {}
func (forward) isEffect()     {}
func (notify) isEffect()      {}
func (sendMessage) isEffect() {}
func (reached) isEffect()     {}
func (respond) isEffect()     {}
func (reject) isEffect()      {}
func (sendRequest) isEffect() {}
