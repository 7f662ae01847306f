package deployment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/storage/storecopy"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// partialSuffix is appended to each copy's file name until the whole backup is complete.
const partialSuffix = ".partial"

// BackupFile is the copy of one SQLite database.
type BackupFile struct {
	Source, Copy string
	isJournal    bool
}

// Backup copies the SQLite journal and token store into a new or empty directory. The warnings
// name the durable stores that it cannot copy. A failed backup leaves no files.
func (d *Deployment) Backup(ctx context.Context, dir string) (files []BackupFile, warnings []string, err error) {
	records, err := d.durable()
	for _, source := range d.sqliteFiles() {
		if _, err := os.Stat(source); errors.Is(err, fs.ErrNotExist) {
			return nil, nil, invalid(fmt.Sprintf("cannot back up %s: it does not exist; check --config", source), err)
		}
		target := filepath.Join(dir, filepath.Base(source))
		if len(files) > 0 && files[0].Copy == target {
			target = filepath.Join(dir, "tokens-"+filepath.Base(source))
		}
		files = append(files, BackupFile{Source: source, Copy: target, isJournal: source == records.Path})
	}
	if records.Kind == config.Postgres { // a token store in PostgreSQL is in the same database
		warnings = append(warnings, "the journal is in PostgreSQL, which this command does not copy; "+
			"back it up with: pg_dump --format=custom --file=psych.dump DATABASE_URL")
	}
	if file := d.GeneratedKeyFile(); file != "" {
		warnings = append(warnings, "the backup lacks "+file+", the key that encrypts the users' logins; keep a copy of it in another place")
	}
	switch {
	case len(files) > 0:
		return files, warnings, writeBackup(ctx, dir, files)
	case len(warnings) > 0:
		return nil, nil, invalid(warnings[0], nil)
	default:
		return nil, nil, err
	}
}

// CheckBackupKey fails if the configured content key does not open the journal of a backup. A job that only makes backups need
// not have the key, so a missing one is only a warning.
func (d *Deployment) CheckBackupKey(ctx context.Context, files []BackupFile) (warnings []string, _ error) {
	i := slices.IndexFunc(files, func(file BackupFile) bool { return file.isJournal })
	if i < 0 {
		return nil, nil
	}
	keys, keysErr := d.contentKeys()
	switch {
	case storecopy.TryKeys(ctx, files[i].Copy, keys) == nil:
		return nil, nil
	case keysErr != nil:
		return []string{"cannot check that the content key opens the backup: " + keysErr.Error()}, nil //nolint:nilerr // it is a warning
	case keys == nil:
		return []string{"the backup is encrypted, and the configuration has no secrets.content_key to open it"}, nil
	default:
		return nil, errors.New("the backup is complete, but the configured content key opens neither it nor the store, so the next start " +
			"will fail; restore the key's value, or configure the key to which the store was rotated")
	}
}

// sqliteFiles returns the paths of the journal and the token store, if they are in SQLite.
func (d *Deployment) sqliteFiles() (paths []string) {
	records, _ := d.durable() // a journal in memory has no file
	for _, store := range []config.Store{records, d.TokenStore()} {
		if store.Kind == config.SQLite {
			paths = append(paths, store.Path)
		}
	}
	return slices.Compact(paths)
}

func writeBackup(ctx context.Context, dir string, files []BackupFile) (err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return invalid(fmt.Sprintf("cannot create the backup directory: %v", err), err)
	}
	if entries, err := os.ReadDir(dir); err != nil {
		return invalid(fmt.Sprintf("cannot read the backup directory: %v", err), err)
	} else if len(entries) > 0 {
		return invalid(dir+" is not empty; give a new directory, so that nothing is overwritten", nil)
	}
	var created []string
	defer func() {
		if err == nil {
			return
		}
		for _, path := range created {
			_ = os.Remove(path)
		}
		err = failure.New(failure.KindInternal, fmt.Sprintf("the backup failed: %v", err), err)
	}()
	for _, file := range files {
		if err := sqliteconn.Copy(ctx, file.Source, file.Copy+partialSuffix); err != nil {
			return fmt.Errorf("copy %s: %w", file.Source, err)
		}
		created = append(created, file.Copy+partialSuffix)
		if !file.isJournal {
			continue
		}
		if err := sqliteconn.Mark(ctx, file.Copy+partialSuffix, storeext.MarkedAsBackup); err != nil {
			return fmt.Errorf("mark the copy of %s: %w", file.Source, err)
		}
	}
	for i, file := range files {
		if err := os.Rename(created[i], file.Copy); err != nil {
			return err
		}
		created[i] = file.Copy
	}
	return errors.Join(sqliteconn.SyncDirectory(dir), sqliteconn.SyncDirectory(filepath.Join(dir, "..")))
}
