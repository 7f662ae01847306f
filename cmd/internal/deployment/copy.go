package deployment

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/restore"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/storage/storecopy"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// Copy copies the SQLite journal and token store to PostgreSQL. It sets the paths in options. It then marks the journal,
// so that no process repeats its pending work.
func (d *Deployment) Copy(ctx context.Context, options storecopy.Options) (storecopy.Result, error) {
	records, err := d.durable()
	if err != nil {
		return storecopy.Result{}, err
	}
	if records.Kind != config.SQLite {
		return storecopy.Result{}, d.Errorf("store is already PostgreSQL, and this command copies only from SQLite; " +
			"keep the SQLite settings until the copy has finished, or use pg_dump to copy between PostgreSQL databases")
	}
	options.Journal = records.Path
	options.Tokens = d.TokenStore().Path
	if err := d.checkBackupSource(ctx, records.Path); err != nil {
		return storecopy.Result{}, err
	}
	result, err := storecopy.Copy(ctx, options)
	if err != nil {
		return storecopy.Result{}, err
	}
	// The copy is complete and cannot be repeated, so neither an interrupt nor a read-only file fails the command now.
	if err := sqliteconn.Mark(context.WithoutCancel(ctx), records.Path, storeext.MarkedAsCopied); err != nil {
		options.Note("cannot mark %s as copied (%v); move it away, because a process that serves it would repeat the copy's work", records.Path, err)
	}
	return result, nil
}

// checkBackupSource fails if the journal at path is a backup whose pending work no operator has seen. The copy in PostgreSQL
// would have that work, but no mark.
func (d *Deployment) checkBackupSource(ctx context.Context, path string) error {
	mark, err := sqliteconn.MarkOf(ctx, path)
	if err != nil || mark != storeext.MarkedAsBackup {
		return nil // after an error, the copy fails to read the file too, and says why
	}
	records, err := d.UnmigratedRecords(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = records.Close() }()
	return restore.Check(ctx, records)
}
