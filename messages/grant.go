package messages

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// grantPrefix is the prefix of the credential identity in every pool key that uses OAuth. It cannot collide
// with the built-in resolvers' identities, which are hexadecimal, and custom resolvers are not expected to use
// it.
const grantPrefix = "oauth:"

// Identity returns the grant's credential identity, a digest of its configuration and
// consent, or "" for no grant. It is the same on every node, does not change on refresh, and
// contains no secret.
func (g *Grant) Identity() string {
	if g == nil {
		return ""
	}
	return grantPrefix + g.digest(g.GetConsent())
}

// ConfigurationDigest returns a digest of the grant's configuration, excluding its consent.
func (g *Grant) ConfigurationDigest() string { return g.digest("") }

func (g *Grant) digest(consent string) string {
	hash := sha256.New()
	write := func(part string) { fmt.Fprintf(hash, "%d:%s", len(part), part) }
	for _, part := range []string{
		g.GetType(), g.GetClientId(), g.GetClientSecretCredential(), g.GetPrivateKeyCredential(), g.GetIssuer(),
		g.GetTokenEndpointAuthMethod(), g.GetClientIdMetadataUrl(), strconv.FormatBool(g.GetAllowRegistration()),
		g.GetApplicationType(), g.GetClientName(), consent,
	} {
		write(part)
	}
	for _, list := range [][]string{g.GetScopes(), g.GetRedirectUris()} {
		fmt.Fprintf(hash, "%d[", len(list))
		for _, part := range list {
			write(part)
		}
	}
	if digest := g.GetHttp().Digest(); digest != "" {
		write("http=" + digest)
	}
	// The following optional fields change the digest only if they are set, because stored grants are found by
	// digests that were computed before these fields existed.
	if g.GetDpop() {
		write("dpop")
	}
	assertion := [...]string{
		g.GetAssertionCredential(), g.GetIdpIssuer(), g.GetIdpClientId(), g.GetIdpClientSecretCredential(), g.GetIdTokenCredential(),
	}
	if assertion != [len(assertion)]string{} {
		write("assertion")
		for _, part := range assertion {
			write(part)
		}
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

// Credentials returns the names of all secrets that the grant refers to.
func (g *Grant) Credentials() []string {
	var names []string
	for _, name := range [...]string{
		g.GetClientSecretCredential(), g.GetAssertionCredential(), g.GetPrivateKeyCredential(),
		g.GetIdpClientSecretCredential(), g.GetIdTokenCredential(),
	} {
		if name != "" {
			names = append(names, name)
		}
	}
	return names
}

// IsGranted reports whether a key's credential is an OAuth grant.
func (k PoolKey) IsGranted() bool { return strings.HasPrefix(k.credentialIdentity, grantPrefix) }

// Fits reports whether the credential identity in the target's key matches the target's OAuth grant and HTTP
// settings. A message whose target does not match is rejected.
func (t *Target) Fits() bool {
	identity := t.GetKey().GetCredentialIdentity()
	if t.GetHttp() != nil {
		var found bool
		if identity, _, found = strings.Cut(identity, t.GetHttp().IdentityTag()); !found {
			return false
		}
	}
	if t.GetGrant() == nil {
		return !strings.HasPrefix(identity, grantPrefix)
	}
	return identity == t.GetGrant().Identity()
}
