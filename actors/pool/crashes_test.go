package pool

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

func TestMachine_ShowsACrashForAMinute(t *testing.T) {
	d := newFixture(t, 2, "a1")
	d.route("a1", request("1"), begin)
	report := func(status *messages.ConnectionStatus) {
		status.Id = d.id("a1")
		status.Key = d.keys["a1"].Message()
		d.onStatus(status)
	}
	expect := func(after time.Duration, state, lastError string) {
		t.Helper()
		got := d.list("a", begin.Add(after))[0]
		if got.GetServer() != "crm" || got.GetState() != state || got.GetLastError() != lastError || got.GetCallsInFlight() != 0 {
			t.Errorf("after %s, the status is %v", after, got)
		}
	}
	report(&messages.ConnectionStatus{State: "ready", Server: "crm", CallsInFlight: 1})
	d.onCrashed(d.id("a1"), begin)
	expect(0, "backing-off", recentCrash)
	d.onRestarted(d.id("a1"))
	report(&messages.ConnectionStatus{State: "idle"})
	expect(59*time.Second, "idle", recentCrash)
	report(&messages.ConnectionStatus{State: "idle", LastError: "HTTP 503"})
	expect(59*time.Second, "idle", recentCrash+"; its last error: HTTP 503")
	expect(time.Minute, "idle", "HTTP 503")
}

func TestMachine_ForgetsClosedConnections(t *testing.T) {
	d := newFixture(t, 3, "a1", "b1", "c1")
	disconnect := func(tenant, principal string) {
		d.onDisconnect(supervise.Asked{ID: tenant}, &messages.Disconnect{Tenant: tenant, Principal: principal})
	}
	for name := range d.keys {
		d.route(name, request(name), begin)
	}
	disconnect("c", "") // its connection crashes for the last time while it is stopping
	for name := range d.keys {
		d.onGaveUp(d.id(name), begin)
		d.onEnded(d.id(name), begin)
	}
	disconnect("a", "")
	disconnect("b", "bob")
	if list := d.list("", begin.Add(59*time.Minute)); len(list) != 1 || list[0].GetKey().GetTenant() != "b" {
		t.Errorf("after the disconnections, the list is %v", list)
	}
	if list := d.list("", begin.Add(time.Hour)); len(list) != 0 || len(d.closed) != 0 {
		t.Errorf("after an hour, the list is %v", list)
	}
}
