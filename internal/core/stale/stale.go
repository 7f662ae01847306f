// Package stale names the reasons why a write is not sent although the gate would allow it.
//
// The model chooses a write, and an approver may choose it again. If the user has sent a message since, or an approver has denied
// an earlier call, that choice may no longer be right. The write is then stale. The Run refuses it, and the model decides again.
package stale

import "github.com/psych-systems/psych-go/failure"

// These names appear as the rule of the refused call. A custom rule's name cannot start with "@".
const (
	ByMessage = "@message"
	ByDenial  = "@denial"
)

// PutOff is the notice for an approver if a message makes the approved write stale.
const PutOff = "the call was put off, because the user has sent a message that this approval does not cover; " +
	"the model will read that message, and may request the call again"

// Reason is why a write is stale.
type Reason struct {
	Rule string
	// Err is what the model reads. Package loopguard does not count its kind as a failure of the tool.
	Err error
}

var (
	// Message applies to a write of the Run that has received the message.
	Message = reason(ByMessage, "the user has sent a new message; read it, and call the tool again if that is still right")
	// MessageToRoot applies to a write of one of that Run's sub-agents, which cannot read the message.
	MessageToRoot = reason(ByMessage,
		"the user has sent a new message, which only the agent that started you can read; make no more changes, and report to it now")
	// Denial applies to a write that follows a denied call in the same response.
	Denial = reason(ByDenial, "an approver denied an earlier call of the same response; call the tool again if that is still right")
)

func reason(rule, because string) *Reason {
	return &Reason{Rule: rule, Err: failure.New(failure.KindCancelled, "the call was not sent, because "+because, nil)}
}
