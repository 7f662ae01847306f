package pool

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

func (d *fixture) checkRetiring(now time.Time) (words []string, again bool) {
	effects, again := d.onRetireDue(now)
	return describe(effects, d.names), again
}

func (d *fixture) expectRetireCheck(t *testing.T, now time.Time, again bool, want ...string) {
	t.Helper()
	words, more := d.checkRetiring(now)
	expect(t, words, want...)
	if more != again {
		t.Errorf("again = %v", more)
	}
}

func TestRetire_WaitsUntilConnectionIsUnused(t *testing.T) {
	for name, status := range map[string]*messages.ConnectionStatus{
		"a call is in flight": {State: "ready", CallsInFlight: 1},
		"a call waits":        {State: "backing-off", CallsWaiting: 1},
		"it is connecting":    {State: "connecting"},
		"tools are listed":    {State: "ready", Listing: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFixture(t, 2, "a1", "a2")
			d.route("a1", request("1"), begin)
			d.route("a2", request("2"), begin)
			d.onRetire(d.id("a1"))
			d.expectRetireCheck(t, begin, true) // its status does not reflect the request yet
			status.Id = d.id("a1")
			d.onStatus(status)
			d.expectRetireCheck(t, begin.Add(time.Hour), true)
			d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), State: "ready"})
			d.expectRetireCheck(t, begin.Add(time.Hour), false, "stop a1")
			d.expectRetireCheck(t, begin.Add(time.Hour), false)
		})
	}
}

func TestRetire_IsCancelledByRequestButNotOneWayMessage(t *testing.T) {
	d := newFixture(t, 2, "a1")
	d.route("a1", request("1"), begin)
	d.onRetire(d.id("a1"))
	d.route("a1", request("2"), begin)
	d.expectRetireCheck(t, begin.Add(time.Hour), false)
	d.onRetire(d.id("a1"))
	d.route("a1", notice(), begin)
	d.expectRetireCheck(t, begin, true)
	d.expectRetireCheck(t, begin.Add(time.Hour), false, "stop a1")
}

func TestRetire_IgnoresUnknownAndStoppingConnections(t *testing.T) {
	d := newFixture(t, 2, "a1")
	d.onRetire("unknown")
	d.expectRetireCheck(t, begin, false)
	d.route("a1", request("1"), begin)
	d.onRetire(d.id("a1"))
	d.onIdle(d.id("a1"), 1, begin)
	d.expectRetireCheck(t, begin.Add(time.Hour), false)
	d.route("a1", request("2"), begin)
	d.onEnded(d.id("a1"), begin)
	d.expectRetireCheck(t, begin.Add(time.Hour), false) // the replacement is not retiring
}
