// Package toolkind holds the table of the kinds of tool. Code that treats kinds differently reads a column of that
// table instead of testing a tool's name.
//
// A Run resolves a call's kind once, when it looks up the tool in the turn's offer. Code that reads records resolves
// it from the Run's Spec:
//
//	kind := toolkind.Set(definition.ToolKinds()).Of(started.Server, started.Name)
//	if toolkind.Get(kind).Input { ... }
package toolkind

import (
	"encoding/json"
	"strings"

	"github.com/psych-systems/psych-go/narrow"
)

// Row describes one kind of tool.
type Row struct {
	Kind narrow.Kind
	// Noun names the kind in an error message, as in "a sub-agent".
	Noun string
	// Field is the field of a Spec that grants the kind's tools. It is "" if every Spec has them.
	Field string
	// Tools defines the tools of a built-in kind. It is nil if a Spec, a server or a client names them.
	Tools []Tool
	// Reserved means that no other tool may have one of those names, even in a Spec that does not grant the kind. A new
	// kind must leave it false, because a released Spec may already use the name for a host tool.
	Reserved bool
	// Prefix, if set, starts the name of each of the kind's tools.
	Prefix string
	// Class is the class of tools that have no definition of their own to specify it.
	Class narrow.Class
	// Remote means that a call goes through the pool, and is recorded with a server's alias.
	Remote bool
	Gate   Gate
	// Input means that the result comes from the Run's caller, so the call suspends the Run. A program cannot wait for
	// that.
	Input bool
	// Unbound means that a program does not have the kind's tools, even if the Spec's bindings match their names.
	Unbound bool
	// AllLabels means that a result brings every label, because the origin of its text is unknown.
	AllLabels bool
	// Trustable means that trusted_tools can list the kind's tools. It is false if a model or a client may write their results.
	Trustable bool
	Eval      Eval
}

// Tool defines a built-in tool.
type Tool struct {
	Name, Description string
	InputSchema       json.RawMessage
	Class             narrow.Class
	// ModelOnly means that a program cannot call the tool.
	ModelOnly bool
}

// Gate specifies which checks apply to a kind's calls.
type Gate int

const (
	// Full applies every check: rules, approvals, the Go policy and labels.
	Full Gate = iota
	// ByName applies only the rules that list the tool's exact name. For example, "tools: [run_code]" covers run_code,
	// but "tools: [run_*]" and a rule without tools do not.
	ByName
	// NoSelectors is like Full, but skips approvals.selectors. For example, "@write" does not hold write_file, but
	// "always: [write_file]" does.
	NoSelectors
)

// Eval specifies where an evaluation gets the results of a kind's calls.
type Eval int

const (
	// Executed calls run as in a real Run, so a case does not record them.
	Executed Eval = iota
	// Recorded calls get the recorded result of a call with matching arguments.
	Recorded
	// InOrder calls get the recorded results in order, because their arguments are free text.
	InOrder
)

var byKind, byName = index()

func index() (byKind map[narrow.Kind]*Row, byName map[string]*Row) {
	byKind = map[narrow.Kind]*Row{}
	byName = map[string]*Row{}
	for _, row := range Table {
		byKind[row.Kind] = row
		for _, tool := range row.Tools {
			byName[tool.Name] = row
		}
	}
	return byKind, byName
}

// Get returns a kind's row. The zero kind, which a failed lookup leaves, has the row of [Host], to which every check
// applies.
func Get(kind narrow.Kind) *Row {
	if row, ok := byKind[kind]; ok {
		return row
	}
	return byKind[Host]
}

// Known reports whether the table has the kind.
func Known(kind narrow.Kind) bool { return byKind[kind] != nil }

// BuiltIn returns the built-in tool with the given name and its row, or a nil row. Unless the row is Reserved, a Spec
// that does not grant the kind may use the name for another tool; see [Set.Of].
func BuiltIn(name string) (Tool, *Row) {
	if row := byName[name]; row != nil {
		for _, tool := range row.Tools {
			if tool.Name == name {
				return tool, row
			}
		}
	}
	return Tool{}, nil
}

// Reserved reports whether the name is that of a built-in tool in every Spec.
func Reserved(name string) bool { return byName[name] != nil && byName[name].Reserved }

// Patterns returns the names of the kind's tools if the table determines them, as in "ask_user" or "client__*".
func (r *Row) Patterns() (patterns []string) {
	for _, tool := range r.Tools {
		patterns = append(patterns, tool.Name)
	}
	if r.Prefix != "" {
		patterns = append(patterns, r.Prefix+"*")
	}
	return patterns
}

// Set holds the kinds of the tools that a Spec grants, as spec.Spec.ToolKinds returns them.
type Set map[string]narrow.Kind

// ServerKey returns the key of a server or a peer in a [Set].
func ServerKey(alias string) string { return alias + "__*" }

// Of returns the kind of the tool with the given public name. server is the recorded alias, or "" if the tool has
// none. A tool that the Set does not have counts as a server's tool or a host tool, unless its name is reserved.
func (s Set) Of(server, name string) narrow.Kind {
	switch kind, listed := s[name]; {
	case server != "" && s[ServerKey(server)] == Peer:
		return Peer
	case server != "":
		return Server
	case listed && !Get(kind).Remote:
		return kind
	case Reserved(name):
		return byName[name].Kind
	}
	if row := byPrefix(name); row != nil && s[row.Prefix+"*"] == row.Kind {
		return row.Kind
	}
	return Host
}

// OfInput returns the kind of a tool whose call waits for input. It needs no Spec, because a tool that only shares
// its name with such a kind, such as a host tool named ask_user, never waits for input. The exception is a sub-agent,
// whose call adopts the wait of its Run. A peer counts as a server.
func OfInput(server, name string) narrow.Kind {
	row := byName[name]
	if row == nil {
		row = byPrefix(name)
	}
	if server != "" || row == nil || !row.Input {
		return Server
	}
	return row.Kind
}

func byPrefix(name string) *Row {
	for _, row := range Table {
		if row.Prefix != "" && strings.HasPrefix(name, row.Prefix) {
			return row
		}
	}
	return nil
}
