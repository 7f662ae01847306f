package spec

import (
	"slices"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// maxServerDescription limits a server's description, in characters. Every model request carries it.
const maxServerDescription = 1024

// UsesLogin reports whether each user authorizes the server in a browser, with the OAuth grant authorization_code.
func (s Server) UsesLogin() bool { return s.OAuth != nil && s.OAuth.Grant == GrantAuthorizationCode }

// UserSecrets returns the sorted names of the secrets that a user needs to connect the server; see [Server.OnDemand]. It
// omits those of an OAuth client, which belong to the deployment, and those of a launcher, which the Spec does not know.
func (s Server) UserSecrets() []string {
	names := []string{s.Credential, s.ClientCertificate, s.ClientKey}
	for _, header := range s.Headers {
		names = append(names, header.Credential)
	}
	if s.OAuth != nil {
		names = append(names, s.OAuth.AssertionCredential)
		if provider := s.OAuth.IdentityProvider; provider != nil {
			names = append(names, provider.IDTokenCredential)
		}
	}
	return slices.DeleteFunc(sorted(names), func(name string) bool { return name == "" })
}

func (s Server) validateOnDemand(path string, found *strictyaml.Problems) {
	if utf8.RuneCountInString(s.Description) > maxServerDescription || !printable(s.Description, "\t\r\n") {
		found.Add(path+".description", "description must have at most %d characters, and no control characters", maxServerDescription)
	}
	canBeConnected := s.UsesLogin() || len(s.UserSecrets()) > 0 || s.Launcher != ""
	if s.OnDemand && !canBeConnected {
		found.Add(path+".on_demand", "on_demand needs something that a user can connect: oauth with the grant authorization_code, "+
			"or a secret such as credential; for a server that may be down, use optional")
	}
}

func (s *Spec) hasServerOnDemand() bool {
	return slices.ContainsFunc(s.MCPServers, func(server Server) bool { return server.OnDemand })
}
