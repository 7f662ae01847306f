package psych

import (
	"context"

	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Check is the result of one readiness check.
type Check struct {
	// What names the check: runtime, store, model or audit.
	What string `json:"what"`
	// Why is the reason that the check failed, or "" if it passed.
	Why string `json:"why"`
}

// Checks runs [Runtime.ChecksWithoutModel] and, if the model port is a [model.Reacher],
// checks that its endpoint is reachable. With [Options.Audit], it also checks that the feed can be written.
func (r *Runtime) Checks(ctx context.Context) []Check {
	checks := r.ChecksWithoutModel(ctx)
	if endpoint, ok := r.engine.Model.(model.Reacher); ok {
		checks = append(checks, Check{"model", errorText(endpoint.Reach(ctx))})
	}
	if feed := r.engine.Audit; feed != nil {
		checks = append(checks, Check{"audit", errorText(feed.Err())})
	}
	return checks
}

// ChecksWithoutModel checks that the runtime accepts Runs and that the journal can be read
// and written. Use it for load balancing: during a model outage a process still serves
// reads and approvals, and its durable Runs wait.
func (r *Runtime) ChecksWithoutModel(ctx context.Context) []Check {
	return []Check{{"runtime", r.Ready().Why}, {"store", errorText(r.checkStore(ctx))}}
}

// checkStore checks that recent writes succeeded, and then that the store can be read. A read alone is not
// enough: a store with a full disk or a locked records table can still list Runs.
func (r *Runtime) checkStore(ctx context.Context) error {
	if err := r.engine.CheckWrites(); err != nil {
		return err
	}
	_, err := r.Runs().List(connshare.ForReadiness(ctx), journal.Query{Limit: 1})
	return err
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Ready reports whether the runtime accepts work: it is neither draining nor closed and,
// in a cluster, is a member.
func (r *Runtime) Ready() control.Readiness { return r.engine.Ready() }

// MostWaiting is the maximum value of [Load.Waiting].
const MostWaiting = 10_000

// Load counts executing and queued Runs.
type Load struct {
	// Driven is the number of Runs that this process is executing.
	Driven int
	// Waiting is the number of runnable Runs without an owner, up to [MostWaiting]. A suspended Run is not runnable.
	Waiting int
}

// Load returns the current load. It fails if the store cannot be read.
func (r *Runtime) Load(ctx context.Context) (Load, error) {
	load := Load{Driven: r.engine.Scheduler.Executing()}
	var err error
	load.Waiting, err = r.engine.CountWaiting(ctx, MostWaiting)
	return load, err
}

// MemoryUsage is the state of the budget that [Options.MemoryBytes] sets.
type MemoryUsage struct {
	// Limit is the size of the budget. InFlight is the part used by responses, requests and journal reads, and
	// Histories is the part used by executing Runs. All are estimates in bytes.
	Limit, InFlight, Histories int64
	// Waiting counts the responses, requests and reads that wait for memory.
	Waiting int
	// Cached is the part used by caches, which shrink when executing Runs need the memory.
	Cached int64
}

// Memory returns the current use of the memory budget.
func (r *Runtime) Memory() MemoryUsage { return MemoryUsage(r.engine.MemoryBudget.Usage()) }
