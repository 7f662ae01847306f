package processlimit

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/messages"
)

// node is a Limiter whose tenants all have the same limit.
type node struct {
	*Limiter
	t     *testing.T
	limit int
}

// newRun returns the request of a new Run, which has count private servers.
func (n node) newRun(tenant string, count int) Request {
	time.Sleep(time.Millisecond) // so that Runs are ordered by their start
	request := Request{Tenant: tenant, RunID: rand.Text(), Started: time.Now(), IsNew: true, RetryWithin: time.Minute}
	for i := range count {
		alias := fmt.Sprint("s", i)
		key, err := messages.NewPoolKey(messages.Scope{Tenant: tenant}, "stdio:"+alias, messages.TransportStdio, "")
		testfail.On(n.t, err)
		request.Servers = append(request.Servers, Server{Alias: alias, Key: key, Session: request.RunID})
	}
	return request
}

// book books a Run's slots, and checks whether it gets them.
func (n node) book(request Request, want bool) *Booking {
	n.t.Helper()
	booking := n.Book(request, n.limit)
	if granted := len(booking.Errors) == 0; granted != want {
		n.t.Fatalf("granted = %t, want %t: %v", granted, want, booking.Errors)
	}
	return &booking
}

func (n node) take(server Server) (*Permit, error) {
	return n.Take(server.Key, server.Session, "", n.limit)
}

// fill starts up to count processes without a booking, and checks how many fit.
func (n node) fill(tenant string, count, want int) (permits []*Permit) {
	n.t.Helper()
	for _, server := range n.newRun(tenant, count).Servers {
		if permit, err := n.take(server); err == nil {
			permits = append(permits, permit)
		}
	}
	if len(permits) != want {
		n.t.Fatalf("%s got %d slots, want %d", tenant, len(permits), want)
	}
	return permits
}

func TestTake_SharesNodeBetweenTenants(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		large := node{New(32), t, 100}
		large.fill("noisy", 100, 29)
		large.fill("quiet", 2, 2)

		small := node{New(4), t, 100}
		permits := small.fill("noisy", 100, 4)
		small.fill("quiet", 1, 0)
		permits[0].Exited()
		small.fill("noisy", 100, 0)
		small.fill("quiet", 1, 1)
		small.fill("gone", 1, 0)
		permits[1].Exited()
		time.Sleep(2 * claimTimeout)
		small.fill("noisy", 100, 1)

		node{New(0), t, 1000}.fill("large", 1000, 1000)
	})
}

func TestBook_KeepsSlotWhileProcessRestarts(t *testing.T) {
	n := node{New(1), t, 1}
	run := n.newRun("acme", 1)
	booking := n.book(run, true)
	first, err := n.take(run.Servers[0])
	testfail.On(t, err)
	first.Stopping()
	if _, err := n.take(run.Servers[0]); err == nil {
		t.Fatal("a second process exceeds the node's limit")
	}
	first.Exited()
	n.fill("acme", 1, 0)
	second, err := n.take(run.Servers[0])
	testfail.On(t, err)
	second.Exited()
	booking.Release()
	n.fill("acme", 1, 1)
}

func TestBook_ReservesSlotsForStarvedRun(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		for _, n := range []node{{New(100), t, 2}, {New(2), t, 100}} {
			working := n.book(n.newRun("acme", 1), true)
			older := n.newRun("acme", 1)
			large := n.newRun("acme", 2)
			n.book(large, false)
			younger := n.newRun("acme", 1)
			n.book(younger, true).Close(true)

			time.Sleep(reserveAfter)
			n.book(younger, false)
			n.fill("acme", 1, 0)
			n.book(older, true).Close(true)
			child := n.newRun("acme", 1)
			child.IsChild = true
			n.book(child, true).Close(true)

			// Another large Run gets its slots, so small ones get a chance again.
			working.Close(true)
			n.book(n.newRun("acme", 2), true).Close(true)
			n.book(younger, true).Close(true)

			// The large Run never retries, as if it had been cancelled.
			time.Sleep(reserveAfter)
			n.book(younger, false)
			time.Sleep(large.RetryWithin)
			n.book(younger, true).Close(true)
			if len(n.slots)+len(n.waiters)+n.held.Total() != 0 {
				t.Errorf("slots or waiters are left: %+v", n.Limiter)
			}
		}
	})
}

func TestBook_BacklogDoesNotKeepOutSmallerTenant(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		n := node{New(5), t, 100}
		first := n.book(n.newRun("noisy", 2), true)
		n.book(n.newRun("noisy", 2), true)
		backlog := n.newRun("noisy", 2)
		n.book(backlog, false)
		time.Sleep(reserveAfter)
		n.book(n.newRun("quiet", 1), true).Close(true)

		quiet := n.newRun("quiet", 2)
		n.book(quiet, false)
		first.Close(true)
		n.book(backlog, false)
		n.book(quiet, true)
	})
}

func TestBook_CountsWhatCanEverFit(t *testing.T) {
	n := node{New(9), t, 100}
	err := n.book(n.newRun("acme", 9), false).Errors["s0"]
	if !strings.Contains(err.Error(), "serve.processes is 9, of which one tenant gets 8") {
		t.Errorf("the error is %v", err)
	}

	n.limit = 1
	aliases := n.newRun("acme", 2)
	aliases.Servers[1].Key = aliases.Servers[0].Key
	n.book(aliases, true).Close(true)

	optional := n.newRun("acme", 2)
	optional.Servers[0].Optional = true
	optional.Servers[1].Optional = true
	_, err = n.take(optional.Servers[1])
	testfail.On(t, err)
	if errs := n.Book(optional, n.limit).Errors; errs["s0"] == nil || errs["s1"] != nil {
		t.Errorf("with a private process for the second optional server, the errors are %v", errs)
	}
}
