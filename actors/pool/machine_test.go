package pool

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func keyOf(t testing.TB, tenant, server string) messages.PoolKey {
	t.Helper()
	key, err := messages.NewPoolKey(messages.Scope{Tenant: tenant}, "https://"+server+"/", messages.TransportHTTP, "")
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func request(id string) envelope {
	return envelope{asked: supervise.Asked{Asker: "run", ID: id}, isRequest: true, target: &messages.Target{Server: "crm"}}
}

func notice() envelope {
	return envelope{asked: supervise.Asked{Asker: "run"}, target: &messages.Target{Server: "crm"}}
}

// describe writes each effect as a short string. names maps connection IDs to names, such as "a".
//
//	spawn a          The actor of connection a starts.
//	stop a           That actor stops.
//	route 1 to a     Request 1 is passed to that actor.
//	refuse 1: Busy   Request 1 is rejected with that kind of error.
//	answer 1: 2      Request 1, to disconnect, gets the response that 2 connections were closed.
func describe(effects []effect, names map[string]string) []string {
	var words []string
	for _, one := range effects {
		switch e := one.(type) {
		case spawn:
			words = append(words, "spawn "+names[e.key.Digest()])
		case stop:
			words = append(words, "stop "+names[e.id])
		case route:
			words = append(words, fmt.Sprintf("route %s to %s", e.asked.ID, names[e.id]))
		case reject:
			words = append(words, fmt.Sprintf("refuse %s: %s", e.asked.ID, failure.KindOf(e.why)))
		case respond:
			words = append(words, fmt.Sprintf("answer %s: %d", e.asked.ID, e.response.(*messages.Disconnected).GetClosed()))
		}
	}
	return words
}

// fixture is a machine whose keys have names.
type fixture struct {
	*machine
	keys  map[string]messages.PoolKey
	names map[string]string
}

func newFixture(t testing.TB, limit int, names ...string) *fixture {
	d := &fixture{newMachine(limit, limit), map[string]messages.PoolKey{}, map[string]string{}}
	for _, name := range names {
		key := keyOf(t, name[:1], "host"+name[1:])
		d.keys[name], d.names[key.Digest()] = key, name
	}
	return d
}

func (d *fixture) id(name string) string { return d.keys[name].Digest() }

func (d *fixture) route(name string, one envelope, now time.Time) []string {
	return describe(d.onRouted(d.keys[name], one, now), d.names)
}

func expect(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMachine_RoutesQueuedMessagesToReplacementInOrder(t *testing.T) {
	d := newFixture(t, 2, "a1")
	expect(t, d.route("a1", request("1"), begin), "spawn a1", "route 1 to a1")
	expect(t, describe(d.onIdle(d.id("a1"), 0, begin), d.names)) // one message is in flight
	expect(t, describe(d.onIdle(d.id("a1"), 1, begin), d.names), "stop a1")
	expect(t, describe(d.onIdle(d.id("a1"), 1, begin), d.names))
	expect(t, d.route("a1", request("2"), begin))
	expect(t, d.route("a1", notice(), begin))
	expect(t, d.route("a1", request("3"), begin))
	expect(t, describe(d.onEnded(d.id("a1"), begin), d.names), "spawn a1", "route 2 to a1", "route  to a1", "route 3 to a1")
	expect(t, describe(d.onIdle(d.id("a1"), 3, begin), d.names), "stop a1")
}

func TestMachine_LostMessageDoesNotPreventIdleClose(t *testing.T) {
	d := newFixture(t, 2, "a1")
	d.route("a1", request("1"), begin)
	expect(t, describe(d.onIdle(d.id("a1"), 0, begin.Add(lostAfter-1)), d.names))
	expect(t, describe(d.onIdle(d.id("a1"), 0, begin.Add(lostAfter)), d.names), "stop a1")
}

func TestMachine_OneWayMessageCreatesNoConnection(t *testing.T) {
	d := newFixture(t, 2, "a1")
	expect(t, d.route("a1", notice(), begin))
	d.route("a1", request("1"), begin)
	d.onIdle(d.id("a1"), 1, begin)
	d.route("a1", notice(), begin)
	expect(t, describe(d.onEnded(d.id("a1"), begin), d.names))
	expect(t, describe(d.onEnded(d.id("a1"), begin), d.names))
}

func TestMachine_LimitsQueueOfStoppingConnection(t *testing.T) {
	d := newFixture(t, 2, "a1")
	d.route("a1", request("1"), begin)
	d.onIdle(d.id("a1"), 1, begin)
	for range maxQueued {
		d.route("a1", request("x"), begin)
	}
	expect(t, d.route("a1", request("2"), begin), "refuse 2: Busy")
}

func TestMachine_EvictsSameTenantFirst(t *testing.T) {
	d := newFixture(t, 3, "b1", "a1", "a2", "a3", "c1")
	d.route("b1", request("1"), begin)
	d.route("a1", request("2"), begin.Add(time.Second))
	d.route("a2", request("3"), begin.Add(2*time.Second))
	now := begin.Add(time.Hour)
	expect(t, d.route("a3", request("4"), now), "stop a1", "spawn a3", "route 4 to a3")
	expect(t, d.route("c1", request("5"), now), "stop b1", "spawn c1", "route 5 to c1")
	// A stopping connection is neither counted nor evicted again.
	expect(t, d.route("b1", request("6"), now))
	expect(t, describe(d.onEnded(d.id("b1"), now), d.names), "stop a2", "spawn b1", "route 6 to b1")
}

func TestMachine_TenantAtQuotaEvictsOnlyItsOwnConnections(t *testing.T) {
	d := newFixture(t, 3, "b1", "a1", "a2", "a3", "b2")
	d.maxPerTenant = 2
	d.route("b1", request("1"), begin)
	now := begin.Add(time.Hour)
	d.route("a1", request("2"), now)
	now = now.Add(time.Millisecond)
	d.route("a2", request("3"), now)
	expect(t, d.route("a3", request("4"), now)) // although b's connection is unused
	expect(t, d.dispatchAt(now.Add(maxWait)), "refuse 4: Busy")
	later := now.Add(time.Minute)
	expect(t, d.route("a3", request("5"), later), "stop a1", "spawn a3", "route 5 to a3")
	// Tenant b is below its quota, and evicts its own unused connection.
	expect(t, d.route("b2", request("6"), later), "stop b1", "spawn b2", "route 6 to b2")
	d.maxPerTenant = 3
	d.route("a1", request("7"), later) // queued until the old a1 terminates
	expect(t, describe(d.onEnded(d.id("a1"), later), d.names), "stop a2", "spawn a1", "route 7 to a1")
}

func TestMachine_EvictsPrivateSessionsLast(t *testing.T) {
	d := newFixture(t, 2, "a1", "a2", "a3", "b1")
	d.route("a1", request("1"), begin)
	d.route("b1", request("2"), begin.Add(time.Second))
	d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), State: "ready", OwnSession: true})
	now := begin.Add(time.Hour)
	expect(t, d.route("a2", request("3"), now), "stop b1", "spawn a2", "route 3 to a2")
	expect(t, d.route("a3", request("4"), now), "stop a1", "spawn a3", "route 4 to a3")
}

