package membudget

import (
	"context"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	// freeBytes is how much each account may use outside the budget, so that small tasks never wait. The total stays finite,
	// because the numbers of Runs, calls and requests are limited.
	freeBytes = 256 << 10
	// minStep is the least that an account takes from the budget at once.
	minStep = 128 << 10
)

// Account tracks the memory that one task, such as a tool call or an HTTP request, uses for data in flight.
// Nested tasks must use the same account, because waiting for a second one could deadlock. All methods accept
// a nil Account, which has no limits.
type Account struct {
	// OnWait, if set, is called before a charge waits. It must not be changed during a charge.
	OnWait func()

	budget        *Budget
	tenant, runID string

	mu sync.Mutex
	// used is the number of bytes charged. held is the number of bytes taken from the budget to cover them.
	used, held int64
	// allowance is how much may be used outside the budget.
	allowance int64
	// share is what the account has reserved from its tenant's share of pool, and ofRun is the same reservation against its
	// Run's limit. Both are nil until a charge exceeds the allowance.
	pool         *fair.Semaphore
	share, ofRun *fair.Hold
	adopted      []handoff
	// outlining counts the ForOutline calls whose end function has not been called. forModel is set by ForModel.
	outlining int
	forModel  bool
	// waited is the length of the past waits, and waitingSince the start of the current one.
	waited       time.Duration
	waitingSince time.Time
	closed       bool
}

// Open returns an empty account. runID is "" unless the work is one of a Run's parallel calls.
func (b *Budget) Open(tenant, runID string) *Account {
	if b == nil {
		return nil
	}
	return &Account{budget: b, tenant: tenant, runID: runID, allowance: freeBytes}
}

// Budget returns the budget of the account.
func (a *Account) Budget() *Budget {
	if a == nil {
		return nil
	}
	return a.budget
}

// Sibling returns a new account of the same tenant.
func (a *Account) Sibling(runID string) *Account {
	if a == nil {
		return nil
	}
	return a.budget.Open(a.tenant, runID)
}

// ForOutline makes the account draw on a small, separate budget until end is called. It is for reading a Run's status
// or cancelling a Run, which must not wait for the memory that Runs use.
//
// An account changes budgets only while it holds nothing, because waiting for one budget while holding the other
// could deadlock. For example, a request whose upload is still charged reads outlines on the main budget.
func (a *Account) ForOutline() (end func()) {
	if a == nil {
		return func() {}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.outlining++
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.outlining--
	}
}

// ForModel marks an unused account as a model request's, and returns it. A healthy model may be silent for minutes, so such
// accounts cannot take the whole budget or overdraft, and a [Peer] gives them a longer stall timeout.
func (a *Account) ForModel() *Account {
	if a != nil {
		a.forModel = true
	}
	return a
}

type accountKey struct{}

// With returns a context whose work is charged to a.
func With(ctx context.Context, a *Account) context.Context {
	if a == nil {
		return ctx
	}
	return context.WithValue(ctx, accountKey{}, a)
}

// From returns the context's account, or nil.
func From(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}

// Ensure returns ctx unchanged if it has an account. Otherwise it returns a context with a new account, which
// the returned function closes.
func (b *Budget) Ensure(ctx context.Context, tenant string) (_ context.Context, done func()) {
	if From(ctx) != nil {
		return ctx, func() {}
	}
	a := b.Open(tenant, "")
	return With(ctx, a), a.Close
}

// Charge waits until the context's account, if it has one, may use more bytes.
func Charge(ctx context.Context, bytes int64) error { return From(ctx).Charge(ctx, bytes) }

// Charge waits until the account may use more bytes, or fails with the context's error.
func (a *Account) Charge(ctx context.Context, bytes int64) error {
	if a == nil {
		return nil
	}
	need, share, ofRun := a.add(bytes)
	if need == 0 {
		return nil
	}
	// An overdrawn account skips the per-Run limit. Other accounts are waiting for it to finish, so waiting
	// for them could deadlock.
	if ofRun != nil && !share.Overdrawn() {
		if err := a.grow(ctx, ofRun, need); err != nil {
			return a.undo(bytes, need, err)
		}
	}
	return a.undo(bytes, need, a.grow(ctx, share, need))
}

