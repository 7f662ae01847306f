package tokenrefresh

import (
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
)

// World replaces the clock, randomness and the [Keeper] in a simulation. It runs callbacks in order, one at a
// time, and never before the method that registered them has returned.
type World interface {
	Now() time.Time
	After(wait time.Duration, then func())
	// Draw returns a random number in [0, below).
	Draw(below int64) int64
	// Restore, Renew and Obtain are asynchronous versions of the [Keeper] methods.
	Restore(finished func(Token, error))
	Renew(have uint64, finished func(Token, error))
	Obtain(finished func(Token, error))
	Used(version uint64) bool
}

// Virtual runs the state machine in a simulation, without an actor. It does not support consent.
type Virtual struct {
	world   World
	machine *machine
	// requests counts the requests, and callbacks holds those that are pending.
	requests  int
	callbacks map[supervise.Asked]func(version uint64, why error)
}

// NewVirtual returns a Virtual that starts by restoring the stored token.
func NewVirtual(world World) *Virtual {
	v := &Virtual{world: world, callbacks: map[supervise.Asked]func(uint64, error){}, machine: newMachine(rules{
		scopes:   func([]string) []string { return nil },
		used:     world.Used,
		accepted: func(uint64) bool { return true },
	})}
	v.apply(v.machine.onStart())
	return v
}

// Need requests a token to replace the one with the given version (0 for none). It calls the answer callback
// exactly once.
func (v *Virtual) Need(have uint64, answer func(version uint64, why error)) {
	v.requests++
	asked := supervise.Asked{ID: strconv.Itoa(v.requests)}
	v.callbacks[asked] = answer
	v.apply(v.machine.onNeed(asked, tokenRequest{have: have}, v.world.Now()))
}

func (v *Virtual) apply(effects []effect) {
	for _, effect := range effects {
		switch e := effect.(type) {
		case startFlight:
			v.runFlight(e.flight)
		case retryAfter:
			wait := max(backoff.Draw(e.failures, v.world.Draw), e.requested)
			v.world.After(wait, func() { v.apply(v.machine.onFlightDue(e.number)) })
		case backOff:
			wait := max(backoff.Draw(e.failures, v.world.Draw), e.requested)
			v.world.After(wait, func() { v.apply(v.machine.onBackoffEnded(e.number, v.world.Now())) })
		case refreshAt:
			v.world.After(e.wait(v.world.Now(), v.world.Draw), func() { v.apply(v.machine.onRefreshDue(e.version, v.world.Now())) })
		case respondReady:
			v.respond(e.asked, e.version, nil)
		case respondFailure:
			v.respond(e.asked, 0, e.why)
		}
	}
}

func (v *Virtual) respond(asked supervise.Asked, version uint64, why error) {
	answer := v.callbacks[asked]
	delete(v.callbacks, asked)
	answer(version, why)
}

func (v *Virtual) runFlight(f flight) {
	finished := func(token Token, err error) { v.apply(v.machine.onFlightDone(f.number, token, err, v.world.Now())) }
	switch f.kind {
	case restore:
		v.world.Restore(finished)
	case renew:
		v.world.Renew(f.have, finished)
	default:
		v.world.Obtain(finished)
	}
}
