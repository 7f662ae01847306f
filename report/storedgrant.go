package report

import (
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/messages"
)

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
}

// StoredGrantOf returns the JSON form of a stored grant.
func StoredGrantOf(one psych.StoredGrant) StoredGrant {
	shown := StoredGrant{ID: one.ID, Scope: one.Scope, Unreadable: one.Unreadable, Issuer: one.Issuer, Scopes: append([]string{}, one.Scopes...)}
	if strings.Contains(one.URL, "://") {
		_, shown.URL = displayURL(one.URL)
	}
	if !one.ValidUntil.IsZero() {
		shown.ValidUntil = new(one.ValidUntil.UTC().Truncate(time.Second))
	}
	return shown
}
