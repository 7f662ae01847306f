package cli

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/config"
)

const localTenant = "local"

// commonFlags holds --scope, which selects the tenant and principal that a command acts for, and --config,
// which selects the deployment.
type commonFlags struct {
	// scope is TENANT or TENANT/PRINCIPAL.
	scope string
	// config is the configuration file, or "" if the flag was not passed; see [configOrDefault].
	config string
}

func (p *commonFlags) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.scope, "scope", "", "act as `TENANT[/PRINCIPAL]` (default: the configuration's default_scope, or "+localTenant+")")
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		if !cmd.Flags().Changed("scope") {
			p.scope = defaultScope(configOrDefault(p.config))
		}
	}
	p.configFlag(cmd)
}

func (p *commonFlags) configFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.config, "config", "", "the configuration `FILE` (default: runtime.yaml, if it exists)")
	_ = cmd.MarkFlagFilename("config", "yaml", "yml", "json")
}

// defaultScope returns the Scope that a configuration file selects. The command itself reports an invalid file.
func defaultScope(file string) string {
	if about, err := os.Stat(file); err == nil && about.Mode().IsRegular() { // a pipe can be read only once
		if deployed, err := config.Load(file); err == nil && deployed.DefaultScope.Tenant != "" {
			return deployed.DefaultScope.String()
		}
	}
	return localTenant
}
