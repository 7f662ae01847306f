package targets

import (
	"context"
	"sync"

	"github.com/psych-systems/psych-go/internal/storage/runstore"
)

// gate counts what has to end before what it needs is closed. A WaitGroup alone must not be
// entered while somebody waits for it, and whoever stops an actor does not wait for its work.
type gate struct {
	mu     sync.Mutex
	closed bool
	inside sync.WaitGroup
}

// enter counts one more, until it leaves. It fails once the gate is closed.
func (g *gate) enter() (leave func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil, runstore.ErrClosed
	}
	g.inside.Add(1)
	return g.inside.Done, nil
}

// close lets nobody in any more and waits until nobody is inside, or for ctx.
func (g *gate) close(ctx context.Context) error {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	return await(ctx, &g.inside)
}

// await waits until what is counted has ended, or for ctx.
func await(ctx context.Context, counted *sync.WaitGroup) error {
	ended := make(chan struct{})
	go func() {
		counted.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
