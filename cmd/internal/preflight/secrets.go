package preflight

import (
	"errors"
	"slices"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
)

// unsetSecrets holds a configuration's secrets that refer to unset variables. Whether they are errors is known only once
// the Specs have been read.
type unsetSecrets struct {
	config  config.Config
	secrets secretname.UnsetError
	// result is the index of the configuration's Result.
	result int
}

// lacksTokensFile reports whether a clone of a project lacks the tokens file, which git ignores like the secrets file.
// Where the secrets file exists, the files are a deployment's, and a missing tokens file is a mistake.
func lacksTokensFile(d *deployment.Deployment) bool {
	return d.LacksSecretsFile && d.Config.HTTP != nil && deployment.IsLeftOutOfCheckout(d.Config.HTTP.Tokens)
}

// missingFileNotes names the private files that the check had to do without.
func missingFileNotes(d *deployment.Deployment) (notes []string) {
	if d.LacksSecretsFile {
		notes = append(notes, d.Config.Secrets.File+" does not exist, so the secrets were not checked")
	}
	if lacksTokensFile(d) {
		notes = append(notes, d.Config.HTTP.Tokens+" does not exist, so the tokens were not checked")
	}
	return notes
}

// checkSecrets validates the secrets file of the configuration whose Result is added next. It leaves unset variables to
// checkUnsetSecrets.
func (c *checker) checkSecrets(d *deployment.Deployment) error {
	err := d.CheckSecrets()
	if secrets, ok := errors.AsType[secretname.UnsetError](err); ok {
		c.unset = append(c.unset, unsetSecrets{config: d.Config, secrets: secrets, result: len(c.Results)})
		return nil
	}
	return err
}

// checkUnsetSecrets reports an unset variable as a warning if it only disables optional servers, and otherwise as an error.
func (c *checker) checkUnsetSecrets() {
	for _, unset := range c.unset {
		for _, secret := range unset.secrets {
			if c.onlyOptionalServersUse(secret.Name, unset.config) {
				c.warn("%v; Runs continue without the optional server that needs it", secret.Err)
			} else if result := &c.Results[unset.result]; result.Err == nil {
				result.Err = secret.Err
			}
		}
	}
}

// onlyOptionalServersUse reports whether the checked Specs use a secret for an optional server and for no required one.
func (c *checker) onlyOptionalServersUse(name string, deployed config.Config) (used bool) {
	for _, version := range c.specs {
		for _, server := range version.Spec().MCPServers {
			use, _ := policy.UseOfServer("", server) // only the URL can be invalid
			for _, value := range deployed.Launchers[server.Launcher].Env {
				use.Secrets = append(use.Secrets, value.Credential)
			}
			if use.Credential != name && !slices.Contains(use.Secrets, name) {
				continue
			}
			if !server.Optional {
				return false
			}
			used = true
		}
	}
	return used
}
