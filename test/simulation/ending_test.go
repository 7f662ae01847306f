package simulation

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/tokenstore"
)

// recoveryTime is the time after the last fault within which every Scope must work.
const recoveryTime = 2 * time.Minute

// checkRecovery requires that every Scope works in every process, and then that each notices a change of the tools.
func (w *world) checkRecovery() {
	callers := w.startAllCallers()
	eachCaller := func(try func(c *caller) error) {
		var all sync.WaitGroup
		for _, c := range callers {
			all.Go(func() { w.retryUntilRecovered(c.user.String()+" in "+c.process.name, func() error { return try(c) }) })
		}
		all.Wait()
	}
	listSettled := func(c *caller) error { return c.list(listing{isSettled: true}, longDeadline) }

	settled := time.After(recoveryTime)
	eachCaller(func(c *caller) error {
		if err := c.list(listing{}, longDeadline); err != nil {
			return err
		}
		_, err := c.call(toolWrite, longDeadline)
		return err
	})
	<-settled
	eachCaller(listSettled)

	time.Sleep(3 * time.Second) // so that the change does not coincide with a fetch
	w.locked(func() {
		for _, s := range w.servers {
			s.changeTools()
			s.announce(s.version)
		}
	})
	time.Sleep(time.Minute) // a stream may be waiting to reopen
	eachCaller(listSettled)
	for _, c := range callers {
		c.finish()
	}
}

// startAllCallers returns a caller for each process, user and server. It instead checks that erased users are denied.
func (w *world) startAllCallers() (callers []*caller) {
	for _, p := range w.processes {
		for _, u := range w.users {
			for _, s := range w.servers {
				c := w.newCaller(p, u, s)
				if u.isBeingErased {
					c.checkIsDenied()
					continue
				}
				callers = append(callers, c)
			}
		}
	}
	return callers
}

func (c *caller) checkIsDenied() {
	defer c.finish()
	if r, err := c.call(toolWrite, longDeadline); failure.KindOf(err) != failure.KindAccessDenied {
		c.violate(erasedTenantActive, "%s returns %v", r.id, err)
	}
}

// retryUntilRecovered calls try until it succeeds. Once the faults have stopped, that must not take longer than recoveryTime.
func (w *world) retryUntilRecovered(who string, try func() error) {
	deadline := time.Now().Add(recoveryTime)
	for {
		err := try()
		switch {
		case err == nil:
			return
		case !w.isCalm.Load():
			deadline = time.Now().Add(recoveryTime)
		case time.Now().After(deadline):
			w.violate(noRecovery, "%s: %v", who, err)
			return
		}
		time.Sleep(5 * time.Second)
	}
}

// checkLeaks requires that an unused runtime closes its connections. A conversation's session lasts for one idle time, and
// its connection for another.
func (w *world) checkLeaks() {
	time.Sleep(2*w.idleClose + 2*time.Minute)
	for _, p := range w.processes {
		held, err := bridge.Engine(p.runtime).Held(context.Background())
		held = slices.DeleteFunc(held, func(c engine.Connection) bool { return c.GetState() == "closed" })
		actors := p.connectionActors()
		if err != nil || len(held) > 0 || len(actors) > 0 {
			w.violate(connectionLeaks, "%s has the actors %q, and reports %+v, %v", p, actors, held, err)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.servers {
		if len(s.streams) > 0 {
			w.violate(streamLeaks, "%s has %d", s, len(s.streams))
		}
	}
}

// connectionActors returns the names of the process's connections and of their children.
func (p *process) connectionActors() (names []string) {
	for _, shard := range p.root.ActorSystem().ProcessRegistry.LocalPIDs.LocalPIDs {
		for _, name := range shard.Keys() {
			if strings.Contains(name, "/connection/") {
				names = append(names, name)
			}
		}
	}
	return names
}

func (w *world) checkErasedRecords() {
	for _, u := range w.users {
		if !u.isBeingErased {
			continue
		}
		keys, err := w.tokens.List(context.Background(), tokenstore.Owner{Tenant: u.Tenant})
		if err != nil || len(keys) > 0 {
			w.violate(erasedTenantStored, "%+v, %v", keys, err)
		}
	}
}

// checkClosing closes the runtimes. The bubble then fails the test if a goroutine remains.
func (w *world) checkClosing() {
	for _, p := range w.processes {
		p.close()
	}
	if open := w.network.OpenConnections(); open > 0 {
		w.violate(socketLeaks, "%d", open)
	}
}
