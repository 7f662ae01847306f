package budget

import (
	"context"
	"math"
	"time"

	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const (
	// exhaustedFor is how long a process remembers the usage of a user who has reached the limit. Within a day, only an
	// erasure lowers that usage, and an erasure takes longer than this.
	exhaustedFor = 2 * time.Second
	// maxExhausted limits how many such users of one tenant it remembers.
	maxExhausted = 1024
)

// userQueues keeps the Runs of one user, who is at or near the limit, from delaying the tenant's other users.
type userQueues struct {
	// store and poll each have one lock per user. A Run takes its user's store lock before it queues for the tenant's, so
	// a user has at most one Run in that queue. poll is like the tenant's, for Runs that wait for their user's budget.
	store, poll *fair.Semaphore
	// exhausted holds the usage of users who have reached the limit, so that their next requests need no transaction.
	exhausted *cache.Cache[string, observedUsage]
}

type observedUsage struct {
	journal.UserBalance
	at time.Time
}

func newUserQueues() userQueues {
	onePerUser := fair.Limits{Total: math.MaxInt32, PerTenant: 1}
	return userQueues{
		store:     fair.New(onePerUser),
		poll:      fair.New(onePerUser),
		exhausted: cache.New[string, observedUsage](maxExhausted),
	}
}

// lockUser takes a user's lock among locks. A reservation without a principal has none.
func lockUser(ctx context.Context, locks *fair.Semaphore, principal string) (release func(), err error) {
	if principal == "" {
		return func() {}, nil
	}
	return locks.Acquire(fair.WithTenant(ctx, principal), 1)
}

// checkRecent fails if the store has just reported usage with which a user has reached the current budget.
func (u userQueues) checkRecent(budget model.UserBudget, principal string, now time.Time) error {
	if principal == "" {
		return nil
	}
	seen, found := u.exhausted.Get(principal)
	if !found || now.Sub(seen.at).Abs() > exhaustedFor || totals.Day(seen.at).Name != totals.Day(now).Name {
		return nil
	}
	return checkUser(budget, seen.UserBalance, journal.Spend{}, now)
}
