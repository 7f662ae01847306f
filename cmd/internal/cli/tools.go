package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func (p *program) toolsCommand() *cobra.Command {
	var explain bool
	cmd := &cobra.Command{
		Use:   "tools [SPEC]",
		Short: "List the tools that a Spec currently offers to the model",
		Long: `List the tools that a Spec currently offers to the model. With --explain, also list
excluded tools and the cause: the tenant's policy, the Spec, the pins or an unreachable
server.

SPEC defaults to agent.yaml. The exit code is 1 if a server that is not optional cannot
be reached.`,
		Example: `  runtime tools support.yaml --config runtime.yaml --scope acme
  runtime tools support.yaml --config runtime.yaml --scope acme --explain`,
		Args:              specOrDefault,
		ValidArgsFunction: completeDocuments,
		RunE: func(cmd *cobra.Command, args []string) error {
			found, wouldFail, err := p.tools(cmd.Context(), args)
			if err != nil {
				return err
			}
			if !explain {
				found.Tools = slices.DeleteFunc(found.Tools, func(tool narrow.Explained) bool { return !tool.Callable })
			}
			if p.asJSON {
				return errors.Join(p.printJSON(found), wouldFail)
			}
			printTools(p.out, found, explain)
			return wouldFail
		},
	}
	cmd.Flags().BoolVar(&explain, "explain", false, "also list excluded tools, with the cause")
	cmd.Flags().BoolVar(&p.asJSON, "json", false, "print JSON")
	return p.scoped(cmd)
}

// tools lists the servers and tools that a Run of the Spec would have in a turn. The slices in the result are
// never nil. wouldFail names the required servers that cannot be reached.
func (p *program) tools(ctx context.Context, args []string) (_ psych.Tools, wouldFail, err error) {
	scope, version, err := p.scopeAndSpec(args)
	if err != nil {
		return psych.Tools{}, nil, err
	}
	rt, err := p.start(ctx, len(args) == 0) // agent.yaml belongs with runtime.yaml
	if err != nil {
		return psych.Tools{}, nil, err
	}
	defer rt.Shutdown()
	found, err := rt.Tools(ctx, scope, version)
	if err != nil {
		return psych.Tools{}, nil, err
	}
	for i, server := range found.Servers {
		declared := version.Spec().MCPServers[i]
		if !server.Reachable && !declared.Optional {
			wouldFail = errors.Join(wouldFail, &workError{fmt.Errorf("a Run would fail: the server %q is not optional and cannot be reached: %s%s",
				server.Name, server.Reason, urlSuffix(declared))})
		}
	}
	for _, binding := range unmatchedBindings(version.Spec().CodeExecution, found.Tools) {
		p.note("code_execution binding %s matches no callable tool", binding)
	}
	p.warn(found.Warnings)
	changes, err := rt.PinChanges(ctx, scope, version)
	if err != nil {
		return psych.Tools{}, nil, err
	}
	p.notePinChanges(changes)
	found.Servers = append([]journal.OfferedServer{}, found.Servers...)
	found.Tools = append([]narrow.Explained{}, found.Tools...)
	return found, wouldFail, nil
}

// notePinChanges prints one note for each server that differs from its pins.
func (p *program) notePinChanges(changes []psych.PinChange) {
	for i, change := range changes {
		switch {
		case i > 0 && change.Server == changes[i-1].Server:
		case change.Kind == pins.Instructions:
			p.note("the server %q differs from its pins, and its instructions are withheld; to see how, use: runtime pin --check", change.Server)
		default:
			p.note("the server %q differs from its pins; to see how, use: runtime pin --check", change.Server)
		}
	}
}

func unmatchedBindings(code *spec.CodeExecution, tools []narrow.Explained) []string {
	if code == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(code.Bindings), func(binding string) bool {
		return slices.ContainsFunc(tools, func(tool narrow.Explained) bool { return tool.Callable && narrow.Of(binding).Permits(tool.Name) })
	})
}

func printTools(out io.Writer, found psych.Tools, explain bool) {
	for _, server := range found.Servers {
		switch {
		case server.Needs != "":
			fmt.Fprintf(out, "%s is not connected: it needs a %s\n", server.Name, server.Needs)
		case !server.Reachable:
			fmt.Fprintf(out, "%s is unavailable: %s\n", server.Name, terminal.Printable(server.Reason))
		case server.Deferred:
			fmt.Fprintf(out, "%s offers %s on demand\n", server.Name, units.Plural(server.ToolCount, "tool"))
		default:
			fmt.Fprintf(out, "%s offers %s\n", server.Name, units.Plural(server.ToolCount, "tool"))
		}
	}
	if len(found.Tools) == 0 {
		return
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\nNAME\tCLASS\tSHOWN")
	if len(found.Bound) > 0 {
		fmt.Fprint(table, "\tBOUND")
	}
	if len(found.Hidden) > 0 {
		fmt.Fprint(table, "\tHIDDEN")
	}
	if len(found.Overridden) > 0 {
		fmt.Fprint(table, "\tOVERRIDES")
	}
	if explain {
		fmt.Fprint(table, "\tEXCLUDED BY")
	}
	fmt.Fprintln(table)
	for _, tool := range found.Tools {
		fmt.Fprintf(table, "%s\t%s\t%s", tool.Name, tool.Class, visibility(tool))
		if len(found.Bound) > 0 {
			fmt.Fprintf(table, "\t%s", terminal.Printable(strings.Join(found.Bound[tool.Name], ", ")))
		}
		if len(found.Hidden) > 0 {
			fmt.Fprintf(table, "\t%s", terminal.Printable(strings.Join(found.Hidden[tool.Name], ", ")))
		}
		if len(found.Overridden) > 0 {
			fmt.Fprintf(table, "\t%s", terminal.Printable(strings.Join(found.Overridden[tool.Name], ", ")))
		}
		if explain {
			fmt.Fprintf(table, "\t%s", tool.ExcludedBy)
			if tool.Why != "" {
				fmt.Fprintf(table, " (%s)", terminal.Printable(tool.Why))
			}
		}
		fmt.Fprintln(table)
	}
	_ = table.Flush()
}

// visibility returns the SHOWN column: whether and how the model sees a tool.
func visibility(tool narrow.Explained) string {
	switch {
	case !tool.Callable:
		return "no"
	case tool.Deferred:
		return "on demand"
	default:
		return "yes"
	}
}
