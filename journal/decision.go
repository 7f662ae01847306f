package journal

import (
	"encoding/json"
	"time"
)

// Resumed records the decision on one [Suspended] entry: an approval, a denial or an answer.
type Resumed struct {
	Reason Reason `json:"reason"`
	CallID string `json:"call_id"`
	// Approved is false if the call was denied or the input declined.
	Approved bool `json:"approved"`
	// By is who decided, or the backend that reported it. ByTenant is their tenant. It is absent if only a name was
	// given, as on the command line.
	By       string `json:"by"`
	ByTenant string `json:"by_tenant,omitempty"`
	// DecidedBy is the person who decided, according to the backend By.
	DecidedBy string `json:"decided_by,omitempty"`
	// Decider is set for an approval or a denial, unless an older release recorded it.
	Decider Decider `json:"decider,omitempty"`
	// RepeatOnly is set if the Run's user has approved the call without a role; see [Suspended.UserMayApprove]. The call waits
	// again if any other check holds it by the time it would be sent.
	RepeatOnly bool `json:"repeat_only,omitempty"`
	// Seen is set for an approval if the root Run has messages that its model has not read. It is the sequence number of the root's
	// last record that the approver had read. It is absent if the approval did not state that.
	Seen int64 `json:"seen,omitempty"`
	// Why is the decider's reason, which the model reads.
	Why string `json:"why,omitempty"`
	// Answer is the inputResponses object for the server; absent for an approval.
	Answer json.RawMessage `json:"answer,omitempty"`
	// Arguments replaces the arguments of an approved call; absent unless the approver edited them.
	Arguments json.RawMessage `json:"arguments,omitempty"`
	// SentFiles is as in [Suspended], for the edited arguments.
	SentFiles []File `json:"sent_files,omitempty"`
	// Series is set if the approval also covers the tool's next calls.
	Series *Series `json:"series,omitempty"`
	// Covered means that a series has ended the wait. That does not approve the call: it passes the gate again, and waits
	// again if the series has ended by then.
	Covered bool `json:"covered,omitempty"`
	// Context replaces the Run's [ClientContext] from the next turn; absent if that does not change.
	Context *ClientContext `json:"context,omitempty"`
	// Typed reports that Answer is the user's own answer to ask_user, and so a trusted source of values. It is absent if
	// the answer came over A2A or MCP, or if an older release recorded it.
	Typed bool `json:"typed,omitempty"`
	// Claimant is set if Answer is the result of a claimed call; see [CallClaimed]. Unknown means that this call may or
	// may not have taken effect. Answer then holds the reason.
	Claimant string `json:"claimant,omitempty"`
	Unknown  bool   `json:"unknown,omitempty"`
	// Rule names the check that denied the call when a process tried to claim it. Why is then the check's message.
	Rule string `json:"rule,omitempty"`
}

// Decider says whether the Run's own user approved or denied a call.
type Decider string

// The values of [Resumed.Decider].
const (
	DeciderUser  Decider = "user"
	DeciderOther Decider = "other"
)

// Who names the decider for a reader, as in "cho", or "cho (according to portal)" if a backend has named them.
func (r Resumed) Who() string {
	if r.DecidedBy == "" {
		return r.By
	}
	return r.DecidedBy + " (according to " + r.By + ")"
}

// WhoForModel names the decider as the subject of a sentence for the model. The model does not know its user's ID, so
// after "ann denied the call" it might tell Ann about Ann.
func (r Resumed) WhoForModel() string {
	switch r.Decider {
	case DeciderUser:
		return "the user"
	case DeciderOther:
		return r.Who() + ", who is not the user,"
	default:
		return r.By
	}
}

// HoldKind is the kind of check that a [HoldReason] describes.
type HoldKind string

// The kinds of checks.
const (
	// HoldSelector and HoldAlways are the approval settings of those names.
	HoldSelector HoldKind = "selector"
	HoldAlways   HoldKind = "always"
	// HoldPolicy is the application's Go policy.
	HoldPolicy HoldKind = "policy"
	// HoldRule is a rule that asks, and HoldTotal is one with a total.
	HoldRule  HoldKind = "rule"
	HoldTotal HoldKind = "total"
	// HoldNotAllowed is a rule that might have allowed the call, and explains why it did not.
	HoldNotAllowed HoldKind = "not_allowed"
)

// HoldReason is one reason why a call waits for approval.
type HoldReason struct {
	Kind HoldKind `json:"kind"`
	// Match is the selector, such as "@write", or the entry of approvals.always that selects the tool.
	Match string `json:"match,omitempty"`
	// Rule is the name of the rule.
	Rule string `json:"rule,omitempty"`
	// Text is the reason that the rule or the policy gives.
	Text string `json:"text,omitempty"`
	// Details lists the values that a condition did not trust, or says why an expression could not be evaluated.
	Details string `json:"details,omitempty"`
	// Total is set for [HoldTotal]. An approval lets the call exceed that total.
	Total *HeldTotal `json:"total,omitempty"`
}

// HeldTotal describes a total that a call would exceed, or whose amount could not be evaluated.
type HeldTotal struct {
	// TopLevel distinguishes a rule for all tenants from a tenant's own rule with the same name.
	TopLevel bool `json:"top_level"`
	// Per is user or tenant, and Period is day or month.
	Per    string  `json:"per"`
	Period string  `json:"period"`
	Max    float64 `json:"max"`
	// Amount is what the call would add.
	Amount float64 `json:"amount"`
	// Used is the sum so far. It is absent for a tenant's total, where it would reveal what other users have done.
	// Used and ResetsAt are also absent if an expression could not be evaluated.
	Used     *float64  `json:"used,omitempty"`
	ResetsAt time.Time `json:"resets_at,omitzero"`
}
