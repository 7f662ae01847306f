package simulation

import (
	"slices"
	"sync"
	"time"
)

const (
	issuerOutageTime = 30 * time.Second
	// maxOutageRequests limits the token requests of two processes for one user during that time. They send 60 to 75 if they
	// back off, and several hundred if each takeover of the grant resets their attempts.
	maxOutageRequests = 120
)

// issuerOutage is the outage of [world.checkIssuerOutage]. The world's lock guards its count.
type issuerOutage struct {
	until         time.Time
	tokenRequests int
}

// checkIssuerOutage lets one user's tokens expire while the issuer is down, and keeps calling from every process. The
// processes take the grant over from each other, but must still back off, and must work again afterwards.
//
// The other connections must have closed, so that every token request is for this user.
func (w *world) checkIssuerOutage() {
	s := w.servers[0]
	if s.grantType == byAPIKey {
		return
	}
	u := w.users[slices.IndexFunc(w.users, func(u *user) bool { return !u.isBeingErased })]
	var callers []*caller
	for _, p := range w.processes {
		c := w.newCaller(p, u, s)
		defer c.finish()
		c.readUntilRecovered()
		callers = append(callers, c)
	}
	time.Sleep(time.Second) // so that each process knows that its token has worked

	outage := w.startIssuerOutage()
	var calling sync.WaitGroup
	for _, c := range callers {
		calling.Go(func() {
			for time.Now().Before(outage.until) {
				c.call(toolRead, longDeadline)
				time.Sleep(w.upTo(time.Second))
			}
			c.readUntilRecovered()
		})
	}
	calling.Wait()

	w.mu.Lock()
	defer w.mu.Unlock()
	w.count("final outages of the issuer")
	w.log("the issuer has got %d token requests during its outage", outage.tokenRequests)
	if outage.tokenRequests > maxOutageRequests {
		w.violate(tokenStorm, "%d token requests in %s", outage.tokenRequests, issuerOutageTime)
	}
}

func (w *world) startIssuerOutage() *issuerOutage {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log("FAULT: the issuer is down for %s, and all tokens expire", issuerOutageTime)
	w.issuer.expireTokens()
	w.issuer.finalOutage = &issuerOutage{until: time.Now().Add(issuerOutageTime)}
	return w.issuer.finalOutage
}

func (c *caller) readUntilRecovered() {
	c.retryUntilRecovered(c.user.String()+" in "+c.process.name, func() error {
		_, err := c.call(toolRead, longDeadline)
		return err
	})
}

// rejectsInFinalOutage reports whether the final outage rejects a token request that arrives now, and counts it if so.
func (i *issuer) rejectsInFinalOutage() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.finalOutage == nil || !time.Now().Before(i.finalOutage.until) {
		return false
	}
	i.finalOutage.tokenRequests++
	return true
}