func TestMachine_KeepsRecentlyUsedPrivateSession(t *testing.T) {
	d := newFixture(t, 1, "a1", "b1")
	d.route("a1", request("1"), begin)
	d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), State: "ready", OwnSession: true, Received: 1})
	expect(t, d.route("b1", request("2"), begin.Add(minPrivateIdle-5*time.Second)))
	expect(t, d.dispatchAt(begin.Add(minPrivateIdle-2*time.Second)))
	expect(t, d.dispatchAt(begin.Add(minPrivateIdle-time.Second)))
	expect(t, d.dispatchAt(begin.Add(minPrivateIdle)), "stop a1", "spawn b1", "route 2 to b1")
}

func TestMachine_DoesNotEvictBusyConnection(t *testing.T) {
	for name, status := range map[string]*messages.ConnectionStatus{
		"a call is in flight": {State: "ready", CallsInFlight: 1},
		"a call waits":        {State: "backing-off", CallsWaiting: 1},
		"it is connecting":    {State: "connecting"},
		"tools are listed":    {State: "ready", Listing: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFixture(t, 1, "a1", "a2")
			d.route("a1", request("1"), begin)
			expect(t, d.route("a2", request("2"), begin)) // it was used just now
			status.Id = d.id("a1")
			d.onStatus(status)
			expect(t, d.dispatchAt(begin.Add(time.Hour)), "refuse 2: Busy")
			d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), State: "ready"})
			expect(t, d.route("a2", request("4"), begin.Add(time.Hour)), "stop a1", "spawn a2", "route 4 to a2")
		})
	}
}

func TestMachine_DoesNotEvictConnectionWithOutdatedStatus(t *testing.T) {
	d := newFixture(t, 1, "a1", "a2")
	d.route("a1", request("1"), begin)
	d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), State: "ready", Received: 1})
	d.route("a1", request("2"), begin)
	afterStall := begin.Add(10 * time.Second)
	expect(t, d.route("a2", request("3"), afterStall))
	d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), State: "ready", Received: 2})
	expect(t, d.dispatchAt(afterStall), "stop a1", "spawn a2", "route 3 to a2")
}

func TestMachine_EvictsCustomConnectionThatReportsNoCount(t *testing.T) {
	d := newFixture(t, 1, "a1", "a2")
	d.route("a1", request("1"), begin)
	expect(t, d.route("a2", request("2"), begin.Add(statusLag))) // it has not reported yet
	d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), State: "ready"})
	expect(t, d.dispatchAt(begin.Add(statusLag)), "stop a1", "spawn a2", "route 2 to a2")
}

