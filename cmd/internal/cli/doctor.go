package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/preflight"
	"github.com/psych-systems/psych-go/cmd/internal/scaffold"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/net/httppool"
	"github.com/psych-systems/psych-go/spec"
)

// policyCheckTimeout limits the wait for the stored policies.
const policyCheckTimeout = 10 * time.Second

type diagnosis struct {
	OK bool `json:"ok"`
	// Host describes the Go tools and policy of a program that extends the command.
	Host []diagnosisStep `json:"host,omitempty"`
	// Network warns if the environment names a proxy that the configuration does not.
	Network []diagnosisStep `json:"network,omitempty"`
	// Store describes the replication and encoding of a PostgreSQL store, an unfinished upgrade, the keys of stored
	// values, and the policies that omit restrictions. It may warn, but never fails.
	Store []diagnosisStep `json:"store,omitempty"`
	// Sandbox lists the steps of a sandbox check, up to the first that failed.
	Sandbox []diagnosisStep `json:"sandbox,omitempty"`
	// Model lists the steps of a model check, up to the first that failed.
	Model []diagnosisStep `json:"model,omitempty"`
}

type diagnosisStep struct {
	What string `json:"what"`
	OK   bool   `json:"ok"`
	Text string `json:"text"`
}

func (p *program) doctorCommand() *cobra.Command {
	var selected spec.Model
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check the sandbox for the model's programs, or a model endpoint",
		Long: `Without --model, check that this machine has the sandbox that code_execution needs:
bubblewrap, Python, namespaces and a system call filter. The last step runs a program.
With a PostgreSQL store, also report whether its replication is synchronous, and warn unless
its encoding is UTF8. Also count the stored secrets and token records that need a former
or a missing key, report an unfinished upgrade, count the unfinished Runs that a tenant's
specs would stop, and list the restrictions of the tenant "*" that other tenants'
policies lift by omitting them.

With --model, check a model endpoint instead: the model must call a tool and then
repeat its result. A long prompt then shows whether the server truncates its input.
The provider bills these requests. No MCP server is used, and no Run is stored.

The command reports the first failed step and exits with status 1.`,
		Example: `  runtime doctor
  runtime doctor --config runtime.yaml --json
  runtime doctor --config runtime.yaml --model ` + scaffold.DefaultModel + `
  runtime doctor --config runtime.yaml --model qwen3 --endpoint ollama --context-tokens 32768`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case cmd.Flags().Changed("context-tokens") && (selected.ContextTokens < minCheckedWindow || selected.ContextTokens > maxCheckedWindow):
				return usageError(fmt.Sprintf("--context-tokens must be from %d to %d", minCheckedWindow, maxCheckedWindow), nil)
			case selected.Model != "":
				return p.doctorModel(cmd.Context(), selected)
			case slices.ContainsFunc([]string{"model", "endpoint", "scope", "context-tokens"}, cmd.Flags().Changed):
				return usageError("checking an endpoint requires a model ID, as in --model "+scaffold.DefaultModel, nil)
			default:
				return p.doctor(cmd.Context())
			}
		},
	}
	cmd.Flags().BoolVar(&p.asJSON, "json", false, "print the results as JSON")
	cmd.Flags().StringVar(&selected.Model, "model", "", "check the model with this `ID`")
	cmd.Flags().StringVar(&selected.Endpoint, "endpoint", "", "with --model, use the endpoint with this `NAME` instead of the default one")
	cmd.Flags().IntVar(&selected.ContextTokens, "context-tokens", 0, "with --model, check that the context window holds `N` tokens")
	return p.scoped(cmd)
}

