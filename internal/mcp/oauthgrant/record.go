package oauthgrant

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/mcp/dpop"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

// record is the in-memory form of a grant.
type record struct {
	// version is the record's version in the store. It reveals writes by other owners and identifies the
	// access token.
	version uint64
	server  oauth.Server
	// client is the client that the grant was issued to. Its secret is stored only if the client was
	// registered dynamically. Other secrets are resolved by name.
	client     oauth.Identity
	registered bool
	// redirectURIs are the URIs that the client was registered with. secretName and keyName name its
	// credentials.
	redirectURIs        []string
	secretName, keyName string
	// resource is the resource parameter of the first token request, which later requests repeat.
	resource string
	// scopes lists the granted scopes, and requested lists the scopes in the request. tried accumulates the
	// scopes requested in step-up authorizations, across consents.
	scopes, requested, tried []string
	access, refresh          secret.Text
	obtained, expires        time.Time
	// proofKey is the DPoP key that the tokens are bound to, or nil.
	proofKey *dpop.Key
}

// recordJSON is the stored form of a record. It holds secrets and must go only to the token store.
type recordJSON struct {
	Server        oauth.Server `json:"server"`
	ClientID      string       `json:"client_id"`
	ClientMethod  string       `json:"client_method"`
	ClientSecret  string       `json:"client_secret,omitempty"`
	SecretExpires time.Time    `json:"client_secret_expires,omitzero"`
	SecretName    string       `json:"client_secret_credential,omitempty"`
	KeyName       string       `json:"private_key_credential,omitempty"`
	Registered    bool         `json:"registered,omitempty"`
	RedirectURIs  []string     `json:"redirect_uris,omitempty"`
	Resource      string       `json:"resource"`
	Scopes        []string     `json:"scopes,omitempty"`
	Asked         []string     `json:"asked,omitempty"`
	Tried         []string     `json:"tried,omitempty"`
	Access        string       `json:"access"`
	Refresh       string       `json:"refresh,omitempty"`
	Obtained      time.Time    `json:"obtained"`
	Expires       time.Time    `json:"expires,omitzero"`
	DPoPKey       string       `json:"dpop_key,omitempty"`
}

func (r *record) encode() ([]byte, error) {
	w := recordJSON{
		Server:       r.server,
		ClientID:     r.client.ID,
		ClientMethod: r.client.Method,
		Registered:   r.registered,
		RedirectURIs: r.redirectURIs,
		SecretName:   r.secretName,
		KeyName:      r.keyName,
		Resource:     r.resource,
		Scopes:       r.scopes,
		Asked:        r.requested,
		Tried:        r.tried,
		Access:       r.access.Reveal(),
		Refresh:      r.refresh.Reveal(),
		Obtained:     r.obtained,
		Expires:      r.expires,
	}
	if r.proofKey != nil {
		w.DPoPKey = r.proofKey.Private().Reveal()
	}
	if r.registered {
		w.ClientSecret = r.client.Secret.Reveal()
		w.SecretExpires = r.client.SecretExpires
	}
	return json.Marshal(w) //nolint:gosec // G117: what is written goes to the token store, which is where secrets are kept
}

func decode(stored tokenstore.Record) (*record, error) {
	var w recordJSON
	if err := json.Unmarshal(stored.Value, &w); err != nil {
		return nil, fmt.Errorf("cannot decode a stored grant: %w", err)
	}
	var proofKey *dpop.Key
	if w.DPoPKey != "" {
		var err error
		if proofKey, err = dpop.ParseKey(secret.NewText(w.DPoPKey)); err != nil {
			return nil, fmt.Errorf("cannot decode a stored grant: %w", err)
		}
	}
	return &record{
		version:    stored.Version,
		server:     w.Server,
		registered: w.Registered,
		resource:   w.Resource,
		proofKey:   proofKey,
		client: oauth.Identity{
			ID:            w.ClientID,
			Method:        w.ClientMethod,
			Secret:        secret.NewText(w.ClientSecret),
			SecretExpires: w.SecretExpires,
		},
		redirectURIs: w.RedirectURIs,
		secretName:   w.SecretName,
		keyName:      w.KeyName,
		scopes:       w.Scopes,
		requested:    w.Asked,
		tried:        w.Tried,
		access:       secret.NewText(w.Access),
		refresh:      secret.NewText(w.Refresh),
		obtained:     w.Obtained,
		expires:      w.Expires,
	}, nil
}

func (r *record) expired(now time.Time) bool { return !r.expires.IsZero() && !now.Before(r.expires) }

const (
	grantPrefix   = "grant/"
	clientPrefix  = "client/"
	consentPrefix = "consent/"
)

func ownerOf(key messages.PoolKey) tokenstore.Owner {
	return tokenstore.Owner{Tenant: key.Scope().Tenant, Principal: key.Scope().Principal, URL: key.URL()}
}

// keyOf returns the store key of the grant for a pool key and an issuer. The pool key covers the grant's
// configuration.
func keyOf(key messages.PoolKey, issuer string) tokenstore.Key {
	return tokenstore.Key{Owner: ownerOf(key), Name: prefixOf(key) + digest(issuer)}
}

func prefixOf(key messages.PoolKey) string { return grantPrefix + key.Digest() + "/" }

// digest returns an unambiguous hash of parts.
func digest(parts ...string) string {
	hash := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(hash, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

func isGrant(key tokenstore.Key) bool { return strings.HasPrefix(key.Name, grantPrefix) }

func isConsent(key tokenstore.Key) bool { return strings.HasPrefix(key.Name, consentPrefix) }
