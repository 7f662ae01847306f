// Package clientsession names the upstream MCP sessions that a client's successive calls share.
// Such a name takes the place of a Run ID in a target. The session outlives each Run and expires
// when it is idle.
package clientsession

import (
	"strings"
	"time"
)

const prefix = "client/"

// SaveInterval is how often a session's time of use is saved, so that other processes see it.
const SaveInterval = 10 * time.Second

// Name returns the name of a client's session for a Spec, or "" if id is empty. The pool key
// supplies the Scope.
func Name(spec, id string) string {
	if id == "" {
		return ""
	}
	return prefix + spec + "/" + id
}

// Is reports whether name was returned by [Name].
func Is(name string) bool { return strings.HasPrefix(name, prefix) }
