package provider

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// UserHash returns 32 hexadecimal digits that identify a Scope, and reveal nothing about it without the key. It returns "" if
// the key is zero.
//
// The same key also derives the identities of credentials, with plain HMAC. HKDF keeps the two apart, so no credential's
// identity equals a user's hash. Providers remember the results, so the derivation must not change.
func UserHash(key secret.Text, scope messages.Scope) string {
	if key.IsZero() {
		return ""
	}
	info := fmt.Sprintf("%d:%s%s", len(scope.Tenant), scope.Tenant, scope.Principal)
	sum, _ := hkdf.Key(sha256.New, []byte(key.Reveal()), []byte("psych user hash"), info, 16) // it fails only for other lengths
	return hex.EncodeToString(sum)
}
