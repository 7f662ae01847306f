package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
)

func (p *program) backupCommand() *cobra.Command {
	return p.configurable(&cobra.Command{
		Use:   "backup DIRECTORY",
		Short: "Copy the SQLite journal and token store",
		Long: `Copy the SQLite journal and token store into a new or empty directory.

Other processes may keep serving. Each copy is a consistent snapshot of one database. The
stores are only read, and never migrated. For PostgreSQL, use pg_dump instead. If the
configured content key does not open the copy, the command keeps it and exits with status 1.

To restore, stop every process, move each database away together with its -wal and -shm
files, and put the copy in its place. Then run runtime restored, which lists the work that
may have been done after the backup. See docs/guides/backup.md.`,
		Example: "  runtime backup backups/monday --config runtime.yaml",
		Args:    exactlyOne("DIRECTORY"),
		RunE: onDeployment(p.deployment, func(ctx context.Context, d *deployment.Deployment, args []string) error {
			files, warnings, err := d.Backup(ctx, args[0])
			if err != nil {
				return err
			}
			for _, file := range files {
				fmt.Fprintf(p.out, "copied %s to %s\n", terminal.Printable(file.Source), terminal.Printable(file.Copy))
			}
			keyWarnings, err := d.CheckBackupKey(ctx, files)
			p.warn(append(warnings, keyWarnings...))
			if err != nil {
				return &workError{err}
			}
			return nil
		}),
	})
}
