package pool

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
)

const (
	// crashShownFor is how long a connection's status mentions a crash.
	crashShownFor = time.Minute
	// closedShownFor is how long the pool lists a connection that it has stopped for crashing too often, and maxClosed
	// is how many of those it lists at most.
	closedShownFor = time.Hour
	maxClosed      = 256
)

// A tenant can read the status of its connections, and a panic's value may contain anything, so these errors omit it.
const (
	recentCrash     = "the connection crashed within the last minute; the runtime's log has the cause"
	repeatedCrashes = "the connection crashed repeatedly and was closed; the runtime's log has the cause"
)

// closedConnection is the final status of a connection that was stopped because it crashed too often.
type closedConnection struct {
	key       messages.PoolKey
	status    *messages.ConnectionStatus
	crashedAt time.Time
}

func (m *machine) onCrashed(id string, now time.Time) {
	if connection, known := m.byID[id]; known {
		connection.crashedAt = now
		connection.awaitsRestart = true
	}
}

func (m *machine) onRestarted(id string) {
	if connection, known := m.byID[id]; known {
		connection.restarts++
		connection.awaitsRestart = false
	}
}

// onGaveUp records the final status of a connection that the supervisor is stopping because it crashed too often. If
// the pool was already stopping the connection, as for an erasure, it records nothing.
func (m *machine) onGaveUp(id string, now time.Time) {
	connection, known := m.byID[id]
	if !known || connection.state == stateStopping {
		return
	}
	m.becomeStopping(connection)
	status := &messages.ConnectionStatus{
		Id:        id,
		Key:       connection.key.Message(),
		State:     "closed",
		Server:    connection.status.GetServer(),
		Breaker:   connection.status.GetBreaker(),
		Restarts:  connection.restarts,
		LastError: repeatedCrashes,
	}
	delete(m.lastUses.failures, connection.key)
	m.expireClosed(now)
	m.closed = append(m.closed, closedConnection{key: connection.key, status: status, crashedAt: now})
	if len(m.closed) > maxClosed {
		m.closed = slices.Delete(m.closed, 0, 1)
	}
}

// replaceClosed lets a new connection take the place of a closed one with the same key, if there is one. A Run retries
// immediately, so the new connection keeps the time of the last crash. Otherwise the key would look healthy just after its
// worst failure.
func (m *machine) replaceClosed(made *entry) {
	i := slices.IndexFunc(m.closed, func(closed closedConnection) bool { return closed.key == made.key })
	if i >= 0 {
		made.crashedAt = m.closed[i].crashedAt
		m.closed = slices.Delete(m.closed, i, i+1)
	}
}

func (m *machine) expireClosed(now time.Time) {
	m.closed = slices.DeleteFunc(m.closed, func(closed closedConnection) bool { return now.Sub(closed.crashedAt) >= closedShownFor })
}

// shownStatus returns the connection's status for a listing. A crashed actor reports nothing, and its replacement
// knows nothing of the crash, so the pool adds a recent crash to a copy of the latest report.
func (e *entry) shownStatus(now time.Time) *messages.ConnectionStatus {
	if now.Sub(e.crashedAt) >= crashShownFor {
		return e.status
	}
	shown := proto.CloneOf(e.status)
	shown.Restarts = e.restarts
	shown.LastError = recentCrash
	shown.Unusable = true
	shown.CheckedUnixMs = 0 // the successes of other connections do not contradict a crash
	if other := e.status.GetLastError(); other != "" {
		shown.LastError += "; its last error: " + other
	}
	if e.awaitsRestart {
		// The report is from before the crash, which has ended the connection's sessions and calls.
		shown.State = "backing-off"
		shown.CallsInFlight = 0
		shown.CallsWaiting = 0
	}
	return shown
}
