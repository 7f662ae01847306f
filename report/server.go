package report

import (
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Server is a server of a Spec.
type Server struct {
	// Name is the server's alias in the Spec.
	Name string `json:"name"`
	// URL has the same form as [Connection.URL].
	URL string `json:"url"`
	// Person reports whether the server needs a user's authorization.
	Person bool `json:"person"`
}

// ServersOf converts a Spec's servers.
func ServersOf(definition spec.Spec) []Server {
	servers := make([]Server, len(definition.MCPServers))
	for i, one := range definition.MCPServers {
		url, err := messages.CanonicalAddress(one.Address())
		if err != nil {
			url = one.URL
		}
		_, shown := displayURL(url)
		servers[i] = Server{Name: one.Name, URL: shown, Person: one.OAuth != nil && one.OAuth.Grant == spec.GrantAuthorizationCode}
	}
	return servers
}
