package endpoint

import "strings"

// maxNameBytes is the longest tool name that every API accepts. Offered tool names never exceed it.
const maxNameBytes = 64

// PlainName converts a tool name that a model invented into one that the APIs accept. Names
// of offered tools are unchanged.
func PlainName(name string) string {
	if name == "" {
		return "_"
	}
	plain := strings.Map(func(r rune) rune {
		if IsPlain(string(r)) {
			return r
		}
		return '_'
	}, name)
	return plain[:min(len(plain), maxNameBytes)]
}

// IsPlain reports whether a string contains only characters that the APIs allow in IDs and
// names.
func IsPlain(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '_' && r != '-'
	})
}
