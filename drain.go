package psych

import (
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/journal"
)

const (
	drainPoll = 100 * time.Millisecond
	// lingerTime is how long the watchers of Runs that have stopped get to read the last records.
	lingerTime = time.Second
)

// drainTime returns how long a drain that began at start may take, which is normally [Options.DrainTime]. If ctx ends
// sooner, the Runs that are still waiting for a model then would not be released, and the next process would count that
// as a crash. So an earlier deadline of ctx shortens the time.
func (r *Runtime) drainTime(ctx context.Context, start time.Time) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(r.options.DrainTime, deadline.Sub(start))
	}
	return r.options.DrainTime
}

// answerDeadline returns the end of the wait for answers. It leaves a tenth of drainTime for the handover.
func answerDeadline(start time.Time, drainTime time.Duration) time.Time {
	return start.Add(drainTime - drainTime/10)
}

// announceDrain notifies the other nodes of the drain, and waits up to two seconds for them to notice. If that wait used all
// of a short ctx, no time would be left to release the Runs. So it leaves a fifth of the time.
func (r *Runtime) announceDrain(ctx context.Context, start time.Time) error {
	deadline, ok := ctx.Deadline()
	if !ok {
		return r.cluster.Drain(ctx)
	}
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(-deadline.Sub(start)/5))
	defer cancel()
	return r.cluster.Drain(ctx)
}

// finishAnswers releases each Run once it has no model request in flight, and returns when none is left or the time is over.
//
// Outside a cluster, there may be no other process to continue an answer after its next tool call. A watched Run
// therefore keeps executing here with its sub-agents. It starts no step in the last fifth of the time, so that its last
// tool calls can finish. It is released after all if it has a long wait for a model's rate limit.
func (r *Runtime) finishAnswers(ctx context.Context, start time.Time) {
	drainTime := r.drainTime(ctx, start)
	ctx, stop := context.WithDeadline(ctx, answerDeadline(start, drainTime))
	defer stop()
	stalled := map[string]bool{}
	for r.store.Durable() && ctx.Err() == nil {
		var finish run.FinishAnswers
		if r.cluster == nil && time.Since(start) < drainTime/5*4 {
			for _, id := range r.budgets.RateLimits.Stalled() {
				stalled[id] = true
			}
			finish.Except = slices.DeleteFunc(r.events.Watched(), func(id string) bool { return stalled[id] })
			slices.Sort(finish.Except)
		}
		round, cancel := context.WithTimeout(ctx, drainPoll)
		err := r.scheduler.DrainAfter(round, &finish)
		cancel()
		if err == nil {
			return
		}
	}
}

// awaitWatchers waits for the answers that this process's clients are receiving from other processes.
func (r *Runtime) awaitWatchers(ctx context.Context, start time.Time) {
	if r.options.DrainTime <= 0 || !r.store.Durable() || len(r.events.Watched()) == 0 {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, answerDeadline(start, r.drainTime(ctx, start)))
	defer cancel()
	r.scheduler.Leave(ctx) // other processes can now claim the Runs that were released here
	stopped := map[string]bool{}
	continues := func(id string) bool {
		if stopped[id] {
			return false
		}
		found, err := r.store.Runs(ctx, journal.Query{RunID: id, Limit: 1})
		stopped[id] = err != nil || len(found) == 0 || found[0].Status != journal.StatusRunning
		if stopped[id] {
			r.events.Changed(id) // its watchers may not poll again within lingerTime
			return false
		}
		return r.mayContinueElsewhere(ctx, found[0].Owner)
	}
	for active := time.Now(); time.Since(active) < lingerTime && backoff.Sleep(ctx, drainPoll) == nil; {
		watched := r.events.Watched()
		if len(watched) == 0 {
			return
		}
		if slices.ContainsFunc(watched, continues) {
			active = time.Now()
		}
	}
}

// mayContinueElsewhere reports whether a Run's owner is alive, or else any other process.
func (r *Runtime) mayContinueElsewhere(ctx context.Context, owner string) bool {
	if alive, _ := r.store.Living(ctx, owner); alive && owner != r.owner { // after an error, the wait is not worth its cost
		return true
	}
	owners, _ := r.features.KeyMigrator.LiveOwners(ctx) // a custom store lists none
	return slices.ContainsFunc(owners, func(owner string) bool { return owner != r.owner })
}
