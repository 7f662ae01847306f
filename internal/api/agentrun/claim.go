package agentrun

import (
	"context"
	"encoding/json"
	"regexp"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Claim identifies a call of a client tool, and the client process that wants to execute it. Several processes may
// follow one Run, and only the one that has claimed a call may execute it.
type Claim struct {
	CallID   string `json:"call_id"`
	Claimant string `json:"claimant"`
}

// Result is what a client process reports about a call that it has claimed and executed.
type Result = runstore.Result

// Lease is the response to a successful [Claim]. It describes the call, and gives the claimant the exclusive right to
// execute it until ExpiresAt.
type Lease struct {
	CallID string `json:"call_id"`
	Name   string `json:"name"`
	// Arguments are those that passed the gate, including an approver's edit.
	Arguments json.RawMessage `json:"arguments"`
	ReadOnly  bool            `json:"read_only"`
	ExpiresAt time.Time       `json:"expires_at"`
}

var claimantID = regexp.MustCompile(`^[A-Za-z0-9_.:-]{1,128}$`)

// Claim gives a client process the exclusive right to execute a client tool call for the given duration, or renews that
// right; see [runstore.Claim]. id and owner are the Run's ID and Scope.
func (s Service) Claim(ctx context.Context, id string, owner messages.Scope, claim Claim, duration time.Duration) (Lease, error) {
	claimant, err := s.checkClaim(ctx, id, owner, claim)
	if err != nil {
		return Lease{}, err
	}
	wait, until, err := runstore.Claim(ctx, s.Engine.Store, id, claimant, duration)
	if err != nil {
		return Lease{}, err
	}
	return Lease{
		CallID:    wait.CallID,
		Name:      wait.Name,
		Arguments: wait.Arguments,
		ReadOnly:  !runlog.IsWrite(wait),
		ExpiresAt: until,
	}, nil
}

// ReturnResult records the result of a claimed call. If the claimant has already returned the same result, it succeeds
// without effect.
func (s Service) ReturnResult(ctx context.Context, id string, owner messages.Scope, claim Claim, result Result) error {
	claimant, err := s.checkClaim(ctx, id, owner, claim)
	if err != nil {
		return err
	}
	if result.Outcome != journal.OutcomeOK && result.Outcome != journal.OutcomeError && result.Outcome != journal.OutcomeUnknown {
		return Invalid("outcome must be ok, error or unknown")
	}
	rejected := runstore.ReturnResult(ctx, s.Engine.Store, id, claimant, result)
	if !IsLate(rejected) {
		return rejected
	}
	_, made, _, err := s.findDecision(ctx, id, 0, func(wait journal.Suspended) bool { return wait.CallID == claim.CallID })
	if err != nil {
		return runstore.Failure(err)
	}
	want := runstore.ResultEntry(claimant, result)
	if made != nil && made.Claimant == want.Claimant && made.Unknown == want.Unknown && rawjson.Canonical(made.Answer) == rawjson.Canonical(want.Answer) {
		return nil
	}
	return rejected
}

// checkClaim validates a claim, checks that the caller may make it, and returns it in the form that the store takes.
// Only the Run's own user, or a delegate that acts for them, may claim a call. No role overrides that, because a client
// tool runs with its user's data. If a delegate has offered the tool, the store also rejects the user's own token.
func (s Service) checkClaim(ctx context.Context, id string, owner messages.Scope, claim Claim) (runstore.Claimant, error) {
	var err error
	switch {
	case s.Caller.Scope != owner:
		err = failure.New(failure.KindAccessDenied, "only the run's own user, or a delegate that acts for them, may execute its calls", nil)
	case claim.CallID == "":
		err = Invalid("call_id is missing")
	case !claimantID.MatchString(claim.Claimant):
		err = Invalid("claimant must be a unique ID, such as a UUID, of 1 to 128 letters, digits and the characters _.:-")
	default:
		err = s.CheckAuthor(ctx, id)
	}
	return runstore.Claimant{CallID: claim.CallID, ID: claim.Claimant, By: s.Caller.Name(), Checks: s.recorder(owner).Checks}, err
}
