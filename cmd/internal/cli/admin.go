package cli

import (
	"context"
	"errors"
	"fmt"
	"os/user"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

func (p *program) adminCommand() *cobra.Command {
	var tenant string
	audit := p.adminAction("audit", "List the audit records, newest first", func(ctx context.Context, c admin.Client, _ []string) error {
		return printPages(p, func(page admin.Page) ([]journal.AuditRecord, string, error) { return c.Audit(ctx, tenant, page) })
	})
	audit.Flags().StringVar(&tenant, "tenant", "", "list only the records of this `TENANT`")
	cmd := commandGroup("admin", "Manage stored tenants, Specs, secrets and API tokens",
		p.adminTenants(), p.adminSpecs(), p.adminSecrets(), p.adminTokens(), p.adminExport(), p.adminErase(), audit)
	cmd.Long = cmd.Short + `.

These commands use the configured store directly, with all roles. Changes reach every
process within two seconds. Results are printed as one JSON object per line.`
	cmd.Example = `  runtime admin tenants put acme policy.yaml --config runtime.yaml
  runtime admin tokens create acme/ann --role admin --expires-in 30d --config runtime.yaml`
	return cmd
}

func commandGroup(name, short string, commands ...*cobra.Command) *cobra.Command {
	group := &cobra.Command{
		Use:   name,
		Short: short,
		Args:  knownCommand,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	group.AddCommand(commands...)
	return group
}

// adminAction returns a command that takes exactly the arguments in its usage line.
func (p *program) adminAction(use, short string, do func(context.Context, admin.Client, []string) error) *cobra.Command {
	return p.configurable(&cobra.Command{Use: use, Short: short, RunE: func(cmd *cobra.Command, args []string) error {
		// The error does not repeat an extra argument, because it may be a secret.
		if want := len(strings.Fields(use)) - 1; len(args) != want {
			return usageError(fmt.Sprintf("got %d arguments instead of %d; usage: %s", len(args), want, cmd.UseLine()), nil)
		}
		if configOrDefault(p.config) == "" {
			return usageError("--config is missing: give the configuration file", nil)
		}
		return p.withAdmin(cmd, func(_ *deployment.Runtime, client admin.Client) error {
			return do(cmd.Context(), client.As(commandCaller()), args)
		})
	}})
}

// adminWrite is like adminAction, but adds the --if-match flag and passes its ETag to the callback. It prints
// the callback's result unless the result is nil.
func (p *program) adminWrite(use, short string, do func(ctx context.Context, c admin.Client, args []string, etag string) (any, error)) *cobra.Command {
	var etag string
	cmd := p.adminAction(use, short, func(ctx context.Context, c admin.Client, args []string) error {
		result, err := do(ctx, c, args, etag)
		if errors.Is(err, admin.ErrETagRequired) {
			return usageError("changing an existing entry needs --if-match with its etag, or --if-match '*' for any", err)
		}
		return p.printResult(result, err)
	})
	cmd.Flags().StringVar(&etag, "if-match", "", "the current `ETAG` of an existing entry, or * for any")
	return cmd
}

// commandCaller identifies the operating system's user in audit records.
func commandCaller() access.Caller {
	scope := messages.Scope{Tenant: admin.Platform, Principal: "cli"}
	if current, err := user.Current(); err == nil {
		scope.Principal += ":" + current.Username
	}
	return access.Caller{Scope: scope, Roles: []access.Role{access.Admin, access.Approver, access.Operator, access.Delegate}}
}

func (p *program) printResult(result any, err error) error {
	if err != nil || result == nil {
		return err
	}
	return p.printJSON(result)
}

func printPages[T any](p *program, list func(admin.Page) ([]T, string, error)) error {
	for page := (admin.Page{Limit: 1000}); ; {
		items, next, err := list(page)
		for _, item := range items {
			err = p.printResult(item, err)
		}
		page.After = next
		if err != nil || next == "" {
			return err
		}
	}
}

// readingCommands names the subcommands of admin, memory and schedules that change nothing.
var readingCommands = []string{"audit", "export", "get", "list", "versions"}

// withAdmin calls do with a runtime that administers the configured stores.
func (p *program) withAdmin(cmd *cobra.Command, do func(*deployment.Runtime, admin.Client) error) error {
	d, options, err := p.load()
	if err != nil {
		return err
	}
	if cmd.Name() == "export" { // the audit log records an export, although it changes nothing
		if err := d.CheckAuditFile(); err != nil {
			return err
		}
	}
	onlyReads := slices.Contains(readingCommands, cmd.Name())
	rt, client, err := d.Admin(cmd.Context(), options.Logger, onlyReads)
	if err != nil {
		return err
	}
	defer rt.Shutdown()
	return do(rt, client)
}
