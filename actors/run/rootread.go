package run

import (
	"context"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/runs/runjournal"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

// maxRootReadAge is how old a read of the root's messages may be when the append beside it ends.
const maxRootReadAge = 100 * time.Millisecond

// readRoot updates what a Run knows of its root's messages. It does nothing if known is nil. It reads the store, so it
// must be called on a worker goroutine.
func readRoot(ctx context.Context, store *runjournal.Journal, known *runstore.RootMessages) (read rootRead) {
	if known == nil {
		return read
	}
	read.messages = *known
	read.err = store.Retry(ctx, func(ctx context.Context) (err error) {
		read.messages, err = read.messages.Update(ctx, store.Shared())
		return err
	})
	return read
}

// readRootBeside runs an append and [readRoot] concurrently, so that a sub-agent's write waits for no further round trip. If the
// append takes much longer than the read, a message may have arrived in between, so it reads again.
func readRootBeside(ctx context.Context, store *runjournal.Journal, known *runstore.RootMessages, write func() error) (read rootRead, _ error) {
	if known == nil {
		return read, write()
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first rootRead
	var readAt time.Time
	reading.Go(func() {
		first = readRoot(ctx, store, known)
		readAt = time.Now()
	})
	if err := write(); err != nil {
		return read, err
	}
	reading.Wait()
	if time.Since(readAt) > maxRootReadAge {
		return readRoot(ctx, store, &first.messages), nil
	}
	return first, nil
}
