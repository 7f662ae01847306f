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
