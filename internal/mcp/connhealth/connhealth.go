// Package connhealth decides which pooled connections are failing.
//
// A connection keeps its last error until it is used again, even after it has closed. Suppose that a server was down when Ann used it,
// and has responded to Bob since. Ann's connection still has the error, but the latest evidence is that the server works.
package connhealth

import (
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// peers identifies connections that would all get the same response. If only the URL and the transport are set, they would
// all notice an outage.
type peers struct{ url, transport, tenant, credential string }

// Failing reports for each status whether its connection has failed, and no later success of another one contradicts that.
// It recognizes the connections that share a credential only by statuses that have their targets.
func Failing(statuses []*messages.ConnectionStatus) []bool {
	succeededAt := map[peers]int64{}
	checkedAt := map[lineage]int64{}
	for _, status := range statuses {
		checkedAt[lineageOf(status)] = max(checkedAt[lineageOf(status)], status.GetCheckedUnixMs())
		if status.GetLastError() == "" && !HasFailed(status) {
			for _, group := range []peers{ofServer(status), ofCredential(status)} {
				succeededAt[group] = max(succeededAt[group], status.GetCheckedUnixMs())
			}
		}
	}
	failing := make([]bool, len(statuses))
	for i, status := range statuses {
		group, isShared := affected(status)
		isOutdated := isShared && succeededAt[group] > status.GetCheckedUnixMs()
		isReplaced := IsRemembered(status) && checkedAt[lineageOf(status)] > status.GetCheckedUnixMs()
		failing[i] = HasFailed(status) && !isOutdated && !isReplaced
	}
	return failing
}

// lineage identifies connections of which the later one replaces the earlier. After a key has moved to another node, both
// have the same ID. After a new login, the ID changes, but the user and the server do not.
type lineage struct{ id, tenant, principal, url string }

func lineageOf(status *messages.ConnectionStatus) lineage {
	if status.GetTarget().GetGrant() == nil {
		return lineage{id: status.GetId()}
	}
	key := status.GetKey()
	return lineage{tenant: key.GetTenant(), principal: key.GetPrincipal(), url: key.GetUrl()}
}

// IsRemembered reports whether a status is the last evidence of a connection that was closed for being unused.
func IsRemembered(status *messages.ConnectionStatus) bool {
	return status.GetState() == "closed" && status.GetCheckedUnixMs() > 0
}

// IsOutage reports whether a connection has failed because its server did not respond.
func IsOutage(status *messages.ConnectionStatus) bool {
	return status.GetOutage() && status.GetGrant().GetState() != "backing-off"
}

// HasFailed reports whether a connection is failing by its own evidence. A missing login is no failure.
func HasFailed(status *messages.ConnectionStatus) bool {
	switch {
	case status.GetGrant().GetState() == "needs-authorization":
		return false
	case status.GetGrant().GetState() == "backing-off", status.GetState() == "backing-off":
		return true
	case status.GetBreaker() == "open", status.GetBreaker() == "half-open":
		return true
	default:
		return status.GetLastError() != "" && (status.GetUnusable() || status.GetState() != "ready")
	}
}

// affected returns the connections that the cause of a connection's failure would make fail too, if there can be any.
func affected(status *messages.ConnectionStatus) (_ peers, isShared bool) {
	target := status.GetTarget()
	switch {
	case status.GetCheckedUnixMs() == 0: // it has crashed, or was never checked
		return peers{}, false
	case status.GetKey().GetTransport() == string(messages.TransportStdio): // each connection has its own process
		return peers{}, false
	case IsOutage(status):
		return ofServer(status), true
	case target.GetGrant() != nil:
		return ofCredential(status), target.GetGrant().GetType() == string(spec.GrantClientCredentials)
	default:
		return ofCredential(status), target.GetCredential() != ""
	}
}

func ofServer(status *messages.ConnectionStatus) peers {
	return peers{url: status.GetKey().GetUrl(), transport: status.GetKey().GetTransport()}
}

func ofCredential(status *messages.ConnectionStatus) peers {
	group := ofServer(status)
	group.tenant = status.GetKey().GetTenant()
	group.credential = status.GetKey().GetCredentialIdentity()
	return group
}
