package run

import (
	"context"
	"fmt"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/async"
	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// SupervisorProps makes the actor that starts and supervises all Runs of a
// process: [Drive], [Cancel],
// [CancelRequested], [CancelAll] and [HandOverAll].
func SupervisorProps(deps Deps) *actor.Props {
	return actor.PropsFromProducer(func() actor.Actor { return &runs{deps: deps, caches: newCaches()} },
		actor.WithGuardian(supervision.Guardian(supervision.Runs, deps.watch())),
		actor.WithReceiverMiddleware(supervision.StopsForGood(), takingUp(deps.Logger)), actor.WithReceiverMiddleware(deps.SupervisorMiddleware...))
}

// takingUp has a Run's follower be told the end once, and at once where the supervisor
// panics before it has noted the Run: nobody else knows of it.
func takingUp(logger *zap.Logger) actor.ReceiverMiddleware {
	return func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(receiver actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if drive, begins := envelope.Message.(Drive); begins {
				last := &lastWord{Follower: drive.Follower, logger: logger}
				drive.Follower = last
				envelope = &actor.MessageEnvelope{Header: envelope.Header, Message: drive, Sender: envelope.Sender}
				defer func() {
					if reason := recover(); reason != nil {
						receiver.Actor().(*runs).lose(drive)
						panic(reason)
					}
				}()
			}
			next(receiver, envelope)
		}
	}
}

// runs is the supervisor.
type runs struct {
	supervision.Restarts

	deps    Deps
	caches  caches
	work    *async.Group
	running map[string]*driven
	names   map[*actor.PID]string
}

// driven is a Run that has not ended.
type driven struct {
	Drive
	pid      *actor.PID
	lastWord *lastWord
	sessions *sessions
	store    *runJournal
	// next is how the Run is to be driven once this actor, which has had its last word,
	// is gone; nil for not at all.
	next *Drive
	// gaveUp says that its actor failed too often; the supervisor then writes the
	// Run's end itself.
	gaveUp bool
}

// closingDone says that the end of a Run that was given up has been written, or
// could not be.
type closingDone struct {
	runID   string
	records []journal.Record
	err     error
}

// Receive implements [actor.Actor].
func (r *runs) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		r.work = async.NewGroup(ctx, workers)
		r.running = map[string]*driven{}
		r.names = map[*actor.PID]string{}
		r.Supervise(r.deps.watch(), r.work.After, r.onGaveUp)
	case *actor.Restarting:
		r.end(errFell)
	case *actor.Stopping:
		r.end(errStopped)
	case Drive:
		r.drive(ctx, message)
	case Cancel:
		if found, running := r.running[message.RunID]; running {
			ctx.Send(found.pid, message)
		}
	case CancelRequested:
		if found, running := r.running[message.RunID]; running {
			ctx.Send(found.pid, message)
		}
	case HandOverAll:
		for _, found := range r.running {
			ctx.Send(found.pid, message)
		}
	case CancelAll:
		for id, found := range r.running {
			ctx.Send(found.pid, Cancel{RunID: id})
		}
	case *actor.Terminated:
		r.onTerminated(ctx, message.GetWho())
	case *async.Done:
		if own, current := r.work.Take(message); current {
			r.receiveOwn(ctx, own)
		}
	}
}

func (r *runs) receiveOwn(ctx actor.Context, own any) {
	switch message := own.(type) {
	case supervision.RestartDue:
		r.Restart(ctx, message)
	case closingDone:
		r.onClosed(message)
	}
}

func (r *runs) drive(ctx actor.Context, drive Drive) {
	if found, running := r.running[drive.RunID]; running && found.lastWord.said() && found.next == nil {
		found.next = new(drive)
		return
	}
	last := drive.Follower.(*lastWord) // as takingUp has it
	store := newRunJournal(r.deps, drive.Scope.Tenant, drive.RunID)
	if drive.Store != nil {
		store.store, store.timesOut = drive.Store, true
	}
	entry := &driven{Drive: drive, lastWord: last, sessions: &sessions{}, store: store}
	pid, err := ctx.SpawnNamed(actor.PropsFromProducer(func() actor.Actor { return newRunActor(&r.deps, &entry.Drive, entry.sessions, store, r.caches) },
		actor.WithDispatcher(async.Dispatcher(ctx.ActorSystem())), actor.WithReceiverMiddleware(r.deps.Middleware...)), "run/"+drive.RunID)
	if err != nil {
		drive.Follower.Ended(failure.New(failure.KindBusy, fmt.Sprintf("run %s is already executing in this process", drive.RunID), err))
		return
	}
	entry.pid, r.running[drive.RunID] = pid, entry
	r.names[pid] = drive.RunID
}

