package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
)

func (p *program) migrateCommand() *cobra.Command {
	var finish, force bool
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Create or upgrade the tables of the stores",
		Long: `Create or upgrade the tables of the journal, the token store and cluster membership.
It changes nothing if they are up to date, and needs no model key or token key.

A migration cannot be undone, so back up first. Processes of the previous release keep
running, but cannot start again. The command fails while an even older process is alive.
See docs/guides/upgrading.md.

Commands that execute Runs, such as serve and run, also migrate. On PostgreSQL, no other
command does.

Use --finish after an upgrade, before you use new features. It changes nothing, but fails
while an older process is alive. It waits up to 15 seconds for the lease of one that was
killed.`,
		Example: "  runtime migrate --config runtime.yaml",
		Args:    cobra.NoArgs,
		RunE: onDeployment(p.deployment, func(ctx context.Context, d *deployment.Deployment, _ []string) error {
			if force && !finish {
				return usageError("--force applies only to --finish", nil)
			}
			switch from, to, err := d.Migrate(ctx); {
			case err != nil:
				return err
			case from == 0:
				fmt.Fprintf(p.out, "created the journal with schema %d\n", to)
			case from == to:
				fmt.Fprintf(p.out, "the journal already has schema %d\n", to)
			default:
				fmt.Fprintf(p.out, "migrated the journal from schema %d to %d\n", from, to)
			}
			if !finish {
				return nil
			}
			if force {
				fmt.Fprintln(p.out, "finished the upgrade without checking for older processes")
				return nil
			}
			waiting := func() { p.note("waiting for the lease of a stopped process to expire") }
			if err := d.CheckUpgradeFinished(ctx, waiting); err != nil {
				return err
			}
			fmt.Fprintln(p.out, "finished the upgrade; no process of an older release uses the store")
			return nil
		}),
	}
	cmd.Flags().BoolVar(&finish, "finish", false, "check that no process of an older release uses the stores")
	cmd.Flags().BoolVar(&force, "force", false, "with --finish, do not check for processes of an older release")
	return p.configurable(cmd)
}