func TestDisconnect_RespondsAfterAllConnectionsTerminate(t *testing.T) {
	d := newFixture(t, 10, "a1", "a2", "b1")
	for name := range d.keys {
		d.route(name, request(name), begin)
	}
	d.onIdle(d.id("a1"), 1, begin) // one is stopping already
	asked := func(id string) supervise.Asked { return supervise.Asked{Asker: "cli", ID: id} }
	expect(t, describe(d.onDisconnect(asked("none"), &messages.Disconnect{Tenant: "z"}), d.names), "answer none: 0")
	expect(t, describe(d.onDisconnect(asked("one"), &messages.Disconnect{Tenant: "a", Url: "https://host1/"}), d.names))
	expect(t, describe(d.onDisconnect(asked("all"), &messages.Disconnect{Tenant: "a"}), d.names), "stop a2")
	expect(t, describe(d.onEnded(d.id("a1"), begin), d.names), "answer one: 1")
	expect(t, describe(d.onEnded(d.id("a2"), begin), d.names), "answer all: 2")
	if d.byID[d.id("b1")].state != stateRunning {
		t.Error("another tenant's connection was stopped")
	}
}

func TestMachine_ListsFailedConnectionUntilKeyIsReused(t *testing.T) {
	d := newFixture(t, 2, "a1")
	d.route("a1", request("1"), begin)
	d.onRestarted(d.id("a1"))
	d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), Key: d.keys["a1"].Message(), State: "ready", Server: "crm"})
	if list := d.list("a", begin); len(list) != 1 || list[0].GetRestarts() != 1 {
		t.Errorf("connections = %v", list)
	}
	d.onGaveUp(d.id("a1"), begin)
	d.onEnded(d.id("a1"), begin)
	list := d.list("a", begin)
	if len(list) != 1 || list[0].GetState() != "closed" || list[0].GetLastError() == "" || list[0].GetServer() != "crm" || list[0].GetRestarts() != 1 {
		t.Errorf("connections = %v", list)
	}
	if len(d.list("b", begin)) != 0 || len(d.list("", begin)) != 1 {
		t.Error("the list is not filtered by tenant")
	}
	d.route("a1", request("2"), begin)
	if list := d.list("a", begin); len(list) != 1 || list[0].GetState() != "idle" {
		t.Errorf("connections = %v", list)
	}
}

// After each random step, the limits hold, each key has at most one connection, and every request was routed
// or rejected once, or is queued.
func TestMachine_LimitsHoldUnderRandomEvents(t *testing.T) {
	names := []string{"a1", "a2", "b1", "b2", "c1"}
	rapid.Check(t, func(r *rapid.T) {
		d := newFixture(t, rapid.IntRange(1, 3).Draw(r, "limit"), names...)
		d.maxPerTenant = rapid.IntRange(1, d.max).Draw(r, "share")
		now, made, settled := begin, 0, map[string]int{}
		alive := map[string]bool{}
		take := func(effects []effect) {
			for _, one := range effects {
				switch e := one.(type) {
				case spawn:
					if alive[e.key.Digest()] {
						r.Fatal("a key has two connections")
					}
					alive[e.key.Digest()] = true
				case route:
					if !alive[e.id] {
						r.Fatal("a message was routed to a terminated connection")
					}
					settled[e.asked.ID]++
				case reject:
					settled[e.asked.ID]++
				}
			}
		}
		for range rapid.IntRange(1, 60).Draw(r, "steps") {
			now = now.Add(time.Duration(rapid.IntRange(0, 2000).Draw(r, "ms")) * time.Millisecond)
			name := rapid.SampledFrom(names).Draw(r, "name")
			found, known := d.byID[d.id(name)]
			switch rapid.IntRange(0, 7).Draw(r, "step") {
			case 0, 1:
				made++
				take(d.onRouted(d.keys[name], request(fmt.Sprint(made)), now))
			case 2:
				if known {
					take(d.onIdle(d.id(name), found.routed, now))
				}
			case 3:
				if known && found.state == stateStopping {
					delete(alive, found.id)
					take(d.onEnded(found.id, now))
				}
			case 6:
				take(d.onDispatchDue(now))
			case 7:
				if known {
					d.reportUnused(name)
				}
			case 4:
				d.onGaveUp(d.id(name), begin)
			case 5:
				take(d.onDisconnect(supervise.Asked{ID: "d"}, &messages.Disconnect{Tenant: name[:1]}))
			}
			running, tenants, waiting := 0, map[string]int{}, map[string]bool{}
			for _, one := range d.entries {
				if one.state == stateRunning {
					running++
					tenants[one.key.Scope().Tenant]++
				}
			}
			for _, one := range d.waiters {
				for _, h := range one.queued {
					waiting[h.asked.ID] = true
				}
			}
			if running > d.max || running != d.total || len(waiting) != d.queued.Total() || !maps.Equal(tenants, d.running) {
				r.Fatalf("%d connections run, of %d at most", running, d.max)
			}
			for tenant, has := range tenants {
				if has > d.maxPerTenant {
					r.Fatalf("%s has %d connections, of %d at most", tenant, has, d.maxPerTenant)
				}
			}
			for i := 1; i <= made; i++ {
				id := fmt.Sprint(i)
				if want := map[bool]int{true: 0, false: 1}[waiting[id]]; settled[id] != want {
					r.Fatalf("request %s was routed or rejected %d times; queued: %v", id, settled[id], waiting[id])
				}
			}
		}
	})
}
