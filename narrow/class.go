package narrow

// Class describes the side effects that a tool may have.
type Class string

// The classes.
const (
	ReadOnly    Class = "read-only"
	Write       Class = "write"
	Destructive Class = "destructive"
)

// Annotations are a tool's hints (MCP tools, "Tool Annotations"); nil fields
// were not given.
type Annotations struct {
	ReadOnly, Destructive, Idempotent *bool
}

// ClassOf classifies a tool by its annotations. A tool without annotations (nil) is [Write]. A tool with
// annotations is [Destructive] unless they specify otherwise, because that is MCP's default for
// destructiveHint.
func ClassOf(annotations *Annotations) Class {
	switch {
	case annotations == nil:
		return Write
	case isTrue(annotations.ReadOnly):
		return ReadOnly
	case annotations.Destructive != nil && !*annotations.Destructive:
		return Write
	default:
		return Destructive
	}
}

// Repeatable reports whether the annotations mark the tool as read-only or idempotent.
func (a *Annotations) Repeatable() bool {
	return a != nil && (isTrue(a.ReadOnly) || isTrue(a.Idempotent))
}

func isTrue(hint *bool) bool { return hint != nil && *hint }

// Kind identifies what executes a tool. It is "server", "peer", "host", "client", "sub-agent", "ask_user", "run_code",
// "discovery" or "output", and later releases may add others. A rule's condition reads it as tool.kind.
type Kind string
