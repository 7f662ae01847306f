package run

import (
	"errors"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/internal/turn/modelcall"
	"github.com/psych-systems/psych-go/model"
)

// terminalHosts holds the names of the model endpoints whose host has been resolved by a process that runs at a terminal.
// The configuration limits their number.
type terminalHosts struct{ resolved sync.Map }

// suspectsWrongHost reports whether a Run should fail instead of waiting for a model, because the model's host name does not
// exist and is probably mistyped. err is the result of a model request.
//
// That holds only if a user at the terminal can correct the name, and it has never worked: neither in this process, nor in
// the Run's conversation. A container's name, for example, is missing while it restarts.
func (t *turnRunner) suspectsWrongHost(err error) bool {
	hosts := t.rules.terminalHosts
	if hosts == nil {
		return false
	}
	if down, ok := errors.AsType[*modelcall.Outage](err); !ok || !down.HostMissing {
		hosts.resolved.Store(t.spec.Model.Endpoint, true)
		return false
	}
	_, wasResolved := hosts.resolved.Load(t.spec.Model.Endpoint)
	isResponse := func(message model.Message) bool { return message.Role == model.RoleAssistant }
	return !wasResolved && t.log.Turn <= 1 && !slices.ContainsFunc(t.log.Conversation, isResponse)
}
