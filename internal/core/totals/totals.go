// Package totals describes the sums that rules limit, such as the refunds of one user on one day, and how a store keeps
// them. Package gate works out what a call adds to each.
package totals

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Amount is a quantity in millionths, so that 0.1 and 0.2 add up to exactly 0.3.
type Amount int64

const (
	// MaxLimit is the highest limit that a rule may set.
	MaxLimit = 1e12
	// Ceiling exceeds every limit. Amounts and totals stop growing there, so their sum cannot overflow.
	Ceiling Amount = 2 * MaxLimit * unit

	unit = 1_000_000
)

// AmountOf rounds a finite number that is not negative.
func AmountOf(number float64) Amount { return Amount(math.Round(min(number*unit, float64(Ceiling)))) }

// String returns the amount as a decimal number, such as "0.3".
func (a Amount) String() string {
	fraction := strconv.FormatInt(unit+int64(a%unit), 10)[1:]
	return strings.TrimSuffix(strconv.FormatInt(int64(a/unit), 10)+"."+strings.TrimRight(fraction, "0"), ".")
}

// MarshalJSON encodes the amount as a decimal number.
func (a Amount) MarshalJSON() ([]byte, error) { return []byte(a.String()), nil }

// Period is a calendar day or month in UTC.
type Period struct {
	// Name is a date such as 2026-01-31, or a month such as 2026-01.
	Name string
	// End is the start of the next period.
	End time.Time
}

// Day returns the day that contains at.
func Day(at time.Time) Period {
	year, month, day := at.UTC().Date()
	return Period{at.UTC().Format(time.DateOnly), time.Date(year, month, day+1, 0, 0, 0, 0, time.UTC)}
}

// Month returns the month that contains at.
func Month(at time.Time) Period {
	year, month, _ := at.UTC().Date()
	return Period{at.UTC().Format("2006-01"), time.Date(year, month+1, 1, 0, 0, 0, 0, time.UTC)}
}

// Expiry returns when the period's data may be deleted. That is an hour after its end, because the clock of the process
// that deletes it may be ahead of the others.
func (p Period) Expiry() time.Time { return p.End.Add(time.Hour) }

// ID identifies a total within its tenant.
type ID struct {
	// PerUser is false for a total of the whole tenant, whose Principal is empty.
	PerUser   bool   `json:"per_user"`
	Principal string `json:"principal,omitempty"`
	Rule      string `json:"rule"`
	// TopLevel distinguishes a rule for all tenants from a tenant's own rule with the same name.
	TopLevel bool   `json:"top_level"`
	Period   string `json:"period"`
}

// IsLike reports whether two totals differ at most in their date: both are days or both are months, of the same rule and owner.
func (id ID) IsLike(other ID) bool {
	isSameKind := len(id.Period) == len(other.Period)
	other.Period = id.Period
	return isSameKind && id == other
}

// Compare defines the order in which totals are locked and listed.
func (id ID) Compare(other ID) int {
	return cmp.Or(
		cmp.Compare(id.Principal, other.Principal),
		compareBool(id.PerUser, other.PerUser),
		cmp.Compare(id.Rule, other.Rule),
		compareBool(id.TopLevel, other.TopLevel),
		cmp.Compare(id.Period, other.Period),
	)
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	default:
		return 1
	}
}

// Total is a stored total.
type Total struct {
	ID
	Amount Amount `json:"amount"`
}

// Charge is what one call adds to one total.
type Charge struct {
	ID
	Amount, Max Amount
	// Waived means that an approver has let the call exceed Max.
	Waived bool
	// Expiry is when the total, and the record of what the call has added to it, may be deleted. It is at least [Period.Expiry].
	Expiry time.Time
}

// Exceeds reports whether the charge must be rejected, given the amount of its total that is used.
func (c Charge) Exceeds(used Amount) bool { return !c.Waived && used+c.Amount > c.Max }

// AddedTo returns how much the charge raises its total, given the amount that is used. A total stops growing at [Ceiling].
func (c Charge) AddedTo(used Amount) Amount { return min(c.Amount, Ceiling-used) }

// CallID identifies a tool call among those of all Runs, and is the same in every process.
type CallID string

// NewCallID returns the ID of a Run's call. Some models use the same call IDs in every turn, and a deleted Run's ID can be
// used again, so it also covers the turn and the Run's start.
func NewCallID(runID string, startedAt time.Time, turn int, callID string) CallID {
	return CallID(fmt.Sprint(runID, " ", startedAt.UnixNano(), " ", turn, " ", callID))
}

// Call is a request to add the charges of one tool call.
type Call struct {
	Scope messages.Scope
	ID    CallID
	// Key identifies the call with these charges. A store that has counted it does not count it again on the same day.
	Key     string
	At      time.Time
	Charges []Charge
	// CheckOnly means that nothing is added, even if all charges fit.
	CheckOnly bool
}

// Fits reports whether all charges fit. used holds the amount of each one's total.
func (c Call) Fits(used []Amount) bool {
	for i, charge := range c.Charges {
		if charge.Exceeds(used[i]) {
			return false
		}
	}
	return true
}

// LockOrder returns the indexes of the charges in the order of their IDs. Transactions that lock totals in this order
// cannot deadlock.
func (c Call) LockOrder() []int {
	order := make([]int, len(c.Charges))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return c.Charges[a].Compare(c.Charges[b].ID) })
	return order
}

// Counter adds to totals.
type Counter interface {
	// CountCall adds all of a call's charges if they all fit, and otherwise none. It is atomic across processes. used
	// holds the amount of each charge's total before the call. It is nil if the call has already been counted.
	CountCall(ctx context.Context, call Call) (used []Amount, err error)
}

// UserUsage is one user's model usage on one day. It is stored only while the tenant has a budget per user.
type UserUsage struct {
	Principal string `json:"principal"`
	Day       string `json:"day"`
	journal.Spend
}

// Deletion selects totals, the keys of counted calls, and the usage of users.
type Deletion struct {
	// Scope selects the data of a principal, or with an empty principal that of a whole tenant. The empty Scope selects
	// the expired data of all tenants.
	Scope messages.Scope
	// ChangedBefore, unless it is zero, keeps the Scope's data that has changed since.
	ChangedBefore time.Time
	Limit         int
}

// Store keeps the totals of rules, and the usage that budgets per user limit.
type Store interface {
	Counter
	// CountedIn returns the totals to which CountCall has added one of a Scope's calls.
	CountedIn(ctx context.Context, scope messages.Scope, id CallID) ([]ID, error)
	// UncountCalls subtracts what CountCall has added for a Scope's calls, atomically and only once. No total falls below zero.
	UncountCalls(ctx context.Context, scope messages.Scope, ids []CallID) error
	// Totals lists, in order, up to limit of a Scope's totals that follow after. An empty principal selects the whole
	// tenant.
	Totals(ctx context.Context, scope messages.Scope, after ID, limit int) ([]Total, error)
	// UserUsage is like Totals. Its results are ordered by principal and day.
	UserUsage(ctx context.Context, scope messages.Scope, after UserUsage, limit int) ([]UserUsage, error)
	// DeleteTotals deletes a batch of the selected data, and returns 0 once none remains.
	DeleteTotals(ctx context.Context, deletion Deletion) (int64, error)
}