func (p *program) doctor(ctx context.Context) error {
	d, err := p.deployment()
	if p.skipsDefaultConfig(ctx, err) {
		d, err = p.host.Load("")
	}
	if err != nil {
		return err
	}
	if err := p.host.Check(ctx); err != nil {
		return err
	}
	found := diagnosis{Host: describeHost(p.host), Network: describeNetwork(d)}
	if text := d.Replication(ctx); text != "" {
		found.Store = []diagnosisStep{{"replication", true, text}}
	}
	if text := d.EncodingWarning(ctx); text != "" {
		found.Store = append(found.Store, diagnosisStep{"encoding", true, text})
	}
	if err := d.TryContentKey(ctx); err != nil {
		found.Store = append(found.Store, diagnosisStep{"content key", false, err.Error()})
		return p.reportDiagnosis(found, "failed")
	}
	if text := d.DescribeUpgrade(ctx); text != "" {
		found.Store = append(found.Store, diagnosisStep{"upgrade", true, text})
	}
	if text := d.DescribeKeys(ctx); text != "" {
		found.Store = append(found.Store, diagnosisStep{"token key", true, text})
	}
	if text := d.DescribeContentKey(ctx); text != "" {
		found.Store = append(found.Store, diagnosisStep{"content key", true, text})
	}
	found.Store = append(found.Store, describePolicies(ctx, d)...)
	for _, text := range d.DescribeUnlisted(ctx) {
		found.Store = append(found.Store, diagnosisStep{"specs", true, "warning: " + text})
	}
	for _, finding := range d.Sandbox().Findings(ctx) {
		found.Sandbox = append(found.Sandbox, diagnosisStep{finding.What, !finding.Missing, finding.Text})
	}
	return p.reportDiagnosis(found, "missing")
}

// describePolicies returns the warnings about the tenants' policies.
func describePolicies(ctx context.Context, d *deployment.Deployment) (steps []diagnosisStep) {
	ctx, cancel := context.WithTimeout(ctx, policyCheckTimeout)
	defer cancel()
	warnings, err := preflight.PolicyWarnings(ctx, d)
	if err != nil {
		return []diagnosisStep{{"policies", true, "warning: cannot check the policies: " + err.Error()}}
	}
	for _, text := range warnings {
		steps = append(steps, diagnosisStep{"policies", true, "warning: " + text})
	}
	return steps
}

func describeHost(host deployment.Host) (steps []diagnosisStep) {
	if names := host.ToolNames(); len(names) > 0 {
		steps = append(steps, diagnosisStep{"host tools", true, strings.Join(names, ", ")})
	}
	if host.Policy != nil {
		steps = append(steps, diagnosisStep{"Go policy", true, fmt.Sprintf("%T", host.Policy)})
	}
	if host.Secrets != nil {
		steps = append(steps, diagnosisStep{"Go secrets", true, fmt.Sprintf("%T", host.Secrets)})
	}
	return steps
}

func describeNetwork(d *deployment.Deployment) []diagnosisStep {
	advice := httppool.ProxyAdvice()
	if advice == "" || d.Config.Egress.Proxy != "" {
		return nil
	}
	return []diagnosisStep{{"proxy", true, "warning: " + advice}}
}

// reportDiagnosis prints the steps, and returns an error if the last one failed.
func (p *program) reportDiagnosis(found diagnosis, failureLabel string) (err error) {
	steps := slices.Concat(found.Host, found.Network, found.Store, found.Sandbox, found.Model)
	last := steps[len(steps)-1]
	found.OK = last.OK
	if p.asJSON {
		err = p.printJSON(found)
	} else {
		err = p.printDiagnosed(steps, failureLabel)
	}
	if err != nil || last.OK {
		return err
	}
	return &workError{errors.New(last.Text)}
}

func (p *program) printDiagnosed(steps []diagnosisStep, failureLabel string) error {
	table := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	for _, step := range steps {
		label := "ok"
		if !step.OK {
			label = failureLabel
		} else if strings.HasPrefix(step.Text, "warning: ") { // the step passed, but needs the user's attention
			label = "review"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", label, step.What, terminal.Printable(step.Text))
	}
	return table.Flush()
}
