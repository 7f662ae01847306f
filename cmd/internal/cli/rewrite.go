package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/storage/pgurl"
	"github.com/psych-systems/psych-go/internal/storage/storecopy"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/journal"
)

// rewriteFlags holds the flags of runtime rewrite.
type rewriteFlags struct {
	to, contentKey      string
	plain, dropsDamaged bool
}

func (p *program) rewriteCommand() *cobra.Command {
	var flags rewriteFlags
	cmd := &cobra.Command{
		Use:   "rewrite --to STORE",
		Short: "Copy the store under a new data key, or decrypt it",
		Long: `Copy the store to a new SQLite file or an empty PostgreSQL database, verify the result,
and print the new settings. With --content-key, the copy gets a new data key, so a leaked
key and old backups cannot open it. With --plain, the copy is not encrypted.

Stop every process first, and keep the configuration of the old store until the command
has finished. No process can start on the copy until it is verified. The old store keeps
its data, and is then marked, so that no process repeats its pending work. If the command
is interrupted, run it again.

Other users of this machine can see a password in a URL, so prefer PGPASSWORD or a
PGPASSFILE. See docs/guides/encryption.md.`,
		Example: "  runtime rewrite --to sqlite:new.db --content-key content-2 --config runtime.yaml\n" +
			"  runtime rewrite --to postgres://psych@db.example.com/psych2 --plain",
		Args: noArgumentsUnquoted,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, options, err := p.load()
			if err != nil {
				return err
			}
			return p.rewriteStore(cmd.Context(), d, flags, options.Logger)
		},
	}
	cmd.Flags().StringVar(&flags.to, "to", "", "write to the new `STORE`, of the same kind as the old one")
	cmd.Flags().StringVar(&flags.contentKey, "content-key", "", "encrypt the copy with the secret `NAME`")
	cmd.Flags().BoolVar(&flags.plain, "plain", false, "do not encrypt the copy")
	cmd.Flags().BoolVar(&flags.dropsDamaged, "drop-damaged", false, "continue without the values that cannot be decrypted")
	return p.configurable(cmd)
}

func (p *program) rewriteStore(ctx context.Context, d *deployment.Deployment, flags rewriteFlags, logger *zap.Logger) error {
	var target config.Store
	err := target.UnmarshalText([]byte(flags.to))
	if errors.Is(err, pgurl.ErrUnencoded) {
		return usageError("--to: "+err.Error(), err)
	}
	if err != nil || target.Kind == config.Memory {
		return usageError("--to needs the new store, such as sqlite:new.db or postgres://USER@HOST/DATABASE", err)
	}
	if flags.plain == (flags.contentKey != "") {
		return usageError("give either --content-key with the name of the new store's key, or --plain", nil)
	}
	options := storecopy.RewriteOptions{DropsDamaged: flags.dropsDamaged, Note: p.note, Progress: p.copyProgress()}
	record := journal.AuditRecord{Actor: commandCaller().Scope, Action: "key.rewrite", Target: "content_key"}
	if flags.plain {
		record.Target = "plain"
	}
	var result storecopy.Result
	err = d.Audited(ctx, logger, record, func() (err error) {
		result, err = d.Rewrite(ctx, target, flags.contentKey, options)
		return err
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(p.out, "Rewrote and verified %s. Before you start the processes:\n\n", units.Plural(int(result.Runs), "Run"))
	if target.Kind == config.SQLite {
		// The generated key of the token store is found by the store's name, so the new file takes the place of the old one.
		old := terminal.Printable(d.JournalPath())
		fmt.Fprintf(p.out, "- Move %s away with its -wal and -shm files, and rename %s to %[1]s.\n", old, terminal.Printable(target.Path))
		if file := d.GeneratedKeyFile(); file != "" {
			fmt.Fprintf(p.out, "- Leave %s where it is, because it encrypts the users' logins.\n", terminal.Printable(file))
		}
	} else {
		p.printNewDatabase(d.Config.Store, d.Config.TokenStore, target)
	}
	if flags.plain {
		fmt.Fprintln(p.out, "- Remove secrets.content_key and secrets.former_content_keys.")
	} else {
		fmt.Fprintf(p.out, "- Set secrets.content_key to %q, and remove secrets.former_content_keys.\n", flags.contentKey)
	}
	p.note("the old store and its backups stay as readable as they were, until you delete them")
	return nil
}

// printNewDatabase says which settings must name the rewritten PostgreSQL database. A token store in another database was not
// copied, so changing its setting would lose every login. Two different URLs may still name one database.
func (p *program) printNewDatabase(old, tokens, target config.Store) {
	address := pgurl.WithoutPasswords(target.URL)
	if tokens.URL == old.URL {
		fmt.Fprintf(p.out, "- Set store and token_store to %q.\n", address)
		return
	}
	fmt.Fprintf(p.out, "- Set store to %q.\n", address)
	if tokens.Kind == config.Postgres {
		fmt.Fprintln(p.out, "- Change token_store only if it names the same database as the old store. Logins in another database were not copied.")
	}
}
