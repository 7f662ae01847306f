package gate

import (
	"context"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
)

// FileReader applies the rules for read_file where files are read without a tool call, as when a program gets a copy of
// /files or the model is shown MEMORY.md. An actor must use it only on a worker goroutine, because it may compile the
// rules and call the policy.
type FileReader struct {
	Rules func() Rules
	// Conversation supplies the Scope, labels and other facts of the reader.
	Conversation Call
	// Policy is the application's Go policy, or nil. RunID and CallID identify the reader to it.
	Policy        approval.Policy
	RunID, CallID string
}

// Withholds reports whether the rules or the policy forbid revealing the file at path; see [Rules.Withholds].
func (f FileReader) Withholds(ctx context.Context, path string) bool {
	return f.Rules().Withholds(f.Conversation.WithPolicy(ctx, f.Policy, f.RunID, f.CallID), path)
}

// Labels returns the labels that the rules add to a conversation that reads the file at path; see [Rules.ReadLabels].
func (f FileReader) Labels(path string) []journal.Label { return f.Rules().ReadLabels(path) }
