package gate

import (
	"strings"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// Tool identifies the target of a call. Use [NewTool].
type Tool struct {
	// Public is the name that the model sees, which may be shortened and end in a digest.
	Public string
	// Full is the server's alias, "__" and the server's name for the tool, unaltered.
	Full string
	// Server is "" for a host tool.
	Server string
	Class  narrow.Class
	// InClient marks a [journal.ClientTool].
	InClient bool
	// legal is Full with the characters replaced that a public name cannot have.
	legal string
}

// NewTool returns a server's tool, or a host tool if server is "". name is the server's name for the tool.
func NewTool(public, server, name string, class narrow.Class) Tool {
	tool := Tool{Public: public, Full: public, Server: server, Class: class, legal: public}
	if server != "" && (len(public) != len(server)+len("__")+len(name) || !strings.HasPrefix(public, server) || !strings.HasSuffix(public, name)) {
		tool.Full = server + "__" + name
		tool.legal = narrow.Prefix(server) + strings.TrimSuffix(narrow.Prefix(name), "__")
	}
	return tool
}

// Is reports whether a pattern matches the tool's public or full name. It is for patterns that permit calls.
func (t Tool) Is(pattern string) bool {
	return narrow.Match(pattern, t.Public) || narrow.Match(pattern, t.Full)
}

// MayBe is like [Tool.Is], but "_" in the pattern also stands for an illegal character, so that a server cannot
// escape the pattern "s__send_mail" with the name "send.mail". It is for patterns that restrict calls.
func (t Tool) MayBe(pattern string) bool { return t.Is(pattern) || narrow.Match(pattern, t.legal) }

// In returns the tool as it appears in a Run, which may have a client's tools.
func (t Tool) In(run *journal.RunStarted) Tool {
	t.InClient = len(run.ClientTools) > 0 && t.Server == "" && strings.HasPrefix(t.Public, journal.ClientToolPrefix)
	return t
}
