package registry

import (
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/document"
	"github.com/psych-systems/psych-go/failure"
)

// ParseExpiry returns a token's expiry time from a duration or an RFC 3339 time. It returns zero if
// both are empty.
func ParseExpiry(in, at string) (time.Time, error) {
	problem := "set only one of expires_in and expires_at"
	switch {
	case in == "" && at == "":
		return time.Time{}, nil
	case at == "":
		var lifetime time.Duration
		if _, err := document.Decode("", []byte(strconv.Quote(in)), &lifetime); err == nil && lifetime > 0 {
			return time.Now().Add(lifetime), nil
		}
		problem = `expires_in must be a positive duration, such as "12h" or "30d"`
	case in == "":
		if expiry, err := time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(at), " ", "T", 1)); err == nil && !expiry.IsZero() {
			return expiry, nil
		}
		problem = `expires_at must be a time with a zone, such as "2030-01-31T12:00:00Z"`
	}
	return time.Time{}, failure.New(failure.KindInvalidArguments, problem, nil)
}
