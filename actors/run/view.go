package run

import (
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// view returns the tools of a server that the Run may use now. It lets another node omit the
// rest from its response.
func (t *turnRunner) view(server spec.Server) *messages.View {
	return &messages.View{Tenant: namesOf(t.rules.tenant(server.Name)), Spec: namesOf(server.Grant())}
}

// allNames is shared, because messages are never modified.
var allNames = &messages.Names{All: true}

func namesOf(grant narrow.Grant) *messages.Names {
	if grant.IsAll() {
		return allNames
	}
	return &messages.Names{Patterns: grant.Patterns()}
}
