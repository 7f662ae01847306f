package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/storage/pgurl"
	"github.com/psych-systems/psych-go/internal/storage/storecopy"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// progressInterval is the time between two lines about the same phase of a copy.
const progressInterval = 2 * time.Second

func (p *program) copyCommand() *cobra.Command {
	var destination string
	cmd := &cobra.Command{
		Use:   "copy --to URL",
		Short: "Move from SQLite to PostgreSQL",
		Long: `Copy the SQLite journal and token store into an empty PostgreSQL database, verify the
result, and print the new settings. IDs, counters and encrypted values stay the same.

Stop every process first. No process can start on the target until the copy is verified.
The SQLite journal is then marked, so that no process repeats its pending work. If the
command is interrupted, run it again to resume.

Other users of this machine can see a password in the URL, so prefer PGPASSWORD or a
PGPASSFILE. See docs/guides/postgresql.md.`,
		Example: "  runtime copy --to postgres://psych@db.example.com/psych --config runtime.yaml",
		Args:    noArgumentsUnquoted,
		RunE: onDeployment(p.deployment, func(ctx context.Context, d *deployment.Deployment, _ []string) error {
			return p.copyStores(ctx, d, destination)
		}),
	}
	cmd.Flags().StringVar(&destination, "to", "", "copy into the PostgreSQL database at `URL`")
	return p.configurable(cmd)
}

// noArgumentsUnquoted is like cobra.NoArgs, but does not quote the argument, which may be a URL with a password.
func noArgumentsUnquoted(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return usageError("unexpected argument; usage: "+cmd.UseLine(), nil)
	}
	return nil
}

func (p *program) copyStores(ctx context.Context, d *deployment.Deployment, destination string) error {
	var target config.Store
	err := target.UnmarshalText([]byte(destination))
	if errors.Is(err, pgurl.ErrUnencoded) {
		return usageError("--to: "+err.Error(), err)
	}
	if err != nil || target.Kind != config.Postgres {
		return usageError("--to needs the URL of a PostgreSQL database, such as postgres://USER@HOST/DATABASE", err)
	}
	result, err := d.Copy(ctx, storecopy.Options{URL: target.URL, Note: p.note, Progress: p.copyProgress()})
	if err != nil {
		return err
	}
	fmt.Fprintf(p.out, "Copied and verified %s and %s, %s in all. Change the configuration to:\n\n",
		units.Plural(int(result.Runs), "Run"), units.Plural(int(result.TokenRecords), "token record"), units.Plural(int(result.Rows), "row"))
	address := pgurl.WithoutPasswords(target.URL)
	fmt.Fprintf(p.out, "store: %q\n", address)
	if d.Config.TokenStore.Kind == config.SQLite {
		fmt.Fprintf(p.out, "token_store: %q\n", address)
	}
	if address != target.URL {
		p.note("the settings omit the password; add it to the URL, or set PGPASSWORD or a PGPASSFILE")
	}
	if d.Config.Secrets.TokenKey != "" {
		p.note("keep secrets.token_key and its value, because encrypted data was copied as it is")
	}
	if d.Config.Secrets.ContentKey != "" {
		p.note("keep secrets.content_key and its value, because conversations were copied as they are")
	}
	p.noteTokenKey(d)
	if len(d.Config.Launchers) > 0 {
		p.note("the directories of stdio servers are not in the database; copy them yourself if you change machines")
	}
	return nil
}

// copyProgress returns a function that prints a line when a phase starts, and then one every progressInterval.
func (p *program) copyProgress() func(storecopy.Progress) {
	var phase string
	var printed time.Time
	return func(progress storecopy.Progress) {
		if progress.Phase == phase && time.Since(printed) < progressInterval {
			return
		}
		phase = progress.Phase
		printed = time.Now()
		if phase == storecopy.PhaseIndexing {
			p.note("%s: %d rows", phase, progress.Done)
			return
		}
		p.note("%s: %d of %d rows", phase, progress.Done, progress.Total)
	}
}

// noteTokenKey says which key the token store needs after a copy, because PostgreSQL gets no generated one.
func (p *program) noteTokenKey(d *deployment.Deployment) {
	hasKey := d.Config.Secrets.TokenKey != ""
	switch file := d.GeneratedKeyFile(); {
	case file != "" && hasKey:
		p.note("unless you have run runtime rekey, store the content of %s as a secret, and add its name to secrets.former_token_keys", file)
	case file != "":
		p.note("store the content of %s as a secret, and set secrets.token_key to its name, because that key encrypts the users' logins", file)
	case !hasKey && d.TokenStore().Kind != config.Memory:
		p.note("also set secrets.token_key, which PostgreSQL requires")
	}
}
