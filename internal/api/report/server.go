package report

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Server is a server of a Spec.
type Server struct {
	// Name is the server's alias in the Spec.
	Name string `json:"name"`
	// URL has the same form as [Connection.URL].
	URL string `json:"url"`
	// ServerID is as in [Connection].
	ServerID string `json:"server_id"`
	// Person reports whether the server needs a user's authorization.
	Person bool `json:"person"`
}

// serverID returns the opaque ID of a URL from [displayURL]. It is a hash without a secret key, so all nodes agree on it.
// That reveals nothing: the URL has no query, and its masked segments are too long to guess.
func serverID(shown string) string {
	digest := sha256.Sum256([]byte(shown))
	return hex.EncodeToString(digest[:12])
}

// ServersOf converts a Spec's servers.
func ServersOf(definition spec.Spec) []Server {
	servers := make([]Server, len(definition.MCPServers))
	for i, server := range definition.MCPServers {
		url, err := messages.CanonicalAddress(server.Address())
		if err != nil {
			url = server.URL
		}
		_, shown := displayURL(url)
		servers[i] = Server{Name: server.Name, URL: shown, ServerID: serverID(shown), Person: server.OAuth != nil && server.OAuth.Grant == spec.GrantAuthorizationCode}
	}
	return servers
}
