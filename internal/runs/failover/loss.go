package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// action is what became of a Run that lost records. The values are logged.
type action string

const (
	actionContinues action = "continues"
	actionFailed    action = "failed"
	actionCancelled action = "cancelled"
	// actionNone is for a Run that has finished, or that another process has continued.
	actionNone     action = "none"
	actionVanished action = "vanished"
	actionDeleted  action = "deleted"
)

// maxNames limits the calls that an error names.
const maxNames = 100

// loss describes the lost records of one Run, and the lost writes of its sub-agents.
type loss struct {
	runID string
	scope messages.Scope
	// records counts the lost records.
	records int64
	// replaced means that the stored Run with this ID appears to have started later, as when a deleted Run's idempotency key
	// is used again. continued means that an owner has written records in place of the lost ones.
	replaced, continued bool
	// byOwner, startsTurn and stops are as in [ack], for any of the lost appends.
	byOwner, startsTurn, stops bool
	// writes holds the calls whose start was lost. The first inTurn of them belong to the last stored turn.
	writes []journal.ToolCallStarted
	inTurn int
	// open holds the writes that the store shows as started, and whose outcome may have been lost.
	open []journal.ToolCallStarted
	// inherited names the writes of sub-agents.
	inherited []string
	action    action
}

// newLoss returns the loss that starts with an append, given the Run's stored log.
func newLoss(first ack, log []mark) *loss {
	after := log[min(first.first-1, int64(len(log))):]
	return &loss{
		runID:     first.runID,
		replaced:  len(log) > 0 && (first.first == 1 || log[0].at > first.mark.at),
		continued: slices.ContainsFunc(after, func(stored mark) bool { return isByOwner(stored.kind) }),
	}
}

// add adds the next lost append.
func (l *loss) add(a ack) {
	l.scope = messages.Scope{Tenant: cmp.Or(l.scope.Tenant, a.scope.Tenant), Principal: cmp.Or(l.scope.Principal, a.scope.Principal)}
	l.records += a.last - a.first + 1
	l.byOwner = l.byOwner || a.byOwner
	l.startsTurn = l.startsTurn || a.startsTurn
	l.stops = l.stops || a.stops
	l.writes = append(l.writes, a.writes...)
	if !l.startsTurn {
		l.inTurn = len(l.writes)
	}
}

// inherit adds the writes of a child. Its parent fails too, because the model would otherwise delegate the task again.
func (l *loss) inherit(child *loss) {
	l.inherited = append(l.inherited, child.inherited...)
	for _, call := range slices.Concat(child.open, child.writes) {
		l.inherited = append(l.inherited, fmt.Sprintf("%s (call %s of run %s)", call.Name, call.CallID, child.runID))
	}
}

func (l *loss) parentID() string { return runstore.ParentID(l.runID) }

func (l *loss) hasWrites() bool { return len(l.writes)+len(l.open)+len(l.inherited) > 0 }

// names describes the writes, as in "crm__send (call c7)".
func (l *loss) names() (names []string) {
	for _, call := range slices.Concat(l.open, l.writes) {
		names = append(names, fmt.Sprintf("%s (call %s)", call.Name, call.CallID))
	}
	names = append(names, l.inherited...)
	if len(names) > maxNames {
		return append(names[:maxNames], fmt.Sprintf("and %d more", len(names)-maxNames))
	}
	return names
}

func (l *loss) headline() string {
	return "the database lost records of run " + l.runID + " in a failover"
}

// cause returns the error with which the Run fails, or which the caller that waits for it receives.
func (l *loss) cause() *journal.Error {
	switch lost := l.headline(); {
	case l.hasWrites():
		return &journal.Error{Kind: failure.KindOutcomeUnknown,
			Message: lost + "; these calls may have taken effect, so verify them before you retry: " + strings.Join(l.names(), ", ")}
	case l.action == actionVanished:
		return &journal.Error{Kind: failure.KindInternal, Message: lost + ", including its start; start it again"}
	default:
		return &journal.Error{Kind: failure.KindBusy, Message: lost + "; read the run to learn its current state"}
	}
}

func (l *loss) err() error {
	cause := l.cause()
	return failure.New(cause.Kind, cause.Message, nil)
}
