package config

import (
	"cmp"
	"errors"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/envref"
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/launcher"
)

// validateLaunchers validates the launchers and the tenants' permissions to use them.
func (c Config) validateLaunchers(file string, found *strictyaml.Problems) {
	stdio.Validate(c.Launchers, found)
	c.validateHidden(file, found)
	validateLauncherGrants(c.Tenants, c.Launchers, found)
}

func validateLauncherGrants(tenants map[string]Tenant, launchers map[string]launcher.Config, found *strictyaml.Problems) {
	for name, tenant := range tenants {
		path := strictyaml.Join("$.tenants", name)
		validatePatterns(path+".launchers", tenant.Launchers, found)
		for i, granted := range tenant.Launchers {
			if _, known := launchers[granted]; !known && !strings.HasSuffix(granted, "*") {
				found.Add(strictyaml.Index(path+".launchers", i), "unknown launcher %.80q; define it under launchers", granted)
			}
		}
		if tenant.MaxProcesses < 0 {
			found.Add(path+".max_processes", "max_processes must not be negative")
		}
	}
}

// validateHidden rejects launcher mounts that would let a stdio server read a file that holds all tenants'
// data, such as the secrets file or a SQLite store.
func (c Config) validateHidden(file string, found *strictyaml.Problems) {
	private := []string{c.Secrets.File, c.TokenStore.Path, c.Store.Path}
	if c.Store.Unnamed {
		private = append(private, resolvePath(file, inventory.DefaultStore))
	}
	if c.Cluster != nil {
		private = append(private, c.Cluster.TLS.Key)
	}
	if c.HTTP != nil {
		private = append(private, c.HTTP.Tokens, c.HTTP.TLS.Key)
	}
	for _, name := range private {
		if name == "" {
			continue
		}
		if err := stdio.CheckHidden(name, c.Launchers); err != nil {
			found.Add("$.launchers", "%v", err)
		}
	}
}

// launcherValuePath matches the fields in which an optional launcher may refer to an unset variable.
var launcherValuePath = lazyregexp.New(`^\$\.launchers\b.+(\.command\[\d+\]|\.dir|\.env[.\[].+)$`)

// unsetVariables holds the references to unset variables in launchers. Whether they are errors is known only once the
// launchers have been decoded.
type unsetVariables strictyaml.Problems

// expand is like [expandEnvironment], but records a launcher's unset variable instead of failing.
func (u *unsetVariables) expand(path, value string) (string, error) {
	expanded, err := expandEnvironment(path, value)
	if errors.Is(err, envref.ErrUnset) && launcherValuePath.MatchString(path) {
		(*strictyaml.Problems)(u).Add(path, "%s: %v", strings.TrimPrefix(path, "$."), err)
		return "unset", nil
	}
	return expanded, err
}

// disable marks the optional launchers that have an unset variable as unavailable, and reports the others.
func (u *unsetVariables) disable(launchers map[string]launcher.Config, found *strictyaml.Problems) {
	for _, problem := range *u {
		optional := false
		for name, config := range launchers {
			if config.Optional && strings.HasPrefix(problem.Path, strictyaml.Join("$.launchers", name)+".") {
				config.Unavailable = cmp.Or(config.Unavailable, problem.Sentence)
				launchers[name] = config
				optional = true
			}
		}
		if !optional {
			*found = append(*found, problem)
		}
	}
}
