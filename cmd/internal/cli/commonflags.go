package cli

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

const localTenant = "local"

// scoped adds --scope and --config to a command.
func (p *program) scoped(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&p.scope, "scope", "", "act as `TENANT[/PRINCIPAL]` (default: the configuration's default_scope, or "+localTenant+")")
	cmd.PreRun = func(cmd *cobra.Command, _ []string) {
		if !cmd.Flags().Changed("scope") {
			p.scope = defaultScope(configOrDefault(p.config))
		}
	}
	return p.configurable(cmd)
}

// configurable adds --config to a command.
func (p *program) configurable(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&p.config, "config", "", "the configuration `FILE` (default: runtime.yaml, if it exists)")
	_ = cmd.MarkFlagFilename("config", "yaml", "yml", "json")
	return cmd
}

// defaultScope returns the Scope that a configuration file selects. The command itself reports an invalid file.
func defaultScope(file string) string {
	if about, err := os.Stat(file); err == nil && about.Mode().IsRegular() { // a pipe can be read only once
		if deployed, err := config.Load(file); err == nil && deployed.DefaultScope != "" {
			return deployed.DefaultScope
		}
	}
	return localTenant
}
