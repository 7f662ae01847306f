package connection

import (
	"time"

	"github.com/psych-systems/psych-go/failure"
)

// evidence describes the latest dial, listing or call that indicated whether the server works. Package connhealth compares
// it with that of the server's other connections.
type evidence struct {
	at time.Time
	// unusable means that the next request would probably fail too, although a session may be open. A call that was sent
	// does not indicate that, because its tool may be the only broken one.
	unusable bool
	// outage means that the server did not respond, as opposed to rejecting this connection.
	outage bool
}

// noteSuccess records that the server has responded.
func (m *machine) noteSuccess(now time.Time) {
	m.lastError = nil
	m.evidence = evidence{at: now}
}

// onListingFailed records why a catalog could not fetch a tool list.
func (m *machine) onListingFailed(why error, outage bool, now time.Time) {
	kind := failure.KindOf(why)
	waitsForUs := kind == failure.KindBusy || kind == failure.KindAuthorizationRequired
	m.lastError = why
	m.evidence = evidence{at: now, unusable: !waitsForUs && !isInconclusive(why), outage: outage}
}
