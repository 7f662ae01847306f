package cli

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/policyreplay"
)

func (p *program) policyCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:     "policy",
		Short:   "Test rules against recorded calls",
		Example: `  runtime policy test --config new.yaml --since 7d`,
	}, p.policyTestCommand())
}

func (p *program) policyTestCommand() *cobra.Command {
	var since, tenant string
	var limit int
	cmd := &cobra.Command{
		Use:   "test --config FILE",
		Short: "List the recorded calls that a configuration would decide differently",
		Long: `List the recorded calls that a configuration would decide differently, grouped by the
rule that would decide them. The calls come from the configuration's store, and the
rules from the file and the stored tenant policies. --config defaults to runtime.yaml.

The command contacts no server or model and changes no Run. Differences do not affect
its exit code.`,
		Example: `  runtime policy test --config new.yaml --since 7d
  runtime policy test --config new.yaml --tenant acme --json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := runstore.ParseFilter(url.Values{"since": {since}, "tenant": {tenant}}, time.Now())
			p.config = configOrDefault(p.config)
			switch {
			case err != nil:
				return usageError(err.Error(), err)
			case filter.Since.IsZero():
				return usageError("--since is empty: give a time, or an age such as 7d", nil)
			case limit < 0:
				return usageError("--limit must not be negative", nil)
			case p.config == "":
				return usageError("--config is missing: give the configuration file with the new rules", nil)
			}
			return p.testPolicy(cmd.Context(), policyreplay.Options{
				HostTools: p.host.ToolNames(),
				Since:     filter.Since,
				Tenant:    tenant,
				Examples:  limit,
				Policy:    p.host.Policy,
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&since, "since", "7d", "test the calls at or after `TIME`: RFC 3339, a UTC date, or an age such as 24h or 7d")
	flags.StringVar(&tenant, "tenant", "", "test only the calls of `TENANT`")
	flags.IntVar(&limit, "limit", 10, "list the `N` most recent calls of each rule; all calls are counted")
	flags.BoolVar(&p.asJSON, "json", false, "print the result as one JSON object")
	return p.configurable(cmd)
}

func (p *program) testPolicy(ctx context.Context, options policyreplay.Options) error {
	deployed, start, err := p.load()
	if err != nil {
		return err
	}
	if options.Store, err = deployed.SharedRecords(ctx); err != nil {
		return err
	}
	defer func() { _ = options.Store.Close() }()
	if options.Gate, err = deployed.Gate(ctx, options.Store, start.Logger); err != nil {
		return err
	}
	report, err := policyreplay.Run(ctx, options)
	switch {
	case err != nil:
		return &workError{err}
	case p.asJSON:
		return p.printJSON(report)
	default:
		_, err = fmt.Fprintln(p.out, strings.Join(report.Lines(), "\n"))
		return err
	}
}
