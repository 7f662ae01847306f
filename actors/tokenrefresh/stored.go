package tokenrefresh

import (
	"time"

	delays "github.com/psych-systems/psych-go/internal/base/backoff"
)

// firstReloadDelay is the time after which a grant is tried again if one refresh was rejected.
const firstReloadDelay = time.Second

// storedGrant tracks whether the token store may hold a usable grant that the machine does not have.
type storedGrant struct {
	// isLoaded is true once the grant has been read from the token store.
	isLoaded bool
	// rejections counts the refreshes in a row after which the user had to authorize.
	rejections int
	// reloadAt is when a rejected grant may be loaded again, or zero if there is no such grant.
	reloadAt time.Time
}

// needsLoad reports whether a machine without a token must read the store before it requests a new one or prompts the user.
func (s *storedGrant) needsLoad(now time.Time) bool {
	mayReload := !s.reloadAt.IsZero() && !now.Before(s.reloadAt)
	return !s.isLoaded || mayReload
}

func (s *storedGrant) onLoaded() {
	s.isLoaded = true
	s.reloadAt = time.Time{}
}

// onRejected handles a refresh after which the user must authorize. Only invalid_grant and the like delete the grant.
// It stays stored if a gateway has responded with 403, for example, or the client's secret was wrong. So after a backoff,
// the next request loads the grant and tries it again.
func (s *storedGrant) onRejected(now time.Time) {
	s.rejections++
	s.reloadAt = now.Add(delays.Exponential(firstReloadDelay, maxPause, s.rejections))
}

func (s *storedGrant) onTokenIssued() { s.rejections = 0 }
