package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/internal/app/terminal"
)

func (p *program) vacuumCommand() *cobra.Command {
	var common commonFlags
	cmd := &cobra.Command{
		Use:   "vacuum",
		Short: "Shrink the SQLite files after deletions",
		Long: `Shrink the SQLite journal and token store by the space that deletions have freed.

The command rewrites each database, so it needs free disk space of up to twice the data
that remains. Other processes may keep serving, but their writes wait meanwhile; stop
them first if more than a few hundred megabytes remain. The stores are never migrated.`,
		Example: "  runtime vacuum --config runtime.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, err := p.deployment(configOrDefault(common.config))
			if err != nil {
				return err
			}
			return d.Vacuum(cmd.Context(), func(path string, before, after int64) {
				fmt.Fprintf(p.out, "%s: %.1f MB, was %.1f MB\n", terminal.Printable(path), float64(after)/1e6, float64(before)/1e6)
			})
		},
	}
	common.configFlag(cmd)
	return cmd
}
