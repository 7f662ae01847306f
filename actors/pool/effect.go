package pool

import (
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

// effect is an action that the machine asks the actor to perform.
type effect interface{ isEffect() }

type (
	spawn struct{ *entry }
	stop  struct{ *entry }
	// stopProcess asks a connection to stop one of its stdio processes.
	stopProcess struct {
		*entry
		spare toolcall.SpareProcess
	}
	route struct {
		*entry
		envelope
	}
	reject struct {
		asked supervise.Asked
		why   error
	}
	respond struct {
		asked    supervise.Asked
		response any
	}
	reportQueue struct {
		asked  supervise.Asked
		queued bool
	}
)

func (spawn) isEffect()       {}
func (stop) isEffect()        {}
func (stopProcess) isEffect() {}
func (route) isEffect()       {}
func (reject) isEffect()      {}
func (respond) isEffect()     {}
func (reportQueue) isEffect() {}
