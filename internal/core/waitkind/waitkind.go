// Package waitkind holds the table of the things that a suspended Run can wait for. Code that treats waits differently
// reads that table instead of testing a tool's name:
//
//	if waitkind.Of(wait).Kind == waitkind.Question { ... }
//
// A kind is derived from the suspended record and is not stored, so older Runs have it too.
package waitkind

import (
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// Kind is the "kind" of a wait in the HTTP API and in every protocol, so its values never change.
type Kind string

// The kinds.
const (
	Approval      Kind = "approval"
	Question      Kind = "question"
	ClientTool    Kind = "client_tool"
	Elicitation   Kind = "elicitation"
	Authorization Kind = "authorization"
)

// Action is what a decision does.
type Action string

// The actions.
const (
	Approve Action = "approve"
	Deny    Action = "deny"
	Answer  Action = "answer"
	Decline Action = "decline"
	// Return and Fail supply the result or the error of a client's tool.
	Return Action = "return"
	Fail   Action = "fail"
	// Cancel cancels the whole Run.
	Cancel Action = "cancel"
)

// Row describes one kind of wait.
type Row struct {
	Kind   Kind
	Reason journal.Reason
	// Tool, if set, restricts the row to the calls of one kind of tool.
	Tool narrow.Kind
	// Deniable must equal that field of the wait.
	Deniable bool
	// Accept and Reject are the actions that resolve the wait. Accept is "" if no decision can, as for OAuth consent,
	// which the user gives in a browser.
	Accept, Reject Action
}

// Table has at least one row for each kind. The first row that matches a wait applies. It must not be modified.
var Table = []*Row{
	{Kind: Approval, Reason: journal.ReasonApproval, Accept: Approve, Reject: Deny},
	{Kind: Question, Reason: journal.ReasonInput, Tool: toolkind.AskUser, Accept: Answer, Reject: Decline},
	{Kind: ClientTool, Reason: journal.ReasonInput, Tool: toolkind.Client, Accept: Return, Reject: Fail},
	{Kind: Elicitation, Reason: journal.ReasonInput, Accept: Answer, Reject: Decline},
	{Kind: Authorization, Reason: journal.ReasonAuthorization, Reject: Cancel},
	{Kind: Authorization, Reason: journal.ReasonAuthorization, Deniable: true, Reject: Deny},
}

// Of returns the row of a wait. A reason that the table lacks is its own kind, and can only be cancelled.
func Of(wait journal.Suspended) *Row {
	tool := toolkind.OfInput(wait.Server, wait.Name)
	for _, row := range Table {
		if row.Reason == wait.Reason && row.Deniable == wait.Deniable && (row.Tool == "" || row.Tool == tool) {
			return row
		}
	}
	return &Row{Kind: Kind(wait.Reason), Reason: wait.Reason, Reject: Cancel}
}

// Describe returns what a call waits for, as in "an approval".
func Describe(reason journal.Reason) string {
	switch reason {
	case journal.ReasonApproval:
		return "an approval"
	case journal.ReasonInput:
		return "input"
	default:
		return string(reason)
	}
}
