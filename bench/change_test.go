package bench_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/messages"
)

// subscribers is a set of connections that receive their server's change notifications.
type subscribers struct {
	*fixture

	peer    peer
	all     []*messages.Target
	changes int
}

func newSubscribers(t testing.TB, n int) *subscribers {
	t.Helper()
	p := newPeer(t, kindSlow)
	a := &subscribers{fixture: newFixture(t, p), peer: p, all: tenants(t, p.origin+"/small", n)}
	a.connect(t, a.all, 64)
	p.awaitSettled(t, n)
	return a
}

// change changes the server's tools once, then calls the meanwhile function repeatedly until every connection
// has fetched the new tools. It returns the number of tools/list requests.
func (a *subscribers) change(t testing.TB, meanwhile func()) (listings int) {
	t.Helper()
	before := a.peer.received(t, "tools/list")
	a.peer.get(t, "/change")
	a.changes++
	for a.peer.received(t, "tools/list") < before+len(a.all) {
		meanwhile()
	}
	for _, to := range a.all {
		if tools := a.catalogue(t, to).GetTools(); tools[len(tools)-1].GetName() != fmt.Sprint("change_", a.changes) {
			t.Fatalf("after change %d a connection has %s", a.changes, tools)
		}
	}
	return a.peer.received(t, "tools/list") - before
}
