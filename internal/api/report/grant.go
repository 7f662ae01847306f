package report

import (
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/messages"
)

// Grant is an OAuth grant.
type Grant struct {
	// State is the grant's state, as defined by [psych.Grant].
	State string `json:"state"`
	Why   string `json:"why"`
	// Issuer is the authorization server; "" before it is known.
	Issuer string   `json:"issuer"`
	Scopes []string `json:"scopes"`
	// ValidUntil is when the token expires; nil if that is unknown or there is no token.
	ValidUntil *time.Time `json:"valid_until"`
}

func grantOf(grant *psych.Grant) *Grant {
	if grant == nil {
		return nil
	}
	shown := &Grant{
		State:  grant.State,
		Why:    grant.Why,
		Issuer: grant.Issuer,
		Scopes: append([]string{}, grant.Scopes...),
	}
	if !grant.ValidUntil.IsZero() {
		until := grant.ValidUntil.UTC().Truncate(time.Second)
		shown.ValidUntil = &until
	}
	return shown
}

// String describes the grant in one line.
func (g *Grant) String() string {
	text := "the grant is " + g.State
	if g.Issuer != "" {
		text += ", of " + g.Issuer
	}
	if len(g.Scopes) > 0 {
		text += ", for " + strings.Join(g.Scopes, " ")
	}
	if g.ValidUntil != nil {
		text += ", until " + g.ValidUntil.Format(time.RFC3339)
	}
	if g.Why != "" {
		text += ": " + g.Why
	}
	return text
}

// StoredGrant is the JSON form of a [psych.StoredGrant].
type StoredGrant struct {
	ID    string         `json:"id"`
	Scope messages.Scope `json:"scope"`
	// URL is shown as in [Connection]. It is "" if it cannot be decrypted.
	URL        string     `json:"url"`
	Unreadable bool       `json:"unreadable"`
	Issuer     string     `json:"issuer"`
	Scopes     []string   `json:"scopes"`
	ValidUntil *time.Time `json:"valid_until"`
	// ServerID is as in [Connection]. It is "" if URL is.
	ServerID string `json:"server_id"`
}

// StoredGrantOf returns the JSON form of a stored grant.
func StoredGrantOf(stored psych.StoredGrant) StoredGrant {
	shown := StoredGrant{
		ID:         stored.ID,
		Scope:      stored.Scope,
		Unreadable: stored.Unreadable,
		Issuer:     stored.Issuer,
		Scopes:     append([]string{}, stored.Scopes...),
	}
	if strings.Contains(stored.URL, "://") {
		_, shown.URL = displayURL(stored.URL)
		shown.ServerID = serverID(shown.URL)
	}
	if !stored.ValidUntil.IsZero() {
		shown.ValidUntil = new(stored.ValidUntil.UTC().Truncate(time.Second))
	}
	return shown
}
