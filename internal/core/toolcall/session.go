package toolcall

import (
	"strings"
	"time"
)

const prefix = "client/"

// SessionSaveInterval is how often a session's last-used time is saved, so that other processes see it.
const SessionSaveInterval = 10 * time.Second

// ClientSession returns the name of a client's session for a Spec, or "" if id is empty. The name omits the
// Scope, because the pool key already includes it.
func ClientSession(spec, id string) string {
	if id == "" {
		return ""
	}
	return prefix + spec + "/" + id
}

// IsClientSession reports whether name was returned by [ClientSession].
func IsClientSession(name string) bool { return strings.HasPrefix(name, prefix) }
