package async

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/extensions"
)

// Lanes is a pool of worker goroutines that runs an actor system's actors and their jobs. Reusing a worker
// reuses its grown stack: a new goroutine has 2 KiB, an HTTP request needs five times that, and regrowing
// stacks took a sixth of a tool call's CPU time. An idle worker exits within 200 ms.
type Lanes struct {
	// finishing counts the workers that are about to become idle, and handoff passes them their next job; see
	// [Lanes.finish].
	finishing atomic.Int64
	handoff   chan func()

	mu sync.Mutex
	// free holds the job channel of each idle worker, longest idle first.
	free []chan func()
	// minIdle is the lowest number of idle workers since the last reap.
	minIdle int
	// reapTimer schedules the next reap, or is nil.
	reapTimer *time.Timer
	// closed makes workers exit instead of becoming idle.
	closed bool
}

// reapInterval is how often idle workers are stopped.
const reapInterval = 100 * time.Millisecond

// NewLanes returns an empty pool.
func NewLanes() *Lanes { return &Lanes{handoff: make(chan func(), 64)} }

var extension = extensions.NextExtensionID()

// ExtensionID implements [extensions.Extension].
func (*Lanes) ExtensionID() extensions.ExtensionID { return extension }

// LanesOf returns a system's pool, or nil if it has none. A nil pool starts a goroutine for each job.
func LanesOf(system *actor.ActorSystem) *Lanes {
	lanes, _ := system.Extensions.Get(extension).(*Lanes)
	return lanes
}

// Go runs work on a goroutine.
func (l *Lanes) Go(work func()) {
	if l == nil {
		go work()
		return
	}
	if l.claimFinishing() {
		l.handoff <- work // the claimed worker is about to receive
		return
	}
	l.mu.Lock()
	if last := len(l.free) - 1; last >= 0 {
		worker := l.free[last]
		l.free = l.free[:last]
		l.minIdle = min(l.minIdle, last)
		l.mu.Unlock()
		worker <- work
		return
	}
	l.mu.Unlock()
	go l.run(work)
}

// finish calls send, which delivers a job's result. The receiving actor, or any other work scheduled at that
// moment, then runs on this goroutine, which saves waking another.
func (l *Lanes) finish(send func()) {
	if l == nil {
		send()
		return
	}
	l.finishing.Add(1)
	send()
	if !l.claimFinishing() {
		(<-l.handoff)()
	}
}

// claimFinishing claims a worker that is about to become idle, and reports whether there was one.
func (l *Lanes) claimFinishing() bool {
	for {
		count := l.finishing.Load()
		if count == 0 {
			return false
		}
		if l.finishing.CompareAndSwap(count, count-1) {
			return true
		}
	}
}

func (l *Lanes) run(work func()) {
	next := make(chan func(), 1)
	for work != nil {
		work()
		if !l.park(next) {
			return
		}
		work = <-next
	}
}

// park registers a worker as idle. It returns false if the worker must exit instead.
func (l *Lanes) park(worker chan func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.free = append(l.free, worker)
	if l.reapTimer == nil {
		l.minIdle = 0
		l.reapTimer = time.AfterFunc(reapInterval, l.reap)
	}
	return true
}

// reap stops the workers that have been idle since the last reap.
func (l *Lanes) reap() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopIdle(l.minIdle)
	l.minIdle = len(l.free)
	l.reapTimer = nil
	if len(l.free) > 0 {
		l.reapTimer = time.AfterFunc(reapInterval, l.reap)
	}
}

// stopIdle stops count idle workers, starting with the one that has been idle longest. l.mu must be held.
func (l *Lanes) stopIdle(count int) {
	for _, worker := range l.free[:count] {
		worker <- nil
	}
	l.free = append([]chan func(){}, l.free[count:]...)
}

// Close stops the idle workers. Busy workers exit after their job.
func (l *Lanes) Close() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.minIdle = 0
	l.stopIdle(len(l.free))
	if l.reapTimer != nil {
		l.reapTimer.Stop()
	}
}
