package deployment

import (
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/envref"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/secret"
)

// processSecrets provides secrets that belong to the process and not to a tenant.
type processSecrets interface {
	Process(name string) (secret.Text, error)
}

// openSecrets creates the resolvers. The identity key is itself a process secret, so they are created once to
// read it and again to use it.
func (d *Deployment) openSecrets() error {
	d.createResolvers(secret.Text{})
	if err := d.CheckSecrets(); errors.Is(err, secret.ErrUnavailable) {
		return err
	}
	if name := d.Config.Secrets.IdentityKey; name != "" {
		key, err := d.processSecret(name)
		if err != nil {
			return d.Errorf("secrets.identity_key cannot be used: %v", err)
		}
		d.createResolvers(key)
	}
	return nil
}

func (d *Deployment) createResolvers(identityKey secret.Text) {
	identities := secret.NewIdentities(identityKey)
	var chain secret.Chain
	if path := d.Config.Secrets.File; path != "" {
		d.secretsFile = secret.NewFile(path, identities)
		chain = append(chain, d.secretsFile)
	}
	if d.Config.Secrets.Environment {
		chain = append(chain, secret.NewEnvironment(identities))
	}
	if len(chain) > 0 {
		d.secrets = chain
	}
}

func (d *Deployment) processSecret(name string) (secret.Text, error) {
	chain, _ := d.secrets.(secret.Chain)
	for _, source := range chain {
		value, err := source.(processSecrets).Process(name)
		if failure.KindOf(err) != failure.KindCredentialNotFound {
			return value, err
		}
	}
	var alternative string
	if d.Config.Secrets.Environment && envref.IsName(name) && !secretname.LooksLikeValue(name) {
		alternative = "set the environment variable " + name + ", or "
	}
	return secret.Text{}, failure.New(failure.KindCredentialNotFound,
		fmt.Sprintf(`process credential %s not found; %sadd it to the secrets file under tenant "*" and principal "*"`, secretname.Quote(name), alternative), nil)
}

// CheckSecrets reports any problem in the secrets file, if there is one.
func (d *Deployment) CheckSecrets() error {
	if d.secretsFile == nil {
		return nil
	}
	return d.secretsFile.Check()
}

// SecretWarnings describes the entries of the secrets file that are probably mistakes.
func (d *Deployment) SecretWarnings() []string {
	if d.secretsFile == nil {
		return nil
	}
	return d.secretsFile.Warnings()
}
