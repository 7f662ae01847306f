package spec

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

const (
	defaultMaxTurns          = 32
	defaultDeadline          = 10 * time.Minute
	defaultTransport         = messages.TransportHTTP
	defaultSession           = SessionShared
	defaultApprovals         = ApprovalsRefuse
	defaultGrant             = GrantClientCredentials
	defaultRegistration      = true
	defaultApplicationType   = applicationNative
	defaultClientName        = "psych"
	applicationNative        = "native"
	applicationWeb           = "web"
	methodClientSecretBasic  = "client_secret_basic"
	methodClientSecretPost   = "client_secret_post"
	methodPrivateKeyJWT      = "private_key_jwt"
	methodNoneAuthentication = "none"
)

// withDefaults returns a deep copy of s with all defaults filled in.
func (s Spec) withDefaults() Spec {
	s = s.withPeersAsServers()
	for i := range s.MCPServers {
		s.MCPServers[i] = s.MCPServers[i].withDefaults()
	}
	s.Model = s.Model.clone()
	s.Tools = slices.Clone(s.Tools)
	s.Skills = slices.Clone(s.Skills)
	s.Memory = copied(s.Memory)
	s.FileTools = sorted(s.FileTools)
	s.Context = sorted(s.Context)
	s.Agents = slices.Clone(s.Agents)
	for i := range s.Agents {
		s.Agents[i] = s.Agents[i].withDefaults()
	}
	if s.CodeExecution != nil {
		s.CodeExecution = new(s.CodeExecution.withDefaults())
	}
	s.Limits.MaxTurns = cmp.Or(s.Limits.MaxTurns, defaultMaxTurns)
	s.Limits.Deadline = cmp.Or(s.Limits.Deadline, defaultDeadline)
	return s
}

func (c CodeExecution) withDefaults() CodeExecution {
	c.Approvals = cmp.Or(c.Approvals, defaultApprovals)
	c.Bindings = sorted(c.Bindings)
	return c
}

func (s Server) withDefaults() Server {
	s.Transport = cmp.Or(s.Transport, defaultTransport)
	s.Session = cmp.Or(s.Session, defaultSession)
	s.Optional = s.Optional || s.OnDemand
	s.Allow = sorted(s.Allow)
	s.Overrides = copyOverrides(s.Overrides)
	s.SendMetadata = sorted(s.SendMetadata)
	s.CredentialScheme = copied(s.CredentialScheme)
	s.Headers = maps.Clone(s.Headers)
	s.Preload = copied(s.Preload)
	if s.OAuth != nil {
		s.OAuth = new(s.OAuth.withDefaults())
	}
	return s
}

func (o OAuth) withDefaults() OAuth {
	o.Grant = cmp.Or(o.Grant, defaultGrant)
	o.Scopes = slices.Clone(o.Scopes)
	o.TokenEndpointAuthMethod = copied(o.TokenEndpointAuthMethod)
	o.PrivateKeyCredential = copied(o.PrivateKeyCredential)
	o.AllowDynamicRegistration = new(o.mayRegister())
	o.ApplicationType = cmp.Or(o.ApplicationType, defaultApplicationType)
	o.ClientName = cmp.Or(o.ClientName, defaultClientName)
	o.RedirectURIs = slices.Clone(o.RedirectURIs)
	o.IdentityProvider = copied(o.IdentityProvider)
	return o
}

func (o OAuth) mayRegister() bool {
	if o.AllowDynamicRegistration == nil {
		return defaultRegistration
	}
	return *o.AllowDynamicRegistration
}

// sorted returns a sorted copy of patterns without duplicates.
func sorted(patterns []string) []string {
	patterns = slices.Clone(patterns)
	slices.Sort(patterns)
	return slices.Compact(patterns)
}

func copied[T any](value *T) *T {
	if value == nil {
		return nil
	}
	return new(*value)
}
