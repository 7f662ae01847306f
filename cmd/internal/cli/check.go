package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"go.uber.org/zap/zapcore"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/preflight"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

func (p *program) checkCommand() *cobra.Command {
	var stored, servers bool
	cmd := &cobra.Command{
		Use:   "check [FILE|DIRECTORY]...",
		Short: "Validate Specs, configurations and evaluation cases offline",
		Long: `Validate Specs, configurations and evaluation cases offline, and print each Spec's Version.

Without arguments, it checks agent.yaml and runtime.yaml. An invalid file exits with 2.
A single valid Spec prints only its Version on standard output, and "ok" on standard error.

Specs are also checked against --config, or against the only configuration among the
files. A Spec that cannot work with that configuration exits with 1. If neither names one,
runtime.yaml is used, and a conflict with it is only a warning.

Restrictions of single tenants and rules that can never apply are reported without
failing the check. That includes the policies in an existing SQLite store and, with
--stored, those in PostgreSQL.

The settings are also compared with the tools in the pins file. With --servers, they are
compared with the tools that the servers list for --scope instead, which needs the network.`,
		Example: `  runtime check support.yaml
  runtime check specs/ --config runtime.yaml
  runtime check runtime.yaml
  runtime check runtime.yaml --servers --scope acme`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && p.config == "" {
				p.config = configOrDefault("")
				if err := specOrDefault(cmd, args); err == nil {
					args = []string{selectSpec(args)}
				} else if p.config == "" {
					return err
				}
			}
			if err := p.host.Check(cmd.Context()); err != nil {
				return err
			}
			options := preflight.Options{
				Config:        p.config,
				DefaultConfig: configOrDefault(""),
				Connect:       stored,
				Host:          p.host,
			}
			if servers {
				options.Start = p.startForCheck
			} else if p.scope != "" {
				return usageError("--scope needs --servers", nil)
			}
			return p.printCheck(preflight.Check(cmd.Context(), args, options))
		},
	}
	cmd.Flags().BoolVar(&stored, "stored", false, "connect to the store to check its policies, and fail if that is not possible")
	cmd.Flags().BoolVar(&servers, "servers", false, "connect to the Specs' servers, and compare the settings with their tools")
	cmd.Flags().StringVar(&p.scope, "scope", "", "with --servers, act as `TENANT[/PRINCIPAL]` (default: the configuration's default_scope, or "+localTenant+")")
	return p.configurable(cmd)
}

// startForCheck implements [preflight.Options.Start].
func (p *program) startForCheck(ctx context.Context, d *deployment.Deployment) (_ *deployment.Runtime, scope messages.Scope, err error) {
	if d == nil {
		if d, err = deployment.Load(""); err != nil {
			return nil, scope, err
		}
	}
	d.Host = p.host
	if scope, err = messages.ParseScope(cmp.Or(p.scope, d.Config.DefaultScope, localTenant)); err != nil {
		return nil, scope, err
	}
	options, err := p.startOptions()
	if err != nil {
		return nil, scope, err
	}
	options.Records = journalmemory.New(0)
	runtime, err := d.Start(ctx, options)
	return runtime, scope, err
}

func (p *program) warn(warnings []string) {
	for _, warning := range warnings {
		p.printMessage(zapcore.WarnLevel, "warning: ", warning)
	}
}

func (p *program) printCheck(report preflight.Report) error {
	p.warn(report.Warnings)
	var problems, invalid []error
	for _, result := range report.Results {
		prefix := result.Path + ": "
		if report.SingleSpec {
			prefix = ""
		}
		for _, note := range result.Notes {
			p.note("%s%s", prefix, note)
		}
		switch {
		case result.Err != nil:
			invalid = append(invalid, result.Err)
		case len(result.Conflicts) > 0:
			problems = append(problems, &workError{errors.New(prefix + strings.Join(result.Conflicts, "; "))})
		case !report.SingleSpec:
			fmt.Fprintf(p.out, "%s  %s\n", cmp.Or(result.Version, "ok"), terminal.Printable(result.Path))
		case result.Version != "" && len(invalid) == 0:
			fmt.Fprintln(p.out, result.Version)
		}
	}
	problems = append(problems, invalid...)
	if report.SingleSpec && len(problems) == 0 {
		p.printMessage(zapcore.InfoLevel, "", "ok") // scripts expect only the Version on standard output
	}
	// The last problem is returned and determines the exit code.
	for ; len(problems) > 1; problems = problems[1:] {
		p.printError(problems[0])
	}
	return cmp.Or(problems...)
}
