package report

import (
	"strings"
	"time"

	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/messages"
)

// Grant is an OAuth grant.
type Grant struct {
	// State is the grant's state, as defined by psych.Grant.
	State string `json:"state"`
	Why   string `json:"why"`
	// Issuer is the authorization server; "" before it is known.
	Issuer string   `json:"issuer"`
	Scopes []string `json:"scopes"`
	// ValidUntil is when the token expires; nil if that is unknown or there is no token.
	ValidUntil *time.Time `json:"valid_until"`
}

func grantOf(status *messages.GrantStatus) *Grant {
	if status == nil {
		return nil
	}
	shown := &Grant{
		State:  status.GetState(),
		Why:    status.GetWhy(),
		Issuer: status.GetIssuer(),
		Scopes: append([]string{}, status.GetScopes()...),
	}
	if until := status.GetValidUntilUnixMs(); until > 0 {
		shown.ValidUntil = new(time.UnixMilli(until).UTC().Truncate(time.Second))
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

// StoredGrant is the JSON form of a [grant.Stored].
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
func StoredGrantOf(stored grant.Stored) StoredGrant {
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
