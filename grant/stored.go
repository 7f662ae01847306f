package grant

import (
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// Stored describes a scope's grant for a server in the token store. It holds no secret.
type Stored struct {
	// ID is also the ID of the connection that uses the grant.
	ID    string
	Scope messages.Scope
	// URL is the server's canonical URL. For an unreadable grant it may be a digest.
	URL string
	// Unreadable reports that the grant cannot be decrypted. The fields below are then zero.
	Unreadable bool
	Issuer     string
	Scopes     []string
	// ObtainedAt is when the access token was issued. ValidUntil is its expiry, if known.
	ObtainedAt, ValidUntil time.Time
}
