package scheduler

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// maxInspections limits how many Runs' journals are read concurrently, so that database connections remain
// free for lease renewals.
const maxInspections = 4

func (s *Scheduler) props() *actor.Props {
	watch := supervise.Watch{Logger: s.deps.Logger, Observe: s.deps.Observe}
	return actor.PropsFromFunc(s.receive, actor.WithDispatcher(async.Dispatcher(s.deps.Root.ActorSystem())),
		actor.WithGuardian(supervise.Guardian(supervise.Scheduler, watch)),
		actor.WithReceiverMiddleware(supervise.ConfirmsRestarts, supervise.StopsForGood(), s.retain),
		actor.WithReceiverMiddleware(s.deps.Middleware...))
}

func (s *Scheduler) post(event any) { s.deps.Root.Send(s.pid, event) }

// retain is middleware that appends each incoming event to s.events. If an actor panics, Proto.Actor drops the message
// that it was handling, and the sender would wait forever. retain runs before any other middleware can panic, so the
// restarted actor still finds the event.
func (s *Scheduler) retain(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		switch envelope.Message.(type) {
		case *actor.Restarting, *actor.Stopping, *actor.Stopped:
			return
		case *actor.Started:
		default:
			s.events = append(s.events, envelope.Message)
		}
		next(ctx, envelope)
	}
}

// receive processes the saved events, including those left over from before an actor restart. Each event and
// effect is removed from its queue before it is handled, so one that panics cannot cause a crash loop.
func (s *Scheduler) receive(actor.Context) {
	s.flush()
	for len(s.events) > 0 {
		event := s.events[0]
		s.events = slices.Delete(s.events, 0, 1)
		s.step(event)
		s.flush()
	}
}

// step passes one event to the state machine, together with the current time and the state of the lease. If the machine
// panics on an event whose sender waits for a response, the sender gets errPanicked.
func (s *Scheduler) step(event any) {
	completed := false
	defer func() {
		if caller, ok := event.(interface{ respond(response) }); ok && !completed {
			caller.respond(response{err: errPanicked})
		}
	}()
	if _, ok := event.(tick); ok {
		s.ticking.Store(false)
	}
	current := conditions{now: time.Now(), refusal: s.deps.Refusal()}
	if s.deps.Lease != nil {
		current.term = s.deps.Lease.current()
	}
	s.machine.step(event, current)
	s.executing.Store(int64(len(s.machine.runs) - len(s.machine.parked)))
	if s.deps.Lease != nil {
		s.deps.Lease.idle.Store(len(s.machine.runs)+len(s.machine.starting) == 0)
	}
	completed = true
}

// flush performs the effects that the machine has emitted.
func (s *Scheduler) flush() {
	effects := s.machine.effects
	for i, effect := range effects {
		effects[i] = nil
		s.perform(effect)
	}
	s.machine.effects = effects[:0]
}

// perform carries out one effect without blocking. Store operations run on a worker, which posts the result as an
// event.
func (s *Scheduler) perform(effect any) {
	switch e := effect.(type) {
	case reply:
		e.to.respond(e.response)
	case reportSlot:
		e.report(e.hasSlot)
	case execute:
		s.execute(e)
	case forward:
		s.deps.Root.Send(s.deps.Runs, e.message)
	case finish:
		e.handle.Ended(e.err)
	case wakeNext:
		s.wakeNext(e)
	case wakeParent:
		s.wakeParent(e)
	case announce:
		s.peers.Announce(e.Hint)
	case illegalTransition:
		s.deps.Logger.Error("illegal transition in the scheduler", zap.Error(e.err))
	case tickAfter:
		time.AfterFunc(e.delay, s.tick)
	case inspect:
		s.workers.Go(func() {
			result := inspected{id: e.id, attempt: e.attempt, permanent: true}
			release, err := s.inspections.Acquire(fair.WithTenant(s.lifetime, e.tenant), 1)
			if err != nil {
				return
			}
			defer release()
			account := s.deps.MemoryBudget.Open(e.tenant, "")
			defer account.Close()
			if account != nil {
				account.OnWait = release // while this tenant waits for memory, let another inspection run
			}
			result.err = s.work("cannot load a run", func(ctx context.Context) error {
				// If another transaction has locked the Run's rows, waiting for it would hold a slot. So the read fails
				// without a retry, and the machine inspects the Run again later.
				result = s.inspect(membudget.With(connshare.WithoutRetry(fair.WithTenant(ctx, e.tenant)), account), e)
				return result.err
			}, zap.String("run", e.id))
			s.post(result)
		})
	case listOrphans:
		s.workers.Go(func() {
			var result orphansListed
			result.err = s.work("cannot list unowned runs", func(ctx context.Context) (err error) {
				result.runs, err = s.deps.Store.Orphans(ctx, time.Now(), e.limit, e.except...)
				return err
			})
			s.post(result)
		})
	case listOwned:
		s.workers.Go(func() {
			var result ownedListed
			result.err = s.work("cannot list the runs of this process", func(ctx context.Context) (err error) {
				result.runs, err = s.deps.owned(ctx)
				return err
			})
			s.post(result)
		})
	}
}

