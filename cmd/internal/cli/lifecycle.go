package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/messages"
)

func (p *program) removeCommand() *cobra.Command {
	return p.configurable(&cobra.Command{
		Use:   "rm ID...",
		Short: "Delete finished Runs",
		RunE: func(cmd *cobra.Command, ids []string) error {
			if len(ids) == 0 {
				return usageError("ID is missing: give the Runs to delete", nil)
			}
			return p.changeRuns(cmd.Context(), func(runs psych.Runs) (failures error) {
				// Complete all IDs first, because deleting one Run could make an ambiguous prefix match another.
				for i, typed := range ids {
					var err error
					if ids[i], err = completeRunID(cmd.Context(), runs, typed, visibleRuns{}); err != nil {
						return err
					}
				}
				for _, id := range ids {
					err := runs.Delete(cmd.Context(), id, commandCaller().Scope.Principal)
					failures = errors.Join(failures, err)
					if err == nil {
						p.note("deleted %s", id)
					}
				}
				return failures
			})
		},
	})
}

func (p *program) adminExport() *cobra.Command {
	return p.adminAction("export TENANT[/PRINCIPAL]", "Print all data of a tenant or principal", func(ctx context.Context, c admin.Client, args []string) error {
		scope, err := messages.ParseScope(args[0])
		if err != nil {
			return err
		}
		if scope.Principal == "" {
			return c.ExportTenant(ctx, scope.Tenant, p.out)
		}
		return c.Export(ctx, scope, p.out)
	})
}

func (p *program) adminErase() *cobra.Command {
	var confirmed bool
	cmd := p.adminAction("erase TENANT[/PRINCIPAL]", "Delete all data of a tenant or principal", func(ctx context.Context, c admin.Client, args []string) error {
		scope, err := messages.ParseScope(args[0])
		if err != nil {
			return err
		}
		if !confirmed {
			return usageError("an erasure cannot be undone, and an erased tenant is denied permanently; add --yes to proceed", nil)
		}
		if scope.Principal == "" {
			err = c.StartTenantErasure(ctx, scope.Tenant)
		} else {
			err = c.StartErasure(ctx, scope)
		}
		if err != nil {
			return err
		}
		p.note("erasing %s", args[0])
		if err := c.FinishErasure(ctx, scope); err != nil {
			return &workError{fmt.Errorf("the erasure has not finished; runtime serve continues it, or repeat this command: %w", err)}
		}
		return p.printJSON(map[string]any{"scope": scope, "status": "erased"})
	})
	cmd.Flags().BoolVar(&confirmed, "yes", false, "confirm the erasure")
	return cmd
}
