package journal

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/units"
)

// Retention is how long finished Runs are kept. A tenant's zero field selects the runtime's
// period, whose default is [Forever].
type Retention struct {
	// Runs is how long a conversation is kept after its last Run has finished, such as 30d or forever.
	Runs Period `json:"runs,omitzero" yaml:"runs,nonnull"`
	// GatewayCalls is how long a finished gateway call is kept, such as 7d or forever.
	GatewayCalls Period `json:"gateway_calls,omitzero" yaml:"gateway_calls,nonnull"`
}

// Period is a retention period of at least one second, such as 30 * [Day].
type Period time.Duration

// Common periods.
const (
	Day     = Period(24 * time.Hour)
	Forever = Period(math.MaxInt64)
)

// MarshalText implements [encoding.TextMarshaler].
func (p Period) MarshalText() ([]byte, error) {
	switch {
	case p == Forever:
		return []byte("forever"), nil
	case p%Day == 0:
		return fmt.Appendf(nil, "%dd", p/Day), nil
	}
	return []byte(time.Duration(p).String()), nil
}

var minutesOrMonths = regexp.MustCompile(`^\+?[0-9.,_]+\s*m$`)

// UnmarshalText accepts a duration or "forever". It rejects "0" and "6m", because a wrong guess at
// their meaning would delete data.
func (p *Period) UnmarshalText(text []byte) error {
	switch word := strings.ToLower(strings.TrimSpace(string(text))); {
	case word == "forever" || word == "off":
		*p = Forever
		return nil
	case minutesOrMonths.MatchString(word):
		return errors.New(`"m" could mean minutes or months; write minutes as "6min" and months in days, as "180d"`)
	}
	duration, ok := units.ParseDuration(string(text))
	if !ok || duration < time.Second {
		return errors.New(`use a duration of at least 1s, such as "12h" or "365d", or "forever"`)
	}
	*p = Period(duration)
	return nil
}
