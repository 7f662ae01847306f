package membudget

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	// stallTimeout is how far a transfer may lag its minimum rate while other tenants wait. ownStallTimeout applies if only its
	// own tenant waits. It is longer, because an abort loses a call, and the waiting calls often need the same slow server.
	stallTimeout, ownStallTimeout = 3 * time.Second, 30 * time.Second
	// minRate applies to a transfer that delays any work, and minBlockingRate to one that blocks other tenants. Both are
	// in bytes per second.
	minRate, minBlockingRate = 16 << 10, 512 << 10
	// modelStallTimeout is how long a model may pause within a large response. Models have no minimum rate.
	modelStallTimeout = 10 * time.Second
	// recheckInterval is the time between the checks of a stalled transfer that delays no work yet.
	recheckInterval = 250 * time.Millisecond
)

// ErrStalled is the error of a transfer that a [Peer] has aborted.
var ErrStalled = errors.New("the transfer stalled while other work waited for its memory")

// Peer aborts a transfer that holds part of the budget, has stalled, and keeps other work waiting. All three must be
// true. For example, a server that stops in the middle of a 5 MB result loses that call after three seconds if another
// tenant waits for memory, and only at its timeout if no work waits.
//
// Call Begin and End around each read or write. Only the time between them counts against the peer.
type Peer struct {
	// Abort makes the current read or write return. It must not block, and is not called after End.
	Abort func()
	// unmeasured means that no byte counts are reported, so the transfer is aborted only if it blocks other tenants.
	unmeasured bool

	mu sync.Mutex
	// account is nil unless a transfer that holds budget is in progress, and since is the start of that.
	account *Account
	since   time.Time
	timer   *time.Timer
	// behind is how far the earlier transfers fell behind minRate, and behindBlocking the same for minBlockingRate.
	behind, behindBlocking time.Duration
	aborted                bool
}

// Begin starts a read or write on behalf of an account, which may be nil.
func (p *Peer) Begin(account *Account) {
	holds := account.holdsBudget()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !holds {
		p.behind = 0
		p.behindBlocking = 0
		return
	}
	p.account = account
	p.since = time.Now()
	if wait := max(p.timeout()-p.behindBlocking, 0); p.timer == nil {
		p.timer = time.AfterFunc(wait, p.check)
	} else {
		p.timer.Reset(wait)
	}
}

// End reports the result of the read or write. It returns err, or [ErrStalled] if an abort has caused err.
func (p *Peer) End(bytes int, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.account != nil {
		p.timer.Stop()
		if !p.account.forModel {
			took := time.Since(p.since)
			p.behind = min(fallBehind(p.behind, took, bytes, minRate), ownStallTimeout)
			p.behindBlocking = min(fallBehind(p.behindBlocking, took, bytes, minBlockingRate), stallTimeout)
		}
		p.account = nil
	}
	if p.aborted && err != nil {
		return ErrStalled
	}
	return err
}

// fallBehind returns the new lag: 16 KiB in 3 s at 16 KiB/s adds 2 s. It is never negative, so a fast start earns no credit.
func fallBehind(behind, took time.Duration, bytes int, rate time.Duration) time.Duration {
	return max(behind+took-time.Duration(bytes)*time.Second/rate, 0)
}

func (p *Peer) timeout() time.Duration {
	if p.account.forModel {
		return modelStallTimeout
	}
	return stallTimeout
}

func (p *Peer) check() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.account == nil {
		return
	}
	if !p.mustAbort() {
		p.timer.Reset(recheckInterval)
		return
	}
	p.aborted = true
	p.Abort()
}

func (p *Peer) mustAbort() bool {
	took := time.Since(p.since)
	switch delay := p.account.delay(); {
	case delay == fair.BlocksOthers:
		return p.behindBlocking+took >= p.timeout()
	case delay == fair.DelaysNone, p.unmeasured:
		return false
	case delay == fair.DelaysOwn:
		return p.behind+took >= ownStallTimeout
	default:
		return p.behind+took >= p.timeout()
	}
}

func (a *Account) holdsBudget() bool {
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.held > 0 || len(a.adopted) > 0
}

// delay reports how the account's charges, including adopted ones, affect the work that waits for memory.
func (a *Account) delay() (delay fair.Delay) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, hold := range [...]*fair.Hold{a.share, a.ofRun} {
		if hold != nil {
			delay = max(delay, hold.Delay())
		}
	}
	for _, adopted := range a.adopted {
		if adopted.account != nil {
			delay = max(delay, adopted.account.delay())
		}
	}
	return delay
}

// Reader charges [Copies] bytes to the context's account for each byte that is read from r. While it
// waits, flow control slows the sender. abort is as in [Peer].
func Reader(ctx context.Context, r io.Reader, abort func()) io.Reader {
	return newReader(ctx, r, abort, Copies)
}

// Prepaid is like [Reader], for data that is already charged.
func Prepaid(ctx context.Context, r io.Reader, abort func()) io.Reader {
	return newReader(ctx, r, abort, 0)
}

func newReader(ctx context.Context, r io.Reader, abort func(), copies int64) io.Reader {
	if a := From(ctx); a != nil {
		return &reader{
			ctx:     ctx,
			account: a,
			source:  r,
			sender:  Peer{Abort: abort},
			copies:  copies,
			before:  a.Used(),
		}
	}
	return r
}

type reader struct {
	ctx     context.Context
	account *Account
	source  io.Reader
	sender  Peer
	// copies is the number of bytes charged per byte read. before is the account's usage before the first read.
	copies, before int64
}

func (r *reader) Read(p []byte) (int, error) {
	if r.account.forModel && r.account.Used()-r.before <= freeBytes {
		r.sender.Begin(nil) // a model that is still thinking holds only its request, which a retry would hold too
	} else {
		r.sender.Begin(r.account)
	}
	if r.copies > 0 {
		p = p[:min(len(p), freeBytes/Copies)]
	}
	n, err := r.source.Read(p)
	err = r.sender.End(n, err)
	if waited := r.account.Charge(r.ctx, int64(n)*r.copies); waited != nil {
		return 0, waited
	}
	return n, err
}