// ChargeTo is like [Account.Charge], but charges only what raises the account's usage to the given value.
func (a *Account) ChargeTo(ctx context.Context, used int64) error {
	return a.Charge(ctx, max(used-a.Used(), 0))
}

// add records a charge, and returns how much more of the budget it needs, and the holds to grow.
func (a *Account) add(bytes int64) (need int64, share, ofRun *fair.Hold) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.used += bytes
	if a.closed || a.used <= a.allowance+a.held {
		return 0, nil, nil
	}
	if a.held == 0 {
		a.chooseBudget()
	}
	need = max(a.used-a.allowance-a.held, minStep)
	a.held += need
	return need, a.share, a.ofRun
}

// chooseBudget selects the pool for later charges: outlines during ForOutline, otherwise inFlight. a.held must be 0.
func (a *Account) chooseBudget() {
	pool := a.budget.inFlight
	if a.outlining > 0 {
		pool = a.budget.outlines
	}
	if pool == a.pool {
		return
	}
	if a.share != nil {
		a.share.Release() // a concurrent charge may still be waiting
	}
	a.pool = pool
	a.share = pool.NewHold(a.tenant)
	if a.forModel {
		a.share = pool.NewLastingHold(a.tenant)
	}
	if a.runID != "" && a.ofRun == nil {
		a.ofRun = a.budget.perRun.NewHold(a.runID)
	}
}

func (a *Account) grow(ctx context.Context, hold *fair.Hold, need int64) error {
	if hold.TryGrow(need) {
		return nil
	}
	if a.OnWait != nil {
		a.OnWait()
	}
	a.mu.Lock()
	a.waitingSince = time.Now()
	a.mu.Unlock()
	err := hold.Grow(ctx, need)
	waited := a.Waited()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waited = waited
	a.waitingSince = time.Time{}
	return err
}

// Waited returns how long the account has waited for memory, including a wait in progress.
func (a *Account) Waited() time.Duration {
	if a == nil {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waitingSince.IsZero() {
		return a.waited
	}
	return a.waited + time.Since(a.waitingSince)
}

// undo reverts a charge if err is not nil, and returns err.
func (a *Account) undo(bytes, need int64, err error) error {
	if err != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.held -= need
		a.shrink(a.used - bytes)
	}
	return err
}

// AllowResponse raises, until Reset, the amount that the account may use outside the budget. Call it after
// charging a request, so that a response of ordinary size never waits behind queued requests.
func (a *Account) AllowResponse() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.allowance = min(a.used, freeBytes) + freeBytes
}

// Used returns the bytes that were charged and not refunded.
func (a *Account) Used() int64 {
	if a == nil {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.used
}

// RefundTo refunds charges until the account's usage is at most the given value, which is an earlier result of
// [Account.Used].
func (a *Account) RefundTo(used int64) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.shrink(used)
}

// Mark returns a function that refunds everything charged to the context's account since the call of Mark.
func Mark(ctx context.Context) (refund func()) {
	account := From(ctx)
	used := account.Used()
	return func() { account.RefundTo(used) }
}

// Reset refunds all charges, including those taken over with [Account.Adopt].
func (a *Account) Reset() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reset()
}

func (a *Account) reset() {
	a.allowance = freeBytes
	a.shrink(0)
	for _, adopted := range a.adopted {
		adopted.release()
	}
	a.adopted = nil
}

func (a *Account) shrink(used int64) {
	a.used = min(a.used, used)
	a.held = min(a.held, max(a.used-a.allowance, 0))
	for _, hold := range [...]*fair.Hold{a.share, a.ofRun} {
		if hold != nil {
			hold.ShrinkTo(a.held)
		}
	}
}

// Close refunds everything. Later charges have no effect.
func (a *Account) Close() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, hold := range [...]*fair.Hold{a.share, a.ofRun} {
		if hold != nil {
			hold.Release()
		}
	}
	a.reset()
	a.closed = true
}
