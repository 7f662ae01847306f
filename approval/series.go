package approval

import (
	"cmp"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// The defaults and the highest values of the limits in [Series].
const (
	defaultSeriesCalls    = 20
	highestSeriesCalls    = 1000
	defaultSeriesDuration = 30 * time.Minute
	highestSeriesDuration = 24 * time.Hour
)

// Series lets an approval also cover the next calls of its tool in the same conversation.
type Series struct {
	// Tools lists the public names of the tools for which approvers are offered a series, exactly or by a prefix followed
	// by "*". It is empty by default.
	Tools []string `yaml:"tools" blank:"ok"`
	// MaxCalls is the most calls that one series may cover, up to 1,000. The default is 20.
	MaxCalls int `yaml:"max_calls"`
	// MaxDuration is the longest time for which it may cover them, from 1s to 24h. The default is 30m.
	MaxDuration time.Duration `yaml:"max_duration"`
}

// Limits returns the largest series that an approver may give.
func (s Series) Limits() journal.SeriesLimits {
	return journal.SeriesLimits{
		Calls:   cmp.Or(s.MaxCalls, defaultSeriesCalls),
		Seconds: int(cmp.Or(s.MaxDuration, defaultSeriesDuration) / time.Second),
	}
}

func (s Series) checkLimits() error {
	if s.MaxCalls < 0 || s.MaxCalls > highestSeriesCalls {
		return failure.New(failure.KindSpecInvalid, fmt.Sprintf("approvals.series.max_calls must be from 1 to %d", highestSeriesCalls), nil)
	}
	if s.MaxDuration != 0 && (s.MaxDuration < time.Second || s.MaxDuration > highestSeriesDuration) {
		return failure.New(failure.KindSpecInvalid, "approvals.series.max_duration must be from 1s to 24h", nil)
	}
	return nil
}

// newSeries returns the series that a decision on a wait starts, or nil if it requests none. The decision must become the
// Run's next record.
func (d Decision) newSeries(state *journal.State, wait *journal.Suspended, now time.Time) (*journal.Series, error) {
	if d.Series == nil {
		return nil, nil
	}
	offered := wait.Series
	switch {
	case d.Reason != journal.ReasonApproval || !d.Approved:
		return nil, invalidSeries("only an approval can cover further calls")
	case len(d.Arguments) > 0:
		return nil, invalidSeries("an approval with edited arguments cannot cover further calls")
	case offered == nil:
		return nil, invalidSeries("no series is offered for this call of %s; approve it alone", wait.Name)
	case d.Series.Calls < 0 || d.Series.Calls > offered.Calls:
		return nil, invalidSeries("a series of %s can cover from 1 to %d calls", wait.Name, offered.Calls)
	case d.Series.Seconds < 0 || d.Series.Seconds > offered.Seconds:
		return nil, invalidSeries("a series of %s can last from 1 to %d seconds", wait.Name, offered.Seconds)
	}
	duration := time.Duration(cmp.Or(d.Series.Seconds, offered.Seconds)) * time.Second
	series := &journal.Series{
		ID:         journal.SeriesID(state.RunID, state.Seq+1),
		Name:       wait.Name,
		Calls:      cmp.Or(d.Series.Calls, offered.Calls),
		ExpiresAt:  now.Add(duration).UTC(),
		By:         d.By,
		ByTenant:   d.Caller.Tenant,
		DecidedBy:  d.DecidedBy,
		Decider:    d.decider(state),
		Version:    state.Started.Version,
		Definition: wait.CanonicalDefinition,
	}
	for _, label := range wait.Labels {
		series.Labels = append(series.Labels, label.Name)
	}
	return series, nil
}

func invalidSeries(format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, "nothing was decided: "+fmt.Sprintf(format, args...), nil)
}
