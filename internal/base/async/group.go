package async

import (
	"context"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/panics"
)

const maxQueued = 4096

// Group holds the jobs and timers of one instance of an actor. All methods except [Group.Tell] must be called
// from the actor's Receive.
type Group struct {
	root  *actor.RootContext
	self  *actor.PID
	lanes *Lanes
	// base is the parent of each job's context. It carries the logger for panics.
	base context.Context
	// limit is the maximum number of concurrent jobs. Others wait in queue.
	limit   int
	running int
	queue   []func()
	// pending is the head of the linked list of jobs and timers that Close cancels.
	pending *pending

	// closed is read by workers, which send no results once it is set.
	closed atomic.Bool
}

// Done carries a job's result or a timer's message to the actor.
type Done struct {
	group   *Group
	message any
	// source is the job or timer that sent the message, or nil for a message from Tell.
	source *pending
}

// Carried returns the wrapped message for inspection. To act on the message, use [Group.Take], which checks
// that it is still current.
func (d *Done) Carried() any { return d.message }

// NewGroup returns a group for the actor that runs at most limit jobs concurrently.
func NewGroup(ctx actor.Context, limit int) *Group {
	system := ctx.ActorSystem()
	return &Group{
		root:  system.Root,
		self:  ctx.Self(),
		lanes: LanesOf(system),
		base:  panics.WithLogger(context.Background(), panics.LoggerOf(system.Extensions), logField(ctx.Self())),
		limit: limit,
	}
}

// logField identifies an actor in a log entry. The actor of a Run is named run/<id>, and is identified by that ID.
func logField(self *actor.PID) zap.Field {
	if _, runID, isRun := strings.Cut(self.GetId(), "/run/"); isRun {
		return zap.String("run", runID)
	}
	return zap.String("actor", self.GetId())
}

// Go runs the work function in the background, or queues it if the group is at its limit. The timeout (0 for
// none) counts from when the function starts. The done function converts the result into a message, on the
// worker's goroutine, and the actor receives that message in a [Done]. If work panics or calls runtime.Goexit, that
// is logged and becomes a [failure.Internal]. A full queue becomes a [failure.Busy]. The returned function cancels the
// job, but the job's message is still delivered. A closed group starts nothing.
func Go[R any](g *Group, timeout time.Duration, work func(ctx context.Context) (R, error), done func(result R, err error) any) (cancel func()) {
	if g.closed.Load() {
		return func() {}
	}
	if g.running >= g.limit && len(g.queue) >= maxQueued {
		var none R
		g.Tell(done(none, failure.New(failure.KindBusy, "the work queue is full", nil)))
		return func() {}
	}
	contended := g.running > 0 // yielding wakes a thread, which is wasted on a single job
	initial := timeout
	deferred := time.Duration(0)
	if g.running >= g.limit { // the timeout starts when the work does
		initial = 0
		deferred = timeout
	}
	p := g.add()
	ctx, cancel := newContext(g.base, initial)
	p.cancel = cancel
	g.start(func() {
		// The Go runtime schedules a newly woken goroutine next on the same processor, so one chain of calls
		// can starve the others. With 256 callers, yielding once per call reduced p99 latency by an eighth and
		// made no call slower.
		if contended {
			runtime.Gosched()
		}
		jitter()
		exited := func(err error) {
			var none R
			p.done.message = done(none, err)
			p.cancel()
			p.send()
		}
		p.done.message = done(runRecovering(ctx, deferred, work, exited))
		jitter()
		p.cancel()
		g.lanes.finish(p.send)
	})
	return cancel
}

// newContext returns a cancellable context, with a timeout if that is positive.
func newContext(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout > 0 {
		return context.WithTimeout(parent, timeout)
	}
	return context.WithCancel(parent)
}

// runRecovering runs work, with a timeout if that is positive, and turns its panic into an error. If work calls
// runtime.Goexit, the goroutine ends and runRecovering cannot return, so it passes the error to exited instead.
func runRecovering[R any](ctx context.Context, timeout time.Duration, work func(ctx context.Context) (R, error), exited func(error)) (result R, err error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	completed := false
	defer func() {
		if completed {
			return
		}
		value := recover()
		panics.LogTo(ctx, "a background job panicked", value)
		err = panics.Failure(value)
		if value == nil {
			exited(err)
		}
	}()
	result, err = work(ctx)
	completed = true
	return result, err
}

func (g *Group) start(job func()) {
	if g.running >= g.limit {
		g.queue = append(g.queue, job)
		return
	}
	g.running++
	g.lanes.Go(job)
}

// After sends message to the actor in a [Done] after wait. Once stop is called, [Group.Take] rejects the
// message, even if it was already in the mailbox.
func (g *Group) After(wait time.Duration, message any) (stop func()) {
	if g.closed.Load() {
		return func() {}
	}
	p := g.add()
	p.done.message = message
	p.timer = time.AfterFunc(wait, p.send)
	return p.stop
}

// Tell sends message to the actor in a [Done]. Unlike the other methods, it may be called from a running job.
func (g *Group) Tell(message any) { g.send(&Done{group: g, message: message}) }

func (g *Group) send(done *Done) {
	if !g.closed.Load() {
		g.root.Send(g.self, done)
	}
}

// Take unwraps a [Done]. If current is false, the actor must drop the message: it is from before a restart, or
// from a stopped timer.
func (g *Group) Take(done *Done) (message any, current bool) {
	if done.group != g || g.closed.Load() {
		return nil, false
	}
	if done.source != nil && !done.source.remove() {
		return nil, false
	}
	if done.source != nil && done.source.timer == nil { // a worker is free
		g.running--
		if len(g.queue) > 0 {
			next := g.queue[0]
			g.queue[0] = nil
			g.queue = g.queue[1:]
			g.start(next)
		}
	}
	return done.message, true
}

// Close cancels all jobs and timers, and discards their messages. It is idempotent.
func (g *Group) Close() {
	g.closed.Store(true)
	g.queue = nil
	for g.pending != nil {
		g.pending.stop()
	}
}

// pending is a job or timer whose message the actor has not yet passed to [Group.Take]. A group keeps these in
// a linked list, which allocates much less than a map of timers and a parent context would.
type pending struct {
	done Done
	// cancel is set for a job, and timer is set for a timer.
	cancel context.CancelFunc
	timer  *time.Timer

	next *pending
	// link is the address of the pointer that refers to this element in the list. It is nil once the element
	// is removed.
	link **pending
}

func (g *Group) add() *pending {
	p := &pending{next: g.pending, link: &g.pending}
	p.done = Done{group: g, source: p}
	if p.next != nil {
		p.next.link = &p.next
	}
	g.pending = p
	return p
}

// remove unlinks p from its group's list, and reports whether p was in the list.
func (p *pending) remove() bool {
	if p.link == nil {
		return false
	}
	*p.link = p.next
	if p.next != nil {
		p.next.link = p.link
	}
	p.next = nil
	p.link = nil
	return true
}

func (p *pending) send() { p.done.group.send(&p.done) }

// stop cancels p and discards its message.
func (p *pending) stop() {
	p.remove()
	if p.timer != nil {
		p.timer.Stop()
	} else {
		p.cancel()
	}
}
