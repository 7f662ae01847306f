package wakeup

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// spacing is the pause after a notification. It limits a process to 200 per second, because PostgreSQL takes one
	// lock for all notifications of a server.
	spacing       = 5 * time.Millisecond
	notifyTimeout = 10 * time.Second
	// closeTimeout is how long Close waits for the last notifications.
	closeTimeout = 2 * time.Second
	// The delay before listening again doubles from minRetryDelay to maxRetryDelay.
	minRetryDelay, maxRetryDelay = 100 * time.Millisecond, 5 * time.Second
)

// Channel is implemented by a store that can notify the other processes that use it.
type Channel interface {
	// Notify sends a payload to all listeners.
	Notify(ctx context.Context, payload string) error
	// Listen calls receive with "" once it listens, and then with each payload, until it fails or ctx is done. After
	// [errors.ErrUnsupported] or [journal.ErrClosed], it is not called again.
	Listen(ctx context.Context, receive func(payload string)) error
}

// notification is the payload of a [Channel].
type notification[H any] struct {
	// From is the sender's owner ID, if it has one.
	From  string `json:"from,omitempty"`
	Hints []H    `json:"hints"`
}

// notify sends one notification, unless there are no hints.
func notify(ctx context.Context, channel Channel, from string, hints []json.RawMessage) error {
	if len(hints) == 0 {
		return nil
	}
	payload, err := json.Marshal(notification[json.RawMessage]{from, hints})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	return channel.Notify(ctx, string(payload))
}

// Receiver has the functions that [Peers] calls. They must not block.
type Receiver struct {
	// Hints receives the hints of another process.
	Hints func([]Hint)
	// Listening is called after each connection, because earlier notifications were missed.
	Listening func()
}

// Peers exchanges hints with the other processes of a store. A nil Peers exchanges none.
type Peers struct {
	channel Channel
	owner   string
	logger  *zap.Logger
	// stop ends the workers, and abort also the notification in flight.
	stop, abort context.CancelFunc
	workers     sync.WaitGroup
	// added has an element if the backlog has grown since it was last found empty.
	added chan struct{}

	mu      sync.Mutex
	backlog backlog
}

// NewPeers returns nil if the store is not a [Channel]. owner identifies this process.
func NewPeers(store journal.Store, owner string, logger *zap.Logger) *Peers {
	channel := storeext.Find[Channel](store)
	if channel == nil {
		return nil
	}
	return &Peers{channel: channel, owner: owner, logger: logger, added: make(chan struct{}, 1)}
}

// Start sends and receives until [Peers.Close] is called.
func (p *Peers) Start(receiver Receiver) {
	if p == nil {
		return
	}
	sending, abort := context.WithCancel(context.Background())
	ctx, stop := context.WithCancel(sending)
	p.stop = stop
	p.abort = abort
	p.workers.Go(func() { p.listen(ctx, receiver) })
	p.workers.Go(func() { p.send(ctx, sending) })
}

// Announce queues a hint for the other processes. It does not block.
func (p *Peers) Announce(hint Hint) {
	if p == nil {
		return
	}
	p.mu.Lock()
	p.backlog.add(hint)
	p.mu.Unlock()
	select {
	case p.added <- struct{}{}:
	default:
	}
}

// Close sends one more notification if hints are queued, and stops listening.
func (p *Peers) Close() {
	if p == nil {
		return
	}
	defer p.abort()
	defer time.AfterFunc(closeTimeout, p.abort).Stop()
	p.stop()
	p.workers.Wait()
}

func (p *Peers) send(ctx, sending context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-p.added:
		}
		for p.sendNext(sending) && ctx.Err() == nil {
			_ = backoff.Sleep(ctx, spacing) // Close ends only the pause
		}
	}
	p.sendNext(sending)
}

// sendNext sends one notification without retrying, and reports whether any hint was queued.
func (p *Peers) sendNext(ctx context.Context) bool {
	p.mu.Lock()
	hints := p.backlog.take()
	p.mu.Unlock()
	err := panics.Do(p.logger, func() error { return notify(ctx, p.channel, p.owner, hints) })
	if err != nil {
		p.logger.Debug("cannot notify other processes; they poll instead", zap.Error(err))
	}
	return len(hints) > 0
}

func (p *Peers) listen(ctx context.Context, receiver Receiver) {
	for attempt := 1; ; attempt++ {
		receive := func(payload string) {
			var received notification[Hint]
			if payload == "" {
				attempt = 1
				receiver.Listening()
			} else if json.Unmarshal([]byte(payload), &received) == nil && received.From != p.owner {
				receiver.Hints(received.Hints)
			}
		}
		err := panics.Do(p.logger, func() error { return p.channel.Listen(ctx, receive) })
		if ctx.Err() != nil || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, journal.ErrClosed) {
			return
		}
		if attempt == 1 {
			p.logger.Info("cannot listen to other processes; polling until the connection is restored", zap.Error(err))
		}
		if backoff.Sleep(ctx, backoff.Exponential(minRetryDelay, maxRetryDelay, attempt)) != nil {
			return
		}
	}
}
