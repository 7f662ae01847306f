package catalog

import (
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// World replaces the clock, randomness and the [Source] in a simulation. It runs callbacks in order, one at a
// time, and never before the method that registered them has returned.
type World interface {
	Now() time.Time
	After(wait time.Duration, then func())
	// Draw returns a random number in [0, below).
	Draw(below int64) int64
	// ListTools and Watch are asynchronous versions of the [Source] methods.
	ListTools(previousEtag string, listed func(*messages.Listing, error))
	Watch(opened func())
	// Spread returns the maximum random delay of a background fetch, like [Deps.Spread].
	Spread() time.Duration
}

// Virtual runs a catalog's state machine in a simulation, without an actor.
type Virtual struct {
	world   World
	machine *machine
	// requests counts the requests, and callbacks holds those that are pending.
	requests  int
	callbacks map[supervise.Asked]func(*messages.Snapshot, error)
	// due numbers the scheduled fetches. Only the latest one runs.
	due int
}

// NewVirtual returns a catalog without a session. ttl applies if the server specifies none.
func NewVirtual(world World, ttl time.Duration) *Virtual {
	return &Virtual{
		world:     world,
		machine:   newMachine(ttl, &versionCounter{}),
		callbacks: map[supervise.Asked]func(*messages.Snapshot, error){},
	}
}

// Ask requests the tool list, and calls answer exactly once.
func (v *Virtual) Ask(answer func(*messages.Snapshot, error)) {
	v.requests++
	asked := supervise.Asked{ID: strconv.Itoa(v.requests)}
	v.callbacks[asked] = answer
	v.apply(v.machine.onRequest(asked, false, v.world.Now()))
}

// SessionOpened switches to a new session. Each session needs a higher epoch.
func (v *Virtual) SessionOpened(epoch uint64) {
	v.apply(v.machine.onSessionOpened(epoch, v.world.Now()))
}

// Changed handles a list_changed notification from the server.
func (v *Virtual) Changed() { v.apply(v.machine.onChanged(v.world.Now())) }

func (v *Virtual) apply(effects []effect) {
	for _, effect := range effects {
		switch e := effect.(type) {
		case respondSnapshot:
			v.respond(e.asked, e.snapshot, nil)
		case respondFailure:
			v.respond(e.asked, nil, e.why)
		case fetch:
			v.world.ListTools(e.etag, func(listing *messages.Listing, err error) {
				snapshot := &messages.Snapshot{Etag: listing.GetEtag()}
				v.apply(v.machine.onFetched(e.number, snapshot, ttlOf(listing), err, v.world.Now()))
			})
		case fetchAfter:
			v.due++
			due := v.due
			v.world.After(e.wait+time.Duration(v.world.Draw(int64(v.world.Spread())+1)), func() {
				if due == v.due {
					v.apply(v.machine.onDue(v.world.Now()))
				}
			})
		case sweepAfter:
			v.world.After(e.delay(v.world.Draw), func() { v.apply(v.machine.onSweep(e.number, v.world.Now())) })
		case openWatch:
			v.world.Watch(func() { v.apply(v.machine.onWatchOpened(e.epoch, v.world.Now())) })
		}
	}
}

func (v *Virtual) respond(asked supervise.Asked, snapshot *messages.Snapshot, why error) {
	answer := v.callbacks[asked]
	delete(v.callbacks, asked)
	answer(snapshot, why)
}
