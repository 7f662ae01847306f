package webhook

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/secret"
)

const (
	pollInterval = 500 * time.Millisecond
	storeTimeout = 10 * time.Second
	// claimTime is how long other processes leave a claimed delivery alone.
	claimTime = requestTimeout + 2*storeTimeout
	// shutdownGrace is how long a stopping process may take to record its attempts.
	shutdownGrace = 2 * time.Second
	// workersPerQueue limits a process's concurrent requests to one webhook.
	workersPerQueue = 8
	// storeSlots limits a process's concurrent outbox writes, which compete with those of Runs.
	storeSlots = 2
	// unknownGrace is how long this process ignores the deliveries for a webhook that it does not know. A
	// process with a newer configuration may deliver them in that time.
	unknownGrace = time.Hour
	// maxAge is the age at which an event is dropped. It limits the backlog of a receiver that is so slow that
	// its deliveries never reach the end of the retry schedule.
	maxAge = 7 * 24 * time.Hour
)

// schedule holds the retry delay after each failure. A delivery that fails again after the last delay is
// dropped.
var schedule = []time.Duration{
	time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute, 30 * time.Minute,
	2 * time.Hour, 5 * time.Hour, 10 * time.Hour, 14 * time.Hour, 20 * time.Hour, 24 * time.Hour,
}

// Dispatcher delivers events. Any number of dispatchers may share an outbox. Each webhook has its
// own workers, which hold no shared resource during a request.
type Dispatcher struct {
	Outbox journal.Outbox
	// Runs, if not nil, supplies each event's conversation, metadata and warnings.
	Runs journal.Store
	// Webhooks and Client return a tenant's current webhooks and its egress client.
	Webhooks func(tenant string) map[string]journal.Webhook
	Client   func(tenant string) *http.Client
	Secrets  secret.Resolver
	Logger   *zap.Logger
	Warnings *warning.Reporter
	// ConsoleURL is the address of the console, or "".
	ConsoleURL string

	slots   *fair.Semaphore
	running sync.WaitGroup
	workers fair.Slots[journal.WebhookQueue]
}

// Run delivers events until ctx is done, and then releases the deliveries that it has claimed. Call it once.
func (d *Dispatcher) Run(ctx context.Context) {
	d.slots = fair.New(fair.Limits{Total: storeSlots})
	writes, stopWrites := context.WithCancel(context.WithoutCancel(ctx))
	defer stopWrites()
	for healthy := true; ctx.Err() == nil; {
		started := time.Now()
		err := d.poll(ctx, writes)
		if err != nil && healthy && ctx.Err() == nil {
			d.Logger.Warn("cannot read the webhook outbox; deliveries are delayed", zap.Error(err))
		}
		healthy = err == nil
		// A large backlog slows the query, which must not monopolize the store.
		_ = backoff.Sleep(ctx, min(4*time.Since(started), storeTimeout))
		_ = connshare.SleepUntilPoll(ctx, pollInterval)
	}
	defer time.AfterFunc(shutdownGrace, stopWrites).Stop()
	d.running.Wait()
}

func (d *Dispatcher) poll(ctx, writes context.Context) (err error) {
	defer panics.Recover(d.Logger, &err)
	limited, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	queues, err := d.Outbox.DueWebhooks(connshare.MarkPoll(limited), time.Now())
	for queue, due := range queues {
		if !due.After(d.claimCutoff(queue)) {
			d.addWorker(ctx, writes, queue)
		}
	}
	return err
}

// claimCutoff returns the latest due time that this process may claim from a queue.
func (d *Dispatcher) claimCutoff(queue journal.WebhookQueue) time.Time {
	if _, known := d.Webhooks(queue.Tenant)[queue.Webhook]; !known {
		return time.Now().Add(-unknownGrace)
	}
	return time.Now()
}

// addWorker starts a worker unless the queue has enough.
func (d *Dispatcher) addWorker(ctx, writes context.Context, queue journal.WebhookQueue) {
	if !d.workers.Acquire(queue, workersPerQueue) {
		return
	}
	d.running.Go(func() {
		defer d.workers.Release(queue)
		if err := d.work(ctx, writes, queue); err != nil && ctx.Err() == nil {
			d.Logger.Warn("cannot update the webhook outbox; a delivery may be repeated", zap.String("tenant", queue.Tenant), zap.Error(err))
		}
	})
}

// work delivers until nothing in the queue is due.
func (d *Dispatcher) work(ctx, writes context.Context, queue journal.WebhookQueue) error {
	tenantWrites := fair.WithTenant(writes, queue.Tenant)
	for ctx.Err() == nil {
		var delivery journal.Delivery
		var found bool
		err := d.write(tenantWrites, func(ctx context.Context) (err error) {
			delivery, found, err = d.Outbox.ClaimDelivery(ctx, queue, d.claimCutoff(queue), time.Now().Add(claimTime))
			return err
		})
		if err != nil || !found {
			return err
		}
		d.addWorker(ctx, writes, queue)
		delay, again := d.attempt(ctx, &delivery)
		err = d.write(tenantWrites, func(ctx context.Context) error {
			if again {
				return d.Outbox.RescheduleDelivery(ctx, delivery, time.Now().Add(delay))
			}
			return d.Outbox.RemoveDelivery(ctx, delivery)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// write runs an operation on the outbox. While the tenant's rows are locked, it waits without a slot.
func (d *Dispatcher) write(ctx context.Context, operation func(context.Context) error) error {
	return connshare.RetryLocked(ctx, func() error { return d.writeOnce(connshare.WithoutRetry(ctx), operation) })
}

func (d *Dispatcher) writeOnce(ctx context.Context, operation func(context.Context) error) (err error) {
	defer panics.Recover(d.Logger, &err)
	release, err := d.slots.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return operation(ctx)
}

// attempt sends a delivery, counts a failure, and reports whether and when to try again.
func (d *Dispatcher) attempt(ctx context.Context, delivery *journal.Delivery) (delay time.Duration, again bool) {
	run := delivery.Event.Data
	logger := d.Logger.WithLazy(zap.String("tenant", delivery.Tenant), zap.String("webhook", delivery.Webhook),
		zap.String("id", delivery.ID), zap.String("run", run.RunID))
	drop := func(err error) (time.Duration, bool) {
		logger.Error("webhook event dropped", zap.Int("failures", delivery.Failures), zap.Error(err))
		d.Warnings.Report(warning.WebhookDropped, zap.String("tenant", delivery.Tenant), zap.String("webhook", delivery.Webhook))
		return 0, false
	}
	webhook, known := d.Webhooks(delivery.Tenant)[delivery.Webhook]
	switch {
	case !known:
		return drop(errors.New("the webhook is no longer configured"))
	case delivery.Event.Type == "":
		return drop(errors.New("the stored event is damaged, or was written without the content key"))
	case !wantsEvent(webhook, delivery.Event):
		return 0, false
	case time.Since(delivery.Event.Timestamp) > maxAge:
		return drop(errors.New("the event is more than 7 days old"))
	}
	retryAfter, err := d.send(ctx, webhook, *delivery)
	if err == nil || ctx.Err() != nil {
		return 0, err != nil
	}
	delivery.Failures++
	if delivery.Failures > len(schedule) || errors.Is(err, errGone) {
		return drop(err)
	}
	delay = max(schedule[delivery.Failures-1], min(retryAfter, schedule[len(schedule)-1]))
	delay += rand.N(delay / 10)
	logger.Warn("webhook delivery failed", zap.Int("failures", delivery.Failures), zap.Duration("retry_in", delay), zap.Error(err))
	return delay, true
}
