package psych

import (
	"context"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/engine/schedules"
	"github.com/psych-systems/psych-go/journal"
)

// Schedules manages schedules on behalf of one caller; see docs/guides/schedules.md. [Runtime.Serve] starts their Runs.
// The error for a schedule or Spec that does not exist, or that the caller may not see, matches [admin.ErrNotFound].
type Schedules struct{ client schedules.Client }

// Schedules returns the schedules of a scope. Those that it creates depend on no token. A scope without a principal
// may also read, pause and delete the schedules of the tenant's principals.
func (r *Runtime) Schedules(scope Scope) Schedules {
	caller := access.Caller{Scope: scope}
	if scope.Principal == "" {
		caller.Roles = []access.Role{access.Admin}
	}
	return Schedules{schedules.Client{Service: r.engine.Schedules, Caller: caller, Trusted: true}}
}

// ScheduleSource supplies the Specs and tokens of schedules, in addition to the stored ones. Each field is optional.
type ScheduleSource struct {
	// Specs returns Specs by name. It is called before each Run and must not block.
	Specs func() map[string]Version
	// Access accepts tokens. If it is an [access.Rechecker], a schedule's token is checked before each Run.
	Access access.Authenticator
}

// AddScheduleSource adds a source. Call it before [Runtime.Serve], with the same Specs and tokens in each process.
// Package httpapi adds its own.
func (r *Runtime) AddScheduleSource(source ScheduleSource) {
	r.engine.Schedules.Sources.Add(source.Specs, source.Access)
}

// Create adds a schedule that the caller owns. It fails with [failure.InvalidArguments] for invalid settings, such as
// an expression that never fires, and with [failure.BudgetExceeded] if a quota is full.
func (s Schedules) Create(ctx context.Context, settings journal.ScheduleSettings) (journal.Schedule, error) {
	return s.client.Create(ctx, settings)
}

// CreateOnce is like [Schedules.Create], but safe to retry: it returns the schedule that the caller has created with the
// same idempotency key, as long as that exists. It fails with [failure.InvalidArguments] if that call had other settings.
// The empty key matches no schedule. For a schedule that a program sets up at each start, use [Schedules.Declare].
func (s Schedules) CreateOnce(ctx context.Context, key string, settings journal.ScheduleSettings) (journal.Schedule, error) {
	s.client.Key = key
	return s.client.Create(ctx, settings)
}

// Declare creates the caller's schedule with a key, or gives the existing one these settings. A program can call it at
// each start, in every process. The schedule keeps its ID and its history, and stays paused if it is. The keys are those of
// [Schedules.CreateOnce], and must not be empty.
func (s Schedules) Declare(ctx context.Context, key string, settings journal.ScheduleSettings) (journal.Schedule, error) {
	s.client.Key = key
	return s.client.Declare(ctx, settings)
}

// Get returns a schedule with the current status of its recent Runs.
func (s Schedules) Get(ctx context.Context, id string) (journal.Schedule, error) {
	return s.client.Get(ctx, id)
}

// List returns at most 100 of an owner's schedules, by ID, and the cursor of the next page or "". The zero Scope selects
// all that the caller may read in its own tenant. For an operator, the tenant "*" selects all tenants.
func (s Schedules) List(ctx context.Context, owner Scope, page admin.Page) ([]journal.Schedule, string, error) {
	return s.client.List(ctx, owner, page)
}

// Replace replaces all settings of the caller's own schedule, and binds it to the caller's token. An empty
// TimeZone keeps the schedule's zone, and a paused schedule stays paused.
func (s Schedules) Replace(ctx context.Context, id string, settings journal.ScheduleSettings) (journal.Schedule, error) {
	return s.client.Replace(ctx, id, settings)
}

// Pause stops a schedule from starting Runs. Those that have started continue.
func (s Schedules) Pause(ctx context.Context, id string) (journal.Schedule, error) {
	return s.client.Pause(ctx, id)
}

// Resume continues the caller's own schedule with its next time, and binds it to the caller's token. It also renews an
// active schedule.
func (s Schedules) Resume(ctx context.Context, id string) (journal.Schedule, error) {
	return s.client.Resume(ctx, id)
}

// Run queues a Run of the caller's own schedule now, even if it is paused, and returns the Run's ID. It fails while an
// earlier Run is unfinished, unless the schedule allows overlap.
func (s Schedules) Run(ctx context.Context, id string) (string, error) { return s.client.Run(ctx, id) }

// RunOnce is like [Schedules.Run], but safe to retry: it returns the Run of this schedule that was started with the same
// idempotency key, as long as that exists. The empty key matches no Run.
func (s Schedules) RunOnce(ctx context.Context, key, id string) (string, error) {
	s.client.Key = key
	return s.client.Run(ctx, id)
}

// Delete deletes a schedule, but not its Runs.
func (s Schedules) Delete(ctx context.Context, id string) error { return s.client.Delete(ctx, id) }
