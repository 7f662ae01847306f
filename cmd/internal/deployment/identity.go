package deployment

import "github.com/psych-systems/psych-go/internal/mcp/identitytoken"

// identityIssuer returns the issuer URL of identity tokens, or "" if there is none.
func (d *Deployment) identityIssuer() string {
	if d.Config.IdentityIssuer == "" && d.Config.HTTP != nil {
		return d.Config.HTTP.PublicURL
	}
	return d.Config.IdentityIssuer
}

// CheckIdentity returns an error that says what to set, unless the deployment can sign identity tokens.
func (d *Deployment) CheckIdentity() error {
	keys, err := d.tokenKeys()
	if err != nil {
		return err
	}
	return identitytoken.New(d.identityIssuer(), keys).Err()
}
