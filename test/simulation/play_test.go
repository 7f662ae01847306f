package simulation

import (
	"context"
	"slices"
	"sync"
	"time"
)

// play starts Runs and injects faults in turn. It then stops the faults, and checks how the runtimes recover and close.
func (w *world) play() {
	w.processes = []*process{w.startProcess()}
	if w.has[twoProcesses] {
		w.processes = append(w.processes, w.startProcess())
	}
	var work sync.WaitGroup
	for range pick(w, 10, 25, 50) {
		c := w.newCaller(w.anyProcess(), w.anyUser(), pick(w, w.servers...))
		work.Go(c.work)
		time.Sleep(w.upTo(pick(w, 20*time.Millisecond, time.Second, 3*time.Second, 10*time.Second)))
		w.disturb(&work)
		time.Sleep(w.upTo(pick(w, 20*time.Millisecond, time.Second)))
	}
	w.isCalm.Store(true)
	w.log("the faults stop")
	work.Wait()
	w.checkRecovery()
	w.checkLeaks()
	if w.has[twoProcesses] {
		w.checkIssuerOutage()
	}
	w.checkErasedRecords()
	w.checkClosing()
}

func (w *world) anyProcess() *process {
	w.mu.Lock()
	defer w.mu.Unlock()
	return pick(w, w.processes...)
}

// anyUser prefers the first user, so that their requests and faults often coincide.
func (w *world) anyUser() *user { return pick(w, w.users[0], pick(w, w.users...)) }

// events lists the faults that occur between requests. The others occur while a request or a message is handled.
var events = []fault{
	issuerDown, serverDown, storeDown, secretsDown,
	earlyExpiry, revocations, rotatedKeys, rejectedClients, cutStreams, lostSessions, oddLostSessions,
	disconnections, reconnections, restarts, erasure,
}

// disturb changes a server's tools, injects one of the case's events, or does nothing. An event that takes time joins work.
func (w *world) disturb(work *sync.WaitGroup) {
	p := w.anyProcess()
	u := w.anyUser()
	s := pick(w, w.servers...)
	possible := slices.DeleteFunc(slices.Clone(events), func(event fault) bool { return !w.has[event] })

	w.mu.Lock()
	defer w.mu.Unlock()
	const weightOfChanges = 2
	choice := w.rng.IntN(len(possible) + weightOfChanges)
	switch {
	case choice >= len(possible):
		s.changeTools()
		s.announce(s.version)
	case w.oneIn(2):
		w.inject(possible[choice], p, u, s, work)
	}
}

// inject applies an event to whichever of p, u and s it concerns. The caller holds the lock.
func (w *world) inject(event fault, p *process, u *user, s *server, work *sync.WaitGroup) {
	w.log("FAULT: %s (%s, %s, %s)", event, p, u, s)
	outageEnd := time.Now().Add(w.upTo(pick(w, 3*time.Second, 15*time.Second)))
	switch event {
	case issuerDown, storeDown, secretsDown:
		w.downUntil[event] = outageEnd
	case serverDown:
		w.downUntil[s] = outageEnd
	case earlyExpiry:
		w.issuer.expireTokens()
	case revocations:
		w.issuer.revokeGrants(u, s)
	case rotatedKeys:
		w.rotateKey(u)
	case rejectedClients:
		w.rejectClient(u, outageEnd, work)
	case cutStreams:
		for open := range s.streams {
			s.cutStream(open)
		}
	case lostSessions, oddLostSessions:
		for id := range s.sessions {
			s.endSession(id)
		}
	case disconnections:
		work.Go(func() { p.disconnect(u, s) })
	case reconnections:
		work.Go(func() { p.runtime.Reconnect(context.Background(), u.Scope, s.url) })
	case restarts:
		if !p.isClosed.Swap(true) {
			work.Go(p.restart)
		}
	case erasure:
		w.startErasure(pick(w, w.users...).Tenant, work)
	}
}

// rejectClient makes the issuer reject a user's secret, and ends the tokens that it has issued for that secret. At the given
// time, an operator either enables the client again or replaces its secret. The caller holds the lock.
func (w *world) rejectClient(u *user, repairAt time.Time, work *sync.WaitGroup) {
	key := u.key
	if key.isDisabled {
		return
	}
	key.isDisabled = true
	u.clientWasRejected = true
	for _, g := range w.issuer.grants {
		if g.key == key {
			g.endedBy = "the operator"
		}
	}
	work.Go(func() {
		time.Sleep(time.Until(repairAt))
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.oneIn(2) {
			w.log("the client of %s is enabled again", u)
			key.isDisabled = false
			return
		}
		w.log("the client of %s gets a new secret", u)
		w.rotateKey(u)
	})
}

// disconnect disconnects a user from a server. The grants that were in use before it started must not be used after it has
// returned. A login that finishes in between may or may not survive.
func (p *process) disconnect(u *user, s *server) {
	var inUse []*grant
	p.locked(func() {
		u.disconnecting[s]++
		for _, g := range p.issuer.grantsOf(u, s) {
			if !g.usedAt.IsZero() {
				inUse = append(inUse, g)
			}
		}
	})
	_, err := p.runtime.Disconnect(context.Background(), u.Scope, s.url)
	p.log("%s: Disconnect of %s returns %v", p, u, err)

	p.mu.Lock()
	defer p.mu.Unlock()
	u.disconnecting[s]--
	for _, g := range p.issuer.grantsOf(u, s) {
		g.wasDisconnected = true
	}
	if err != nil {
		return
	}
	for _, g := range inUse {
		if _, again := g.disconnectedAt[p]; !again {
			g.disconnectedAt[p] = time.Now()
		}
	}
}

// restart starts the process's successor, and then closes the process.
func (p *process) restart() {
	next := p.startProcess()
	p.locked(func() { p.processes[slices.Index(p.processes, p)] = next })
	p.close()
}

// startErasure erases a tenant, unless one has been erased before. The caller holds the lock.
func (w *world) startErasure(tenant string, work *sync.WaitGroup) {
	if slices.ContainsFunc(w.users, func(u *user) bool { return u.isBeingErased }) {
		return
	}
	w.log("the erasure of %s starts", tenant)
	members := slices.DeleteFunc(slices.Clone(w.users), func(u *user) bool { return u.Tenant != tenant })
	for _, u := range members {
		u.isBeingErased = true
	}
	work.Go(func() {
		w.retryUntilRecovered("the erasure of "+tenant, func() error {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			return w.anyProcess().runtime.Admin().EraseTenant(ctx, tenant)
		})
		w.log("the erasure of %s has finished", tenant)
		w.count("erasures")
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, u := range members {
			u.erasedAt = time.Now()
		}
	})
}
