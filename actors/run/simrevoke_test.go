package run

import (
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// The tenant's specs lists only the root's Spec. With faultRevoke, the operator removes it at any moment, and may list it again.
var faultRevoke = fault("revoked Spec")

var errSimRevoked = failure.New(failure.KindAccessDenied, "the tenant may not use the Spec", nil)

// simSpecs is the tenant's setting.
type simSpecs struct{ isRevoked, wasRevoked bool }

func (s *simSpecs) CheckSpec(_, name string) error {
	if s.isRevoked || name != "agent0" {
		return errSimRevoked
	}
	return nil
}

// maybeRevoke plays the operator, between two events. A revocation usually ends the case, so it is rare.
func (s *simulation) maybeRevoke() {
	switch {
	case s.specs.isRevoked && s.sometimes(faultRevoke, 20):
		s.log("the operator lists the Spec again")
		s.specs.isRevoked = false
	case !s.specs.isRevoked && s.sometimes(faultRevoke, 400):
		s.log("the operator revokes the Spec")
		s.specs = simSpecs{isRevoked: true, wasRevoked: true}
	}
}

// checkPermitted checks an effect that the machine has just emitted.
func (a *simActor) checkPermitted(one effect) {
	isForbidden := false
	switch e := one.(type) {
	case askModel, runHostTool:
		isForbidden = true
	case sendCall:
		isForbidden = e.task == nil
	case cancelCall:
		a.checkWriteMayFinish(e.callID)
	case withdrawCall:
		a.checkWriteMayFinish(e.callID)
	}
	if isForbidden && a.specs.isRevoked {
		violate("a run continued although its Spec was revoked", "%s %T", a.id, one)
	}
}

// checkWriteMayFinish checks a call that the actor cancels.
func (a *simActor) checkWriteMayFinish(callID string) {
	call, isRunning := a.m.table.find(callID, phaseRunning)
	if isRunning && call.task == nil && isRevokedEnd(a.m.ending) && !a.truth(callID).isRead() && gateTool(call.route.Tool).Writes() {
		violate("a revoked Spec cut a write short", "%s %s", a.id, callID)
	}
}

func (r *simRun) checkClaimIsPermitted(claim journal.CallClaimed) {
	if r.specs.isRevoked {
		violate("a function was claimed although its Spec was revoked", "%s %s", r.id, claim.CallID)
	}
}

func (r *simRun) checkRevokedEnd(end journal.RunFinished) {
	if isRevokedEnd(&end) && !r.specs.wasRevoked {
		violate("a run was stopped although its Spec was listed", "%s", r.id)
	}
}

func isRevokedEnd(end *journal.RunFinished) bool {
	return end != nil && end.Error != nil && end.Error.Message == errSimRevoked.Error()
}
