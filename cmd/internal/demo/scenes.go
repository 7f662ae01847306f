package demo

import (
	"context"
	"fmt"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const (
	acme   = "acme"
	globex = "globex"
)

// demonstration plays the demo's scenes. Like an application, it only queues Runs, approves calls and reads records. A
// worker process executes the Runs. Each step waits for an event and not for a time, so the order is the same on a
// slow machine.
type demonstration struct {
	*narrator
	runtime *psych.Runtime
	version spec.Version
	desk    *Desk
	// worker is the current worker, which startWorker replaces.
	worker      *workerProcess
	startWorker func() error
	facts       facts
}

func (d *demonstration) play(ctx context.Context) error {
	if err := d.startWorker(); err != nil {
		return err
	}
	d.paragraph("This demo runs one support agent for two tenants, acme and globex. Only the model is simulated.")
	d.line("server", "an MCP server with OAuth, at http://%s%s", d.desk.address, protectedPath)
	d.line("worker", "process %d, which keeps its Runs in a temporary SQLite file", d.worker.pid())
	for _, scene := range []func(context.Context) error{d.shareServer, d.approveRefund, d.restartActor, d.killWorker} {
		if err := scene(ctx); err != nil {
			return err
		}
	}
	proven, err := prove(d.desk.audit.calls(), d.facts)
	if err != nil {
		return err
	}
	d.heading("What the server's own log proves")
	for _, claim := range proven {
		d.claim(claim)
	}
	return nil
}

func (d *demonstration) shareServer(ctx context.Context) error {
	d.heading("1. Two tenants use one server, whose tokens expire after %v", tokenLifetime)
	if err := d.lookUpForBoth(ctx); err != nil {
		return err
	}
	if err := backoff.Sleep(ctx, tokenLifetime); err != nil {
		return err
	}
	d.line("", "Those tokens have now expired. The runtime renews each tenant's token by itself.")
	return d.lookUpForBoth(ctx)
}

// lookUpForBoth executes a Run of each tenant concurrently.
func (d *demonstration) lookUpForBoth(ctx context.Context) error {
	ofAcme, err := d.queue(ctx, acme, "Where is order 1043?")
	if err != nil {
		return err
	}
	ofGlobex, err := d.queue(ctx, globex, "Where is order 77?")
	if err != nil {
		return err
	}
	if err := d.finish(ctx, ofAcme); err != nil {
		return err
	}
	return d.finish(ctx, ofGlobex)
}

func (d *demonstration) approveRefund(ctx context.Context) error {
	d.heading("2. A refund waits for approval")
	run, err := d.queue(ctx, acme, "Order 1042 arrived broken. Please refund it.")
	if err != nil {
		return err
	}
	return d.finish(ctx, run)
}

func (d *demonstration) restartActor(ctx context.Context) error {
	d.heading("3. One tenant's connection crashes, and the other tenant carries on")
	slow := d.desk.shops[globex].delayNextResponse()
	defer slow.release()
	bystander, err := d.queue(ctx, globex, "Has order 77 arrived?")
	if err != nil {
		return err
	}
	if err := d.followToServer(ctx, bystander, slow); err != nil {
		return err
	}
	d.line("server", "is slow to respond, so globex's call stays in flight")
	if err := d.worker.armPanic(ctx); err != nil {
		return err
	}
	victim, err := d.queue(ctx, acme, "Has order 1043 arrived?")
	if err != nil {
		return err
	}
	if err := d.follow(ctx, victim, journal.TypeRunStarted); err != nil {
		return err
	}
	d.facts.bystander = bystander.id
	if err := d.awaitRestart(ctx); err != nil {
		return err
	}
	if err := d.finish(ctx, victim); err != nil {
		return err
	}
	slow.release()
	return d.finish(ctx, bystander)
}

// awaitRestart reports the decisions of the supervisor whose connection actor panics.
func (d *demonstration) awaitRestart(ctx context.Context) error {
	isDecision := func(decision supervision.Decision) func(workerEvent) bool {
		return func(event workerEvent) bool {
			return event.Supervision.Actor == "connection" && event.Supervision.Decision == decision
		}
	}
	failure, err := d.worker.await(ctx, isDecision(supervision.Restart))
	if err != nil {
		return err
	}
	d.line("worker", "the actor of acme's connection panics, because the demo injected a fault")
	if _, err := d.worker.await(ctx, isDecision(supervision.Restarted)); err != nil {
		return err
	}
	d.facts.restarted = time.Now()
	d.line("worker", "its supervisor restarts it, after a backoff of %d ms", failure.Supervision.Wait.Milliseconds())
	return nil
}

func (d *demonstration) killWorker(ctx context.Context) error {
	d.heading("4. The worker is killed in the middle of a refund")
	slow := d.desk.shops[globex].delayNextResponse()
	defer slow.release()
	run, err := d.queue(ctx, globex, "Please refund order 77.")
	if err != nil {
		return err
	}
	if err := d.followToServer(ctx, run, slow); err != nil {
		return err
	}
	d.line("server", "has made the refund, but has not responded yet")
	d.worker.kill()
	slow.release()
	d.line("worker", "process %d is killed, with no chance to clean up", d.worker.pid())
	if err := d.startWorker(); err != nil {
		return err
	}
	d.line("worker", "process %d starts, and waits up to %v for the dead worker's lease to expire", d.worker.pid(), workerLease)
	return d.finish(ctx, run)
}

// followToServer follows a Run until the server has executed its first call and delays the response.
func (d *demonstration) followToServer(ctx context.Context, run *followedRun, slow *delay) error {
	if err := d.follow(ctx, run, journal.TypeToolCallStarted); err != nil {
		return err
	}
	select {
	case <-slow.started:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the call of %s did not reach the server: %w", run.tenant, ctx.Err())
	}
}
