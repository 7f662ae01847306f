package report

import (
	"time"

	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/messages"
)

// Connection is a connection as an operator sees it.
type Connection struct {
	ID        string         `json:"id"`
	Scope     messages.Scope `json:"scope"`
	Server    string         `json:"server"`
	URL       string         `json:"url"`
	Transport string         `json:"transport"`
	// ServerID is the same for the connections, grants and servers of one URL. Compare it instead of URL, which the API
	// masks for most callers.
	ServerID string `json:"server_id"`
	// State is idle, connecting, ready, backing-off or closed.
	State string `json:"state"`
	// Revision is the negotiated protocol revision. It is empty until the first negotiation.
	Revision string `json:"revision"`
	Tools    int    `json:"tools"`
	// CatalogueAgeMS is the age of the cached tool list and CatalogueTTLMS its time to live. Both are 0 if no
	// list is cached.
	CatalogueAgeMS int64 `json:"catalogue_age_ms"`
	CatalogueTTLMS int64 `json:"catalogue_ttl_ms"`
	// Breaker is closed, half-open or open.
	Breaker   string `json:"breaker"`
	LastError string `json:"last_error"`
	// CheckedAt is the time of the latest success, or of LastError.
	CheckedAt time.Time `json:"checked_at,omitzero"`
	// Failing follows the latest evidence, whereas LastError stays until the connection is used again.
	Failing       bool   `json:"failing"`
	CallsInFlight int    `json:"calls_in_flight"`
	CallsWaiting  int    `json:"calls_waiting"`
	Restarts      int    `json:"restarts"`
	Grant         *Grant `json:"grant"`
	// Node is the cluster node that holds the connection; absent without a cluster.
	Node string `json:"node,omitempty"`
}

// ConnectionOf converts a connection's status.
func ConnectionOf(connection engine.Connection) Connection {
	_, shown := displayURL(connection.GetKey().GetUrl())
	return Connection{
		ID:             connection.GetId(),
		Scope:          connection.Scope(),
		Server:         connection.GetServer(),
		URL:            shown,
		ServerID:       serverID(shown),
		Transport:      connection.GetKey().GetTransport(),
		State:          connection.GetState(),
		Revision:       connection.GetProtocolVersion(),
		Tools:          int(connection.GetToolCount()),
		CatalogueAgeMS: connection.CatalogueAge().Milliseconds(),
		CatalogueTTLMS: connection.GetCatalogueTtlMs(),
		Breaker:        connection.GetBreaker(),
		LastError:      connection.GetLastError(),
		CheckedAt:      connection.CheckedAt(),
		Failing:        connection.Failing,
		CallsInFlight:  int(connection.GetCallsInFlight()),
		CallsWaiting:   int(connection.GetCallsWaiting()),
		Restarts:       int(connection.GetRestarts()),
		Grant:          grantOf(connection.GetGrant()),
		Node:           connection.GetNode(),
	}
}
