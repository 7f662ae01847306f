package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
)

func (p *program) vacuumCommand() *cobra.Command {
	return p.configurable(&cobra.Command{
		Use:   "vacuum",
		Short: "Shrink the SQLite files after deletions",
		Long: `Shrink the SQLite journal and token store by the space that deletions have freed.

The command rewrites each database, so it needs free disk space of up to twice the data
that remains. Other processes may keep serving, but their writes wait meanwhile; stop
them first if more than a few hundred megabytes remain. The stores are never migrated.`,
		Example: "  runtime vacuum --config runtime.yaml",
		Args:    cobra.NoArgs,
		RunE: onDeployment(p.deployment, func(ctx context.Context, d *deployment.Deployment, _ []string) error {
			return d.Vacuum(ctx, func(path string, before, after int64) {
				fmt.Fprintf(p.out, "%s: %.1f MB, was %.1f MB\n", terminal.Printable(path), float64(after)/1e6, float64(before)/1e6)
			})
		}),
	})
}
