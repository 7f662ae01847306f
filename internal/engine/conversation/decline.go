package conversation

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

// A user who is asked to connect a server may ignore the request and write again. A queued message would get no response
// for as long as the Run waits, so it declines the request. Its own Run may ask again. For a message that steers the waiting
// Run, see [runstore.EndsByMessage].

// noteConnecting is called for each Run that the message passes on the way to its position. An interrupt cancels the Run
// in progress, so it has nothing to decline.
func (d *delivery) noteConnecting(run *runlog.Summary) {
	if d.Mode != Interrupt && runstore.WaitsOnlyToConnect(&run.State) {
		d.connecting = run.RunID
	}
}

// declineToConnect is called once the message is stored. It ignores errors, because the request then stays open, and the
// user can still decide it or write again.
func (d *delivery) declineToConnect(ctx context.Context) {
	if d.connecting == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runstore.Timeout)
	defer cancel()
	_ = runstore.DeclineToConnect(ctx, d.Store, d.connecting, d.Delegate.Name)
}
