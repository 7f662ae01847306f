package journal

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
)

// ClientToolPrefix precedes the name of a [ClientTool] in the name that the model uses.
const ClientToolPrefix = "client__"

// ClientTool is a tool that the caller of a Run executes, such as an action of a chat front end.
type ClientTool struct {
	Name        string          `json:"name"`
	Description string          `json:"description,omitempty"`
	InputSchema json.RawMessage `json:"input_schema"`
	// ReadOnly gives the tool the class read-only instead of write.
	ReadOnly bool `json:"read_only,omitempty"`
	// Claimable means that the caller can claim a call before it executes it; see [CallClaimed]. Releases that know
	// nothing of claims cannot read this field, so they never act on such a Run.
	Claimable bool `json:"claimable,omitempty"`
	// DelegateOnly means that a delegate has offered this claimable tool for a user. Only a delegate that acts for that
	// user may then claim or answer its calls.
	DelegateOnly bool `json:"delegate_only,omitempty"`
}

// ForClient reports whether the Run waits for the result of a [ClientTool].
func (w Suspended) ForClient() bool {
	return w.Reason == ReasonInput && toolkind.OfInput(w.Server, w.Name) == toolkind.Client
}

// ClientContext is what the caller of a Run adds to its Spec. A caller can replace it when it returns the result of a
// [ClientTool]. For example, a tool that opens another page changes both the page's description and its tools.
type ClientContext struct {
	// Instructions follow those of the Spec.
	Instructions string       `json:"instructions,omitempty"`
	Tools        []ClientTool `json:"tools,omitempty"`
}

// ClientContext returns the context of the current turn or, once all of its calls have finished, of the next turn.
func (s *State) ClientContext() ClientContext {
	if s.clientContext != nil {
		return *s.clientContext
	}
	if s.Started == nil {
		return ClientContext{}
	}
	return ClientContext{Instructions: s.Started.Instructions, Tools: s.Started.ClientTools}
}

// NextClientContext returns the context that the next turn has unless a further decision replaces it.
func (s *State) NextClientContext() ClientContext {
	if s.nextClientContext != nil {
		return *s.nextClientContext
	}
	return s.ClientContext()
}

// isUnclaimed reports whether a call is one of a claimable tool that no process has claimed or answered. Such a call has
// not been executed. The same cannot be known of other client tools, which a client executes without a claim.
func (s *State) isUnclaimed(call Call) bool {
	if call.Started == nil || call.Started.Server != "" || call.Claims > 0 {
		return false
	}
	if decision := call.Decision; decision != nil && decision.Reason == ReasonInput && decision.Rule == "" {
		return false
	}
	return slices.ContainsFunc(s.ClientContext().Tools, func(tool ClientTool) bool {
		return tool.Claimable && ClientToolPrefix+tool.Name == call.Started.Name
	})
}

// CallClaimed records that a process of the Run's caller executes a call of a [ClientTool]. The claim is a lease: the
// claimant renews it with further records, and returns the result in a [Resumed] record.
type CallClaimed struct {
	CallID string `json:"call_id"`
	// Claimant is an ID that the process has chosen for this execution.
	Claimant string `json:"claimant"`
	// By names the caller, as in [Resumed].
	By string `json:"by"`
	// ExpiresAt is the end of the lease. After it, the outcome of a write is unknown, and a read-only call can be
	// claimed again.
	ExpiresAt time.Time `json:"expires_at"`
}

// Type is [TypeCallClaimed].
func (CallClaimed) Type() Type { return TypeCallClaimed }

// claimCall applies a [CallClaimed] entry.
func (s *State) claimCall(entry CallClaimed) string {
	call := s.modelCall(entry.CallID)
	if call == nil || call.Wait == nil || !call.Wait.ForClient() || call.Decision != nil {
		return fmt.Sprintf("call %q is not waiting for a client's result", entry.CallID)
	}
	call.Claim = &entry
	call.Claims++
	return ""
}
