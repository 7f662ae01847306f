package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/spec"
)

type pinFlags struct{ check, add bool }

func (p *program) pinCommand() *cobra.Command {
	var flags pinFlags
	cmd := &cobra.Command{
		Use:   "pin [SPEC]",
		Short: "Pin the tools and instructions of a Spec's servers",
		Long: `Write the current tool definitions and instructions of a Spec's servers to the file that
the configuration names as pins, and print what has changed for review. The entries of
other servers are kept. A pinned server's new or changed tools and instructions are
withheld until they are pinned again.

With --check, print the differences, write nothing, and exit with 1 if there are any.

SPEC defaults to agent.yaml.`,
		Example: `  runtime pin support.yaml --config runtime.yaml --scope acme
  runtime pin support.yaml --config runtime.yaml --scope acme --check`,
		Args:              specOrDefault,
		ValidArgsFunction: completeDocuments,
		RunE: func(cmd *cobra.Command, args []string) error {
			return p.pin(cmd.Context(), flags, args)
		},
	}
	cmd.Flags().BoolVar(&flags.check, "check", false, "only compare; exit with 1 if anything differs")
	cmd.Flags().BoolVar(&flags.add, "add", false, "keep what is already pinned, for a server that lists different tools for different scopes")
	p.consentFlag(cmd)
	return p.scoped(cmd)
}

func (p *program) pin(ctx context.Context, flags pinFlags, args []string) error {
	if configOrDefault(p.config) == "" {
		return usageError("--config is missing: give the configuration file that names the pins file", nil)
	}
	d, options, err := p.load()
	if err != nil {
		return err
	}
	pinned, err := d.PinsToEdit()
	if err != nil {
		return err
	}
	options.WithoutPins = true
	listed, err := p.listForPins(ctx, d, options, args)
	if err != nil {
		return err
	}
	if !flags.check {
		pinned, err = d.EditPins(ctx, func(current *pins.Set) *pins.Set {
			if flags.add {
				return current.Add(listed)
			}
			return current.Replace(listed)
		})
		if err != nil {
			return err
		}
	}
	changes := pinned.Changes(listed)
	if flags.add {
		changes = slices.DeleteFunc(changes, func(change pins.Change) bool { return change.Removes })
	}
	return p.printPinChanges(changes, flags.check, d.Config.Pins)
}

// listForPins fetches the tools and instructions of a Spec's servers. It fails unless all of them respond.
func (p *program) listForPins(ctx context.Context, d *deployment.Deployment, options deployment.StartOptions, args []string) (*pins.Set, error) {
	scope, version, err := p.scopeAndSpec(args)
	if err != nil {
		return nil, err
	}
	hasServers := func(agent spec.Version) bool { return len(agent.Spec().MCPServers) > 0 }
	if !slices.ContainsFunc(version.Tree(), hasServers) {
		return nil, usageError(selectSpec(args)+" has no MCP servers to pin", nil)
	}
	options.Records = journalmemory.New(0)
	rt, err := d.Start(ctx, options)
	if err != nil {
		return nil, err
	}
	defer rt.Shutdown()
	return engine.ListPins(version, func(target engine.ProbeTarget) (*engine.Probed, error) {
		return p.probeWith(ctx, rt, scope, target)
	})
}

func (p *program) printPinChanges(changes []pins.Change, check bool, file string) error {
	for _, change := range changes {
		fmt.Fprintf(p.out, "%s\n%s\n", change, change.Diff)
	}
	switch count := units.Plural(len(changes), "difference"); {
	case len(changes) == 0:
		fmt.Fprintf(p.out, "The servers match %s.\n", terminal.Printable(file))
	case check:
		return &workError{errors.New("found " + count + " from " + file + "; to accept what the servers list now, run the command without --check")}
	default:
		fmt.Fprintf(p.out, "Wrote %s to %s. Send SIGHUP to serving processes to apply the file.\n", units.Plural(len(changes), "change"), terminal.Printable(file))
	}
	return nil
}
