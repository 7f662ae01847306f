package mcpwire

import (
	"context"
	"crypto/rand"
	"net/http"
	"sync"
	"time"
)

const (
	// peerSuspectAfter is the number of consecutive failures after which an agent's endpoint may be down. The connection's
	// circuit breaker checks a server after as many.
	peerSuspectAfter = 5
	// peerSuspectFor is how long after the last of those failures the endpoint is checked. Some working agents crash on a
	// request for an unknown task, and without this limit they could never be called again.
	peerSuspectFor = 25 * time.Second
)

// peerOutage counts the consecutive failures of the requests for an agent's tasks. It is safe for concurrent use.
type peerOutage struct {
	mu       sync.Mutex
	failures int
	failedAt time.Time
}

// note records the result of a request, which is nil for a success.
func (o *peerOutage) note(fault *Fault) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case suggestsOutage(fault):
		o.failures++
		o.failedAt = time.Now()
	case fault == nil:
		o.failures = 0
	case fault.Class == ClassUnsent, fault.isAbandoned(), fault.tokenStatus != 0: // it may not have reached the agent
	default:
		o.failures = 0
	}
}

func (o *peerOutage) isSuspected() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failures >= peerSuspectAfter && time.Since(o.failedAt) < peerSuspectFor
}

// suggestsOutage reports whether fault is a broken connection or a proxy's 5xx status. A 500 comes from a running agent.
func suggestsOutage(fault *Fault) bool {
	return fault != nil && fault.hint.Interrupted && fault.Server == nil && fault.Status != http.StatusInternalServerError
}

// checkEndpoint returns a fault if the agent's endpoint has failed repeatedly and is still down.
//
// The circuit breaker lists a server's tools to find out whether it is down. An agent's tool comes from its card, which a
// proxy or a static host often keeps serving. So the listing also requests a task that does not exist. That changes
// nothing, and a running agent rejects it.
func (p *peer) checkEndpoint(ctx context.Context, credential string) *Fault {
	if !p.outage.isSuspected() {
		return nil
	}
	x := &peerExchange{peer: p, message: &Message{Credential: credential}, endpoint: *p.endpoint.Load()}
	_, fault := x.send(ctx, x.endpoint.Get(rand.Text()))
	if suggestsOutage(fault) {
		return fault
	}
	p.outage.note(fault)
	return nil
}
