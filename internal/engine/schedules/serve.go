package schedules

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
)

const (
	// slots limits the schedules that a process handles concurrently. One tenant gets at most half of them.
	slots = 8
	// batchSize is how many of a tenant's due schedules one query lists.
	batchSize    = 128
	storeTimeout = 30 * time.Second
	// unreadableDelay keeps a schedule that this release cannot read from blocking its tenant's other schedules.
	unreadableDelay = time.Minute
	// yieldTime is how long a process leaves a due schedule to the others if it lacks the schedule's Spec or tokens, as a
	// worker without an HTTP API does. It is shorter than [journal.MinCatchUp], so a Spec that no process has still pauses
	// its schedules.
	yieldTime = 3 * time.Second
)

// Serve starts the Runs of due schedules until ctx is done. While none is due, it makes one indexed query per poll,
// however many schedules exist. Each tenant with due schedules has a worker, and the workers take turns.
func (s *Service) Serve(ctx context.Context) {
	turns := fair.New(fair.Limits{Total: slots})
	var busy sync.Map // the tenants that have a worker
	var workers sync.WaitGroup
	defer workers.Wait()
	for healthy := true; ctx.Err() == nil; _ = connshare.SleepUntilPoll(ctx, s.PollInterval) {
		if s.Refusal() != nil {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, storeTimeout)
		tenants, err := panics.Call(s.Logger, func() ([]string, error) {
			return s.Schedules.DueTenants(connshare.MarkPoll(limited), time.Now())
		})
		cancel()
		if err != nil && healthy && ctx.Err() == nil {
			s.Logger.Warn("cannot list the due schedules; their Runs are delayed", zap.Error(err))
		}
		healthy = err == nil
		for _, tenant := range tenants {
			if _, working := busy.LoadOrStore(tenant, true); !working {
				workers.Go(func() {
					defer busy.Delete(tenant)
					s.work(fair.WithTenant(ctx, tenant), tenant, turns)
				})
			}
		}
	}
}

// work processes a tenant's due schedules in batches, until a query returns fewer than batchSize.
func (s *Service) work(ctx context.Context, tenant string, turns *fair.Semaphore) {
	inTurn := func(do func(context.Context) error) error {
		release, err := turns.Acquire(ctx, 1)
		if err != nil {
			return err
		}
		defer release()
		limited, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		return panics.Do(s.Logger, func() error { return do(limited) })
	}
	for more := true; more && s.Refusal() == nil; {
		var ids []string
		var batch errgroup.Group
		var yields atomic.Bool
		listErr := inTurn(func(ctx context.Context) (err error) {
			ids, err = s.Schedules.DueSchedules(ctx, tenant, time.Now(), batchSize)
			return err
		})
		rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] }) // other processes have the same list
		batch.SetLimit(slots / 2)
		for _, id := range ids {
			batch.Go(func() error {
				err := inTurn(func(ctx context.Context) error { return s.processDue(ctx, id) })
				if errors.Is(err, errYielded) {
					yields.Store(true)
					return nil
				}
				return err
			})
		}
		err := errors.Join(listErr, batch.Wait())
		if err != nil && ctx.Err() == nil {
			s.Logger.Warn("cannot update a schedule; its Run may be delayed", zap.String("tenant", tenant), zap.Error(err))
		}
		more = err == nil && len(ids) == batchSize && !yields.Load()
	}
}

// errYielded means that a schedule is still due, because it was left to other processes; see yieldTime.
var errYielded = errors.New("the schedule was left to other processes")

// processDue updates a due schedule, and starts its Run if a scheduled time has arrived.
func (s *Service) processDue(ctx context.Context, id string) error {
	stored, err := s.Schedules.Schedule(ctx, id)
	if stored == nil || stored.DueAt.IsZero() || stored.DueAt.After(time.Now()) || s.Refusal() != nil { // another process may have been first
		return err
	}
	state, err := schedule.Decode(*stored)
	if err != nil {
		stored.Revision = stored.Revision + 1
		stored.DueAt = time.Now().Add(unreadableDelay)
		return errors.Join(err, s.Schedules.PutSchedule(ctx, *stored))
	}
	if state.CreatedAt.Before(s.ErasedAt(state.Scope)) { // an older release has erased the owner, but knew no schedules
		return s.Schedules.DeleteSchedule(ctx, id)
	}
	if time.Since(stored.DueAt) < yieldTime && !s.Sources.canServe(state) {
		return errYielded
	}
	var runID string
	state, err = s.update(ctx, id, func(state *schedule.State, now time.Time) error {
		runID = state.Advance(now)
		return nil
	})
	if err == nil && runID != "" {
		err = s.record(ctx, id, runID, s.start(ctx, state, runID, nil))
	}
	if errors.Is(err, admin.ErrNotFound) {
		return nil
	}
	return err
}
