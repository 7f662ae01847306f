package run

import (
	"github.com/psych-systems/psych-go/internal/core/ondemand"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// checkBeforeWaiting handles a call that a server with on_demand has rejected for want of a login. Tool lists are cached, so
// this is how a Run usually learns of a revoked grant. The call then fails, and the model can ask with connect_server,
// which the user can decline. If the grant still exists, the call needs more OAuth scopes, and waits for them.
func (c *callRunner) checkBeforeWaiting(call *toolCall, server *spec.Server, wait *journal.Suspended) {
	c.table.move(call, retryPhase(call))
	c.emit(checkCallServer{callID: call.id, server: server, wait: wait})
}

func (c *callRunner) onServerChecked(checked callServerChecked) {
	call, active := c.table.find(checked.callID, phasesActive)
	switch {
	case !active || c.ending != nil:
	case checked.wait == nil:
		c.onConnectChecked(call, checked.err, c.now())
	case ondemand.Needs(checked.err) != "":
		c.settle(call, c.now(), failed(checked.err))
	default:
		c.waits.hold(*checked.wait)
	}
}
