package narrow

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
)

const (
	// MaxName is the maximum length of a public name.
	MaxName = 64
	// separator joins server and tool. An alias cannot contain it, so no server's prefix is a prefix of
	// another's.
	separator = "__"
	// digestDigits is the length of the hexadecimal suffix that keeps altered names distinct.
	digestDigits = 10
	// maxServerChars limits the server's part of a truncated name.
	maxServerChars = 24
)

// PublicName returns the name by which the model knows a server's tool: server__tool. It depends only on its
// arguments, so other servers cannot change it. It has at most [MaxName] characters from [A-Za-z0-9_-]. If a
// character is replaced or the name is truncated, a digest suffix keeps it distinct. Public names are never
// parsed.
func PublicName(server, tool string) string {
	name := Prefix(server) + sanitize(tool)
	if tool != "" && len(name) <= MaxName && sanitize(server) == server && sanitize(tool) == tool {
		return name
	}
	suffix := "_" + digest(server, tool)
	if len(name) > MaxName-len(suffix) {
		name = truncatedPrefix(server) + sanitize(tool)
	}
	return name[:min(len(name), MaxName-len(suffix))] + suffix
}

// Prefix returns the prefix of a server's public names, unless they are truncated.
func Prefix(server string) string { return sanitize(server) + separator }

// CanBeOf reports whether a public name may belong to one of a server's tools. A truncated name can match
// several servers whose aliases share a prefix.
func CanBeOf(public, server string) bool {
	return strings.HasPrefix(public, Prefix(server)) || strings.HasPrefix(public, truncatedPrefix(server))
}

// truncatedPrefix returns the prefix of a server's truncated public names.
func truncatedPrefix(server string) string {
	return sanitize(server)[:min(len(server), maxServerChars)] + separator
}

// Legal reports whether name is a valid public name.
func Legal(name string) bool {
	return name != "" && len(name) <= MaxName && sanitize(name) == name
}

// sanitize replaces each byte that is invalid in a public name with an underscore.
func sanitize(name string) string {
	var replaced []byte
	for i := range len(name) {
		if c := name[i]; ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '_' || c == '-' {
			continue
		}
		if replaced == nil {
			replaced = []byte(name)
		}
		replaced[i] = '_'
	}
	if replaced == nil {
		return name
	}
	return string(replaced)
}

func digest(server, tool string) string {
	sum := sha256.Sum256([]byte(strconv.Itoa(len(server)) + ":" + server + tool))
	return hex.EncodeToString(sum[:])[:digestDigits]
}

// The names of the built-in tools. The first three give access to deferred servers, ReadToolOutput reads a
// truncated result, and RunCode runs a program.
const (
	ListTools      = "list_tools"
	GetToolInfo    = "get_tool_info"
	CallTool       = "call_tool"
	ReadToolOutput = "read_tool_output"
	RunCode        = "run_code"
)

// Reserved reports whether a public name belongs to a built-in tool.
func Reserved(name string) bool {
	return name == ListTools || name == GetToolInfo || name == CallTool || name == ReadToolOutput || name == RunCode
}
