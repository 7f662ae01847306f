package run

import (
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// view returns a filter for the server's tools that the Run may use now. A remote node uses it to omit the
// definitions of the other tools from its response.
func (t *turnRunner) view(server spec.Server) *messages.View {
	return &messages.View{Tenant: namesOf(t.rules.tenant(server.Name)), Spec: namesOf(server.Grant())}
}

// allNames matches every tool name. It can be shared because messages are never modified.
var allNames = &messages.Names{All: true}

func namesOf(grant narrow.Grant) *messages.Names {
	if grant.IsAll() {
		return allNames
	}
	return &messages.Names{Patterns: grant.Patterns()}
}
