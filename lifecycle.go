package psych

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/storage/restore"
	"github.com/psych-systems/psych-go/internal/tenant/webhook"
)

// Close drains the runtime (see [Runtime.Drain]), closes all connections and waits until
// their servers have been notified. If ctx is done first, it stops waiting and returns the
// context's error, and logs each host tool that is still running. Later calls wait for the first one and do not
// repeat its error.
func (r *Runtime) Close(ctx context.Context) error {
	r.admitter.Close()
	if r.closed.Swap(true) {
		select {
		case <-r.ended:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer close(r.ended)
	start := time.Now()
	err := r.Drain(ctx)
	if err == nil {
		r.awaitWatchers(ctx, start)
	} else {
		r.hosts.running.Log(r.options.Logger, "the runtime is closing although a host tool is still running")
	}
	r.admin.Close()
	r.data.Quotas.Close()
	for _, top := range []*actor.PID{r.runs, r.pool} {
		if top != nil {
			_ = r.system.Root.StopFuture(top).Wait()
		}
	}
	r.scheduler.Close(ctx)
	r.commits.Stop()
	r.memory.DropCached(memory.Scope{})
	if r.cluster != nil {
		r.cluster.Leave(ctx)
	} else {
		supervise.Shutdown(r.system)
	}
	err = errors.Join(err, r.targets.Close(ctx))
	r.egress.Close()
	return err
}

// Drain stops accepting Runs and waits until no work is in flight, or returns the context's error. In-memory
// Runs are cancelled. Durable Runs finish their calls in flight and are then released for another process to
// continue. A cluster node also transfers its connections to other nodes. Runs that are waiting for an outage
// to end stay in the store, and their handles finish with [failure.Cancelled]. To let answers finish first, set
// [Options.DrainTime]. Call [Runtime.Close] afterwards.
func (r *Runtime) Drain(ctx context.Context) error {
	r.draining.Store(true)
	start := time.Now()
	var err error
	if r.cluster != nil {
		err = r.announceDrain(ctx, start)
	}
	r.finishAnswers(ctx, start)
	if waited := r.scheduler.Drain(ctx); waited != nil {
		return errors.Join(err, waited)
	}
	if r.cluster == nil {
		return err
	}
	// No Run executes here any more. Releasing the lease lets other nodes claim the Runs immediately.
	r.scheduler.Leave(ctx)
	return errors.Join(err, r.cluster.WaitIdle(ctx))
}

// Serve claims and executes the store's unowned Runs until ctx is done or the runtime is closed, and then returns
// nil. These are Runs that were queued by [User.Admit], have received a decision, have finished waiting, or belonged
// to a process that died. Serve requires a model and a durable store. Runs that are executing when ctx is done continue
// until [Runtime.Close] releases them to other processes. Tenants take turns, each with at most MaxRunsPerTenant slots.
//
// Serve also starts the Runs of [Schedules], delivers [Tenant.Webhooks], applies [Options.Retention] and completes
// pending data erasures. On a cluster node, it returns an error when [Runtime.Lost] is closed.
//
// If the store is a SQLite backup with pending work, Serve fails until "runtime restored" has listed that work. So do
// [Runtime.Start], [Runtime.Resume], [Runtime.Retry] and [Runtime.Send].
func (r *Runtime) Serve(ctx context.Context) error {
	if err := r.admitter.CheckHasModel(); err != nil {
		return err
	}
	if !r.store.Durable() {
		return failure.New(failure.KindInvalidArguments, "Serve needs a durable store; set Options.Store", nil)
	}
	if err := r.options.checkCanServe(); err != nil {
		return err
	}
	if err := restore.Check(ctx, r.store); err != nil {
		return err
	}
	defer r.deliverWebhooks(ctx)()
	defer r.background(ctx, r.data.Run)()
	defer r.background(ctx, r.schedules.Serve)()
	r.serving.Add(1)
	defer r.serving.Add(-1)
	stop := r.scheduler.Serve()
	defer stop()
	select {
	case <-ctx.Done():
		return nil
	case <-r.ended:
		return nil
	case <-r.Lost():
		return r.cluster.Err()
	}
}

// Serving reports whether a call of [Runtime.Serve] is in progress. A Run from [User.Admit] does not start until
// some process on the same store serves.
func (r *Runtime) Serving() bool { return r.serving.Load() > 0 }

// deliverWebhooks sends the store's webhook events until ctx ends, the runtime is closed or stop
// is called.
func (r *Runtime) deliverWebhooks(ctx context.Context) (stop func()) {
	if !r.features.Has.Outbox {
		return func() {} // admission rejects the Runs that would need it
	}
	d := &webhook.Dispatcher{
		Outbox:     r.features.Outbox,
		Runs:       r.store,
		Webhooks:   r.planes.Webhooks,
		Client:     r.egress.Client,
		Secrets:    r.admin.Secrets,
		ConsoleURL: r.options.ConsoleURL,
		Warnings:   r.warnings,
		Logger:     r.options.Logger,
	}
	return r.background(ctx, d.Run)
}

// background runs work until ctx ends, the runtime is closed or stop is called.
func (r *Runtime) background(ctx context.Context, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { work(ctx) })
	running.Go(func() {
		select {
		case <-ctx.Done():
		case <-r.ended:
			cancel()
		}
	})
	return func() { cancel(); running.Wait() }
}
