package leaseholder

import (
	"time"

	"github.com/psych-systems/psych-go/cluster/membership"
)

// effect is an action that the machine asks its caller to perform.
type effect interface{ isEffect() }

type (
	// renew sends a renewal.
	renew struct {
		sent    moment
		timeout time.Duration
	}
	// extend postpones the time at which the member stops being valid.
	extend struct{ fence moment }
	// publish reports a new member list.
	publish struct{ members []membership.Member }
	// lose ends the membership, after releasing the lease if release is set.
	lose struct {
		why     error
		release bool
	}
)

func (renew) isEffect()   {}
func (extend) isEffect()  {}
func (publish) isEffect() {}
func (lose) isEffect()    {}