// end tells the followers of Runs that end without their own word.
func (r *runs) end(why error) {
	if r.work != nil {
		r.work.Close()
	}
	for _, found := range r.running {
		found.Follower.Ended(why)
		if found.next != nil {
			found.next.Follower.Ended(why)
		}
	}
}

// lose tells the follower of a Run that was not taken up.
func (r *runs) lose(drive Drive) {
	found, running := r.running[drive.RunID]
	if running && (found.lastWord == drive.Follower || found.next != nil && found.next.Follower == drive.Follower) {
		return
	}
	drive.Follower.Ended(errFell)
}

var (
	errStopped = failure.New(failure.KindCancelled, "the runtime stopped before the run finished", nil)
	errFell    = failure.New(failure.KindInternal,
		"the run supervisor crashed before the run finished; a durable run can be resumed", nil)
)

func (r *runs) onGaveUp(child *actor.PID, reason any) {
	if found, running := r.running[r.names[child]]; running {
		found.gaveUp = true
		r.deps.Logger.Error("run actor exceeded its restart limit", zap.String("run", found.RunID), zap.Any("reason", reason))
	}
}

// onTerminated takes note that a Run's actor has ended, however that came.
func (r *runs) onTerminated(ctx actor.Context, who *actor.PID) {
	id := r.names[who]
	delete(r.names, who)
	found, running := r.running[id]
	if !running {
		return
	}
	for _, target := range found.sessions.unneeded() {
		ctx.Request(r.deps.Pool, &messages.ReleaseSession{Target: target})
	}
	switch {
	case found.gaveUp:
		r.closeJournal(found, "the run's actor crashed too often and was not restarted")
	case !found.lastWord.said():
		r.closeJournal(found, "the run's actor stopped unexpectedly")
	default:
		delete(r.running, id)
		found.Follower.Ended(errStopped)
		if found.next != nil {
			r.drive(ctx, *found.next)
		}
	}
}

// closeJournal writes the end of a Run whose actor did not live to write it, so that the
// Run has one and each of its calls has its outcome.
func (r *runs) closeJournal(found *driven, why string) {
	drive, store, now := found.Drive, found.store, r.deps.Clock()
	async.Go(r.work, storeTimeout,
		func(ctx context.Context) ([]journal.Record, error) {
			before, err := store.read(ctx, 0)
			if err != nil {
				return nil, err
			}
			state, err := journal.Fold(slices.Values(before))
			if err != nil || state.Finished != nil || state.Started == nil {
				return before, err
			}
			end := journal.RunFinished{State: journal.StateFailed, Error: &journal.Error{
				Kind: failure.KindInternal, Message: why,
			}}
			var closing []journal.Record
			for i, entry := range journal.Settle(state, end) {
				closing = append(closing, journal.Record{RunID: drive.RunID, Seq: state.Seq + int64(i) + 1, At: now, Entry: entry})
			}
			return append(before, closing...), store.append(ctx, state.Seq, closing)
		},
		func(records []journal.Record, err error) any { return closingDone{drive.RunID, records, err} })
}

func (r *runs) onClosed(done closingDone) {
	found, running := r.running[done.runID]
	if !running {
		return
	}
	delete(r.running, done.runID)
	if done.err != nil {
		found.Follower.Ended(failure.New(failure.KindInternal,
			fmt.Sprintf("the run failed, and the failure could not be recorded: %v", done.err), done.err))
		return
	}
	found.lastWord.catchUp(done.records)
	found.Follower.Ended(nil)
}
