package run

import (
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/ondemand"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
)

// A call of connect_server waits for the user's login before its start is recorded, as a call that needs approval does. A
// denied call has therefore never started, and is refused. A login is not recorded, so each time the Run continues, it
// dispatches the call again and looks for the grant.
func init() {
	register(toolkind.Connect, executor{
		admit:   admitConnect,
		start:   (*callRunner).startConnect,
		execute: (*callRunner).reportConnected,
		atomic:  true,
	})
}

// serverToConnect returns the alias that a call of connect_server names.
func serverToConnect(call *toolCall) string { return rawjson.Text(call.route.Arguments, "server") }

func admitConnect(c *callRunner, call *toolCall) error {
	alias := serverToConnect(call)
	if _, known := c.turn.listings.of(alias); !known {
		return failure.New(failure.KindInvalidArguments, fmt.Sprintf("the server %.80q does not exist; use a name from the list of tool servers", alias), nil)
	}
	return nil
}

// startConnect starts a call whose server is connected. For another server it checks the stores again, because the user may
// have connected it while the model was responding.
func (c *callRunner) startConnect(call *toolCall) {
	alias := serverToConnect(call)
	if found, _ := c.turn.listings.of(alias); ondemand.Needs(found.err) == "" {
		c.recordStart(call)
		return
	}
	if !call.in(phasePreparing) {
		c.table.move(call, phasePreparing)
	}
	c.emit(checkCallServer{callID: call.id, server: c.server(alias)})
}

// onConnectChecked starts, refuses or holds a call of connect_server. err is the result of checking its server again.
func (c *callRunner) onConnectChecked(call *toolCall, err error, now time.Time) {
	if c.waits.handingOver {
		c.table.drop(call)
		return
	}
	alias := serverToConnect(call)
	found, _ := c.turn.listings.of(alias)
	isConnected := err == nil && !found.seemedConnected // otherwise the server has rejected the stored grant
	if isConnected && !c.hasDeclined(alias) {
		c.recordStart(call)
		return
	}
	if obstacle := c.whyCannotAsk(alias, found.err); obstacle != "" {
		c.refuseConnect(call, found.err, obstacle)
		return
	}
	wait := c.waits.newWait(journal.ReasonAuthorization, call, found.err.Error(), now)
	wait.Server = alias
	wait.Deniable = true
	if recorded := c.log.Call(call.id).Wait; recorded != nil && recorded.Deniable {
		wait = *recorded // a new wait would reject the denial of a user who has seen this one
	}
	c.waits.hold(wait)
}

// whyCannotAsk returns what keeps the Run from asking the user to connect a server, or "" if nothing does.
func (c *callRunner) whyCannotAsk(alias string, unconnected error) string {
	switch {
	case ondemand.Needs(unconnected) == journal.NeedsSecret:
		return "that cannot be done in this chat, so tell the user, and do not ask for its value"
	case c.hasDeclined(alias):
		return "the user has already declined that, so continue without the server"
	case c.isScheduled():
		return "a scheduled run cannot ask for that, so say in your response what is missing"
	case !c.waits.canWait(journal.ReasonAuthorization):
		return "an in-memory run cannot wait for that, so tell the user"
	default:
		return ""
	}
}

// isScheduled reports whether a schedule has started the Run or its root, so that no user is present.
func (m *machine) isScheduled() bool {
	if parent := m.log.Started.Parent; parent != nil {
		return schedule.OfRun(parent.Root) != ""
	}
	return schedule.OfRun(m.runID) != ""
}

func (c *callRunner) refuseConnect(call *toolCall, unconnected error, obstacle string) {
	finished := failed(failure.New(failure.KindOf(unconnected), unconnected.Error()+"; "+obstacle, nil))
	finished.Outcome = journal.OutcomeRefused
	finished.Verdict = journal.VerdictDeny
	finished.Rule = gate.ByAccess
	if c.isScheduled() {
		finished = journal.WithWarnings(finished, warning.ServerNotConnected.New(serverToConnect(call),
			"a scheduled run continued without a server that it asked for, because %s", unconnected.Error()))
	}
	c.finish(call, call.route.Tool.Public, finished)
}

// reportConnected records the outcome of a call of connect_server that has nothing to wait for.
func (c *callRunner) reportConnected(call *toolCall, now time.Time) {
	alias := serverToConnect(call)
	if found, _ := c.turn.listings.of(alias); found.err != nil && !ondemand.IsLeftOut(found.err) {
		message := fmt.Sprintf("the server %q is unavailable: %v", alias, found.err)
		c.settle(call, now, failed(failure.New(failure.KindMcpServerUnreachable, message, modeltext.Quoting(found.err, nil))))
		return
	}
	c.settle(call, now, journal.ToolCallFinished{
		Outcome: journal.OutcomeOK,
		Result:  fmt.Sprintf("The server %q is connected. Continue with its tools.", alias),
	})
}