// tick posts a tick event, unless the previous one is still in the mailbox. Otherwise ticks would pile up while the
// actor restarts.
func (s *Scheduler) tick() {
	if s.lifetime.Err() == nil && !s.ticking.Swap(true) {
		s.post(tick{cancelled: s.deps.Lease.takeCancelled()})
	}
}

// work runs the store operation do with a timeout, and converts a panic to an error. If do fails, work logs a warning,
// unless the scheduler or the store is closing. The parameter failed is the warning's message.
func (s *Scheduler) work(failed string, do func(context.Context) error, fields ...zap.Field) (err error) {
	ctx, stop := context.WithTimeout(s.lifetime, runstore.Timeout)
	defer stop()
	defer func() {
		if reason := recover(); reason != nil {
			err = errPanicked
			fields = append(fields, zap.String("reason", fmt.Sprint(reason)), zap.Stack("stack"))
		}
		if err != nil && s.lifetime.Err() == nil && !errors.Is(err, runstore.ErrClosed) {
			s.deps.Logger.Warn(failed, append(fields, zap.Error(err))...)
		}
	}()
	return do(ctx)
}

// execute asks the supervisor of the Run actors to start one, and arranges for a stopped event when that actor stops.
func (s *Scheduler) execute(e execute) {
	id := e.drive.RunID
	recoversAfter := int64(math.MaxInt64)
	if e.recovering {
		recoversAfter = int64(len(e.drive.Log))
	}
	follower := &execution{
		Handle:        e.handle,
		scheduler:     s,
		id:            id,
		claimed:       e.claimed,
		recoversAfter: recoversAfter,
		loaded:        int64(len(e.drive.Log)),
	}
	follower.version = e.drive.Version
	follower.owns.Store(e.drive.Begun)
	e.drive.Follower = follower
	// The machine already counts the Run as executing, so its actor must start. The send is deferred so that it happens
	// even if Placement.Mark panics below.
	defer s.deps.Root.Send(s.deps.Runs, e.drive)
	if e.claimed {
		s.deps.Placement.Mark(id)
		s.deps.Logger.Info("run claimed", zap.String("run", id))
	}
}

// execution receives the callbacks of one Run actor, and forwards all of them except Ended to the Run's [Handle]. An
// actor also stops when its Run merely starts to wait, and the caller may keep following the Run then. So Ended posts a
// stopped event, and the machine decides whether to call the handle's Ended method.
type execution struct {
	Handle
	scheduler *Scheduler
	id        string
	version   spec.Version
	claimed   bool
	// recoversAfter is the last sequence number from before this execution if the Run was just taken over, and otherwise
	// math.MaxInt64. Its recovery ends at the first later record that shows progress.
	recoversAfter int64
	// loaded is the number of records that the Run had when this actor started.
	loaded int64
	// owns is set once the journal names this process as the Run's owner: from the start for a new Run, and otherwise
	// when the actor has recorded its claim.
	owns atomic.Bool
}

// Recorded implements [run.Follower].
func (e *execution) Recorded(record journal.Record) {
	e.Handle.Recorded(record)
	if record.Seq > e.loaded && record.Entry.Type() == journal.TypeRunContinued {
		e.owns.Store(true)
	}
	if record.Seq > e.recoversAfter && journal.IsProgress(record.Entry) {
		e.recoversAfter = math.MaxInt64
		e.scheduler.post(progressed{e.id})
	}
}

// Progressed implements [run.ProgressFollower].
func (e *execution) Progressed(progress run.Progress) {
	if follower, ok := e.Handle.(run.ProgressFollower); ok {
		follower.Progressed(progress)
	}
}

// Ended implements [run.Follower].
func (e *execution) Ended(err error) {
	s := e.scheduler
	log := e.Log()
	standing, _ := journal.Standing{}.After(log)
	var first journal.RunStarted
	if len(log) > 0 {
		first, _ = log[0].Entry.(journal.RunStarted)
	}
	_, conflict := errors.AsType[*journal.Conflict](err)
	event := stopped{
		id:        e.id,
		standing:  standing,
		relatives: relativesOf(&first),
		err:       err,
		stale:     conflict && !e.owns.Load(),
	}
	if err == nil && standing.WaitsFor == journal.DependencyAgent && standing.Owner == "" && first.Client == "" {
		event.released = newReleasedParent(run.Drive{
			RunID:   e.id,
			Version: e.version,
			Scope:   first.Scope,
			Log:     slices.Clip(log),
		})
	}
	defer s.post(event)
	if e.claimed {
		s.deps.Placement.Unmark(e.id)
		s.deps.Logger.Info("run released", zap.String("run", e.id), zap.String("state", string(standing.Status)), zap.Error(err))
	}
}
