package run

import (
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/model"
)

// firstSessionlessRevision is the first revision of MCP without sessions. Revisions are dates, so they compare as text.
const firstSessionlessRevision = "2026-07-28"

// missingSessions returns a warning for each HTTP server that should have a private session, but whose revision has none.
// A stdio server's process is private in any revision. If legacy_protocol is set already, the server has no older
// revision, so its tools cannot rely on a session.
func (t *turnRunner) missingSessions() (warnings []model.Warning) {
	for _, found := range t.listings.results {
		server := found.server
		isSessionless := !found.isStdio() && found.snapshot.GetProtocolVersion() >= firstSessionlessRevision
		if isSessionless && t.calls.hasPrivateSession(server.Name) && !server.LegacyProtocol {
			warnings = append(warnings, warning.SessionMissing.New(server.Name,
				"the server %s speaks a revision of MCP without sessions, so session: %s neither keeps nor separates its state; "+
					"if its tools need that, set legacy_protocol: true", server.Name, server.Session))
		}
	}
	return warnings
}

// onSessionListed receives the label of the session that has returned a tool list. It ignores a response that the turn no
// longer waits for.
func (t *turnRunner) onSessionListed(requestID, label string) {
	if index, isAwaited := t.listings.awaiting(requestID); isAwaited && t.state == stateResolving {
		t.calls.sessions.ObserveListing(t.spec.MCPServers[index].Name, label)
	}
}
