package gate

import "github.com/psych-systems/psych-go/journal"

// FileReader applies the rules for read_file where files are read without a tool call, as when a program gets a copy of
// /files or the model is shown MEMORY.md. An actor must use it only on a worker goroutine, because its first use may
// compile the rules.
type FileReader struct {
	Rules func() Rules
	// Conversation supplies the Scope, labels and other facts of the reader.
	Conversation Call
}

// Withholds reports whether the rules forbid revealing the file at path; see [Rules.Withholds].
func (f FileReader) Withholds(path string) bool { return f.Rules().Withholds(f.Conversation, path) }

// Labels returns the labels that the rules add to a conversation that reads the file at path; see [Rules.ReadLabels].
func (f FileReader) Labels(path string) []journal.Label { return f.Rules().ReadLabels(path) }
