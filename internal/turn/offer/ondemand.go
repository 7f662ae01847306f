package offer

import (
	"github.com/psych-systems/psych-go/internal/core/ondemand"
	"github.com/psych-systems/psych-go/journal"
)

// unconnectedStatus holds what follows the alias of an unconnected server in a prompt, by what the server needs. It says
// nothing about the user, so that users with equal connections share the provider's prompt cache.
var unconnectedStatus = map[string]string{
	journal.NeedsLogin:  " (not connected)",
	journal.NeedsSecret: " (unusable until a secret, such as an API key, is stored for the user outside of this chat)",
}

func (s Server) needs() string { return ondemand.Needs(s.Unreachable) }

// hidden reports whether the server has on_demand and the tenant may not use it. No text for a model names it then.
func (s Server) hidden() bool { return ondemand.IsForbidden(s.Unreachable) }
