package messages

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/stable"
)

// Digest identifies the settings, including the names of their secrets. It is "" for nil.
func (s *HTTPSettings) Digest() string {
	if s == nil {
		return ""
	}
	hash := sha256.New()
	hash.Write(stable.Format("%q%q%q%q", s.GetCredentialHeader(), s.GetCredentialScheme(), s.GetClientCertificate(), s.GetClientKey()))
	for _, header := range s.GetHeaders() {
		hash.Write(stable.Format("%q%q%q", header.GetName(), header.GetValue(), header.GetCredential()))
	}
	if s.GetApps() { // only if set, so that the grants stored under other digests stay valid
		fmt.Fprint(hash, "apps")
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

// IdentityTag returns the part of a credential identity that represents the settings. The whole identity
// consists of the credential's or grant's identity, this tag, and a digest of the identities of the secrets
// that the settings use. A node that predates HTTPSettings cannot reproduce such an identity, so it sends no
// request.
func (s *HTTPSettings) IdentityTag() string { return "+http:" + s.Digest() + ":" }

// Credentials returns the sorted names of the secrets that the settings use.
func (s *HTTPSettings) Credentials() []string {
	if s == nil {
		return nil
	}
	names := []string{"", s.GetClientCertificate(), s.GetClientKey()}
	for _, header := range s.GetHeaders() {
		names = append(names, header.GetCredential())
	}
	slices.Sort(names)
	return slices.Compact(names)[1:] // "" sorts first
}
