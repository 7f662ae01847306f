package targets

import (
	"context"
	"sync"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

// gate counts work in progress, such as open sessions, so that shutdown can wait for it before closing the stores that
// it uses. Stopping the actors is not enough, because their worker goroutines may still be running. Unlike a plain
// WaitGroup, a gate is safe to enter while another goroutine waits: it then rejects the new work.
type gate struct {
	mu     sync.Mutex
	closed bool
	active sync.WaitGroup
}

// enter registers work until leave is called. It fails once the gate is closed.
func (g *gate) enter() (leave func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil, runstore.ErrClosed
	}
	g.active.Add(1)
	return g.active.Done, nil
}

// close rejects new work and waits until the registered work has finished or ctx is done.
func (g *gate) close(ctx context.Context) error {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	ended := make(chan struct{})
	go func() {
		g.active.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
