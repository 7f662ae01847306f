package pool

import (
	"cmp"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/mcp/connhealth"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// lastUseShownFor is how long the pool remembers how a closed connection's last use went. It outlasts a holiday weekend.
	lastUseShownFor = 7 * 24 * time.Hour
	// maxLastUses limits the remembered failures, and separately the successes.
	maxLastUses = 1024
)

// lastUses remembers the latest evidence of the connections that were closed because they were unused. Otherwise a server
// that is down would look healthy as soon as its users had given up on it. The zero value is ready.
type lastUses struct {
	failures map[messages.PoolKey]*messages.ConnectionStatus
	// successes holds each tenant's latest success with each server. It can contradict a failure of another tenant or on
	// another node, which would otherwise reappear when the successful connection closed.
	successes map[tenantServer]lastSuccess
}

type tenantServer struct{ tenant, url, transport string }

type lastSuccess struct {
	key    messages.PoolKey
	status *messages.ConnectionStatus
}

// stopUnused stops a connection that is idle, evicted or retired, and remembers how its last use went.
func (m *machine) stopUnused(connection *entry) []effect {
	if connection.state == stateRunning && !connection.forbidden {
		m.lastUses.remember(connection)
	}
	return m.becomeStopping(connection)
}

func (l *lastUses) remember(connection *entry) {
	status := connection.status
	if status.GetCheckedUnixMs() == 0 {
		return
	}
	if l.failures == nil {
		l.failures = map[messages.PoolKey]*messages.ConnectionStatus{}
		l.successes = map[tenantServer]lastSuccess{}
	}
	closed := &messages.ConnectionStatus{
		Id:            connection.id,
		Key:           connection.key.Message(),
		State:         "closed",
		Breaker:       "closed",
		Server:        status.GetServer(),
		CheckedUnixMs: status.GetCheckedUnixMs(),
	}
	if len(connection.targets) > 0 {
		closed.Target = connection.targets[len(connection.targets)-1]
	}
	switch {
	case awaitsLogin(status, closed.GetTarget()):
	case connhealth.HasFailed(status):
		closed.LastError = cmp.Or(status.GetLastError(), status.GetGrant().GetWhy(), "its requests kept failing")
		closed.Unusable = true
		closed.Outage = connhealth.IsOutage(status)
		l.addFailure(connection.key, closed)
	case status.GetLastError() == "":
		l.addSuccess(connection.key, closed)
	}
}

// awaitsLogin reports whether an OAuth connection has an error that blames neither its server nor the token endpoint, as
// when its user has left a login unfinished.
func awaitsLogin(status *messages.ConnectionStatus, target *messages.Target) bool {
	isBroken := status.GetUnusable() || status.GetOutage() || status.GetGrant().GetState() == "backing-off" || status.GetBreaker() == "open"
	return target.GetGrant() != nil && status.GetLastError() != "" && !isBroken
}

// addFailure remembers a failure. If there are too many, it forgets the oldest one of the tenant that has the most, so
// that one tenant's outage cannot hide another's.
func (l *lastUses) addFailure(key messages.PoolKey, status *messages.ConnectionStatus) {
	l.failures[key] = status
	if len(l.failures) <= maxLastUses {
		return
	}
	counts := map[string]int{}
	for other := range l.failures {
		counts[tenantOf(other)]++
	}
	victim := key
	for other, failed := range l.failures {
		byCount := cmp.Compare(counts[tenantOf(other)], counts[tenantOf(victim)])
		byAge := cmp.Compare(l.failures[victim].GetCheckedUnixMs(), failed.GetCheckedUnixMs())
		if cmp.Or(byCount, byAge) > 0 {
			victim = other
		}
	}
	delete(l.failures, victim)
}

// addSuccess remembers a success, and forgets the failures of the same tenant that it contradicts. If there are too many
// successes, it forgets the oldest.
func (l *lastUses) addSuccess(key messages.PoolKey, status *messages.ConnectionStatus) {
	maps.DeleteFunc(l.failures, func(other messages.PoolKey, failed *messages.ConnectionStatus) bool {
		return other.URL() == key.URL() && tenantOf(other) == tenantOf(key) && !connhealth.Failing([]*messages.ConnectionStatus{failed, status})[0]
	})
	server := tenantServer{tenantOf(key), key.URL(), status.GetKey().GetTransport()}
	if status.GetCheckedUnixMs() > l.successes[server].status.GetCheckedUnixMs() {
		l.successes[server] = lastSuccess{key, status}
	}
	if len(l.successes) <= maxLastUses {
		return
	}
	oldest := server
	oldestAt := status.GetCheckedUnixMs()
	for other, success := range l.successes {
		if at := success.status.GetCheckedUnixMs(); at < oldestAt {
			oldest = other
			oldestAt = at
		}
	}
	delete(l.successes, oldest)
}

// forget deletes the failures and successes that match.
func (l *lastUses) forget(matches func(messages.PoolKey, *messages.ConnectionStatus) bool) {
	maps.DeleteFunc(l.failures, matches)
	maps.DeleteFunc(l.successes, func(_ tenantServer, success lastSuccess) bool { return matches(success.key, success.status) })
}

func (l *lastUses) expire(now time.Time) {
	l.forget(func(_ messages.PoolKey, status *messages.ConnectionStatus) bool {
		return now.Sub(time.UnixMilli(status.GetCheckedUnixMs())) >= lastUseShownFor
	})
}

// withFailure returns the status of an open connection. If that has no evidence yet, as while it dials, the failure of
// its predecessor is still the latest.
func (l *lastUses) withFailure(key messages.PoolKey, status *messages.ConnectionStatus) *messages.ConnectionStatus {
	failed := l.failures[key]
	if failed == nil || status.GetLastError() != "" {
		return status
	}
	shown := proto.CloneOf(status)
	shown.LastError = failed.GetLastError()
	shown.CheckedUnixMs = failed.GetCheckedUnixMs()
	shown.Unusable = true
	shown.Outage = failed.GetOutage()
	return shown
}

// listLastUses returns what the pool remembers of a tenant's closed connections, or of all if tenant is "". An ordinary
// listing has only the failures. One with targets, which a caller requests to judge failures, has the successes too.
func (m *machine) listLastUses(tenant string, withTargets bool) (statuses []*messages.ConnectionStatus) {
	for key, status := range m.lastUses.failures {
		if (tenant != "" && tenantOf(key) != tenant) || m.entries[key] != nil {
			continue
		}
		if !withTargets {
			status = proto.CloneOf(status)
			status.Target = nil
		}
		statuses = append(statuses, status)
	}
	for server, success := range m.lastUses.successes {
		if withTargets && (tenant == "" || server.tenant == tenant) {
			statuses = append(statuses, success.status)
		}
	}
	return statuses
}
