package journal

import "time"

// Call is the state of one tool call.
type Call struct {
	CallID    string
	Name      string
	Arguments string
	// ParentCallID identifies the call whose program made this call; empty if the model made it directly.
	ParentCallID string
	// AskedSeq is the sequence number at which a program made the call, and FinishedSeq that of its
	// outcome. Both are 0 for the model's calls.
	AskedSeq, FinishedSeq int64
	Started               *ToolCallStarted
	Finished              *ToolCallFinished
	// Nested lists the calls of this call's program, ordered by their first records.
	Nested []Call
	// Files holds the files that the call's program starts with, which are those at the time of Started.
	Files []File
	// Wait is the entry that suspended the call. It is nil if the call was not suspended or has continued.
	Wait *Suspended
	// WaitSeq is the sequence number at which the wait was first recorded.
	WaitSeq int64
	// Decision is the user's response to Wait, or nil if there is none yet.
	Decision *Resumed
	// SeenSeq is the [Resumed.Seen] of the call's latest approval. Unlike Decision, it outlasts a later wait.
	SeenSeq int64
	// RepeatOnly is the [Resumed.RepeatOnly] of that approval.
	RepeatOnly bool
	// SeriesID identifies the [Series] that was given with that approval, or is "".
	SeriesID string
	// Claim is the latest claim on a call of a client's tool, or nil. Claims counts all of them, including renewals.
	Claim  *CallClaimed
	Claims int
	// Lost reports that the call was in flight when the Run lost an owner.
	Lost bool
	// Unsent reports that the call has started and is known not to have reached its tool.
	Unsent bool
	// Approval is the approval request that was granted for the call; nil if the call needed none.
	Approval *Suspended
	// Edit is the latest approval that replaced Arguments, or nil.
	Edit *Resumed
	// Task is set once the server has accepted the call for later completion.
	Task *Task
	// Child is the state of a sub-agent's Run.
	Child Child
	// ChildWaits holds the waits of that Run that have a [Suspended.AgentCallID]. They are not tool calls, and have
	// only the fields that describe a wait and its decision.
	ChildWaits []Call
	// StartedAt is when Started was recorded, and FinishedAt when Finished was.
	StartedAt, FinishedAt time.Time
}
