package deployment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/storage/processes"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/storage/sqlitefile"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/postgres"
	journalsqlite "github.com/psych-systems/psych-go/journal/sqlite"
)

// DefaultStore is the SQLite file, next to the configuration, that holds durable Runs if no store is
// configured.
const DefaultStore = inventory.DefaultStore

// Records opens the configured journal, which may be in memory.
func (d *Deployment) Records(ctx context.Context) (journal.Store, error) {
	if d.Config.Store.Kind == config.Memory {
		return journalmemory.New(0), nil
	}
	return d.openRecords(ctx, d.Config.Store)
}

// openRecords opens a durable journal.
func (d *Deployment) openRecords(ctx context.Context, store config.Store) (journal.Store, error) {
	switch keys, err := d.contentKeys(); {
	case err != nil:
		return nil, err
	case store.Kind == config.Postgres && keys != nil:
		return postgres.OpenEncrypted(ctx, store.URL, keys[0], keys[1:]...)
	case store.Kind == config.Postgres:
		return postgres.Open(ctx, store.URL)
	case keys != nil:
		return journalsqlite.OpenEncrypted(ctx, store.Path, keys[0], keys[1:]...)
	default:
		return journalsqlite.Open(ctx, store.Path)
	}
}

// durable returns the configuration of the durable journal.
func (d *Deployment) durable() (config.Store, error) {
	switch {
	case d.Config.Store.Unnamed:
		return config.Store{Kind: config.SQLite, Path: filepath.Join(filepath.Dir(d.file), DefaultStore)}, nil
	case d.Config.Store.Kind == config.Memory:
		return config.Store{}, d.Errorf("this command needs a durable store, but store is memory:; use sqlite:psych.db or postgres://USER@HOST/DATABASE")
	default:
		return d.Config.Store, nil
	}
}

// DescribeStores names the durable journal and the token store, without passwords.
func (d *Deployment) DescribeStores() string {
	records, _ := d.durable() // the caller has opened it
	text := "the store is " + describeStore(records)
	tokens := d.TokenStore()
	if tokens.Kind == config.Memory {
		return text + "; OAuth tokens are kept in memory"
	}
	if tokens == records {
		return text + ", which is also the token store"
	}
	return text + ", and the token store is " + describeStore(tokens)
}

// describeStore gives a file's absolute path, because a relative one does not show which file it is.
func describeStore(store config.Store) string {
	if path, err := filepath.Abs(store.Path); err == nil && store.Kind == config.SQLite {
		store.Path = path
	}
	return store.String()
}

// HasStoreOtherThan reports whether the configuration names a durable journal other than the SQLite file at path.
func (d *Deployment) HasStoreOtherThan(path string) bool {
	if d.Config.Store.Kind != config.SQLite {
		return d.Config.Store.Kind == config.Postgres
	}
	named, namedErr := os.Stat(d.Config.Store.Path)
	other, otherErr := os.Stat(path)
	return namedErr != nil || otherErr != nil || !os.SameFile(named, other)
}

// DurableRecords opens a durable journal, creating it if necessary.
func (d *Deployment) DurableRecords(ctx context.Context) (journal.Store, error) {
	store, err := d.durable()
	if err != nil {
		return nil, err
	}
	return d.openRecords(ctx, store)
}

// existing returns the configuration of the durable journal. It fails with [fs.ErrNotExist] if that is a missing file.
func (d *Deployment) existing() (config.Store, error) {
	store, err := d.durable()
	if err == nil && store.Kind == config.SQLite {
		if _, err := os.Stat(store.Path); errors.Is(err, fs.ErrNotExist) {
			return store, invalid(fmt.Sprintf("there are no runs yet: %s does not exist", store.Path), err)
		}
	}
	return store, err
}

// KnownRecords opens a durable journal to execute its Runs, but does not create a SQLite file.
func (d *Deployment) KnownRecords(ctx context.Context) (journal.Store, error) {
	store, err := d.existing()
	if err != nil {
		return nil, err
	}
	return d.openRecords(ctx, store)
}

// UnmigratedRecords opens a durable journal, and never creates or migrates it. It fails with [schemaversion.TooOld] if the
// journal has no tables or very old ones.
func (d *Deployment) UnmigratedRecords(ctx context.Context) (journal.Store, error) {
	store, err := d.existing()
	if err != nil {
		return nil, err
	}
	switch keys, err := d.contentKeys(); {
	case err != nil:
		return nil, err
	case store.Kind == config.Postgres && keys != nil:
		return postgres.OpenExistingEncrypted(ctx, store.URL, keys[0], keys[1:]...)
	case store.Kind == config.Postgres:
		return postgres.OpenExisting(ctx, store.URL)
	case keys != nil:
		return journalsqlite.OpenExistingEncrypted(ctx, store.Path, keys[0], keys[1:]...)
	default:
		return journalsqlite.OpenExisting(ctx, store.Path)
	}
}

// SharedRecords is [Deployment.KnownRecords] for a command that executes no Runs. It does not migrate the journal if
// [Deployment.defersMigration]. It does create the tables in an empty database.
func (d *Deployment) SharedRecords(ctx context.Context) (journal.Store, error) {
	if d.defersMigration() {
		if store, err := d.UnmigratedRecords(ctx); !isEmpty(err) {
			return store, err
		}
	}
	return d.KnownRecords(ctx)
}

// defersMigration reports whether a command that executes no Runs must leave an existing journal as it is. After a migration of
// PostgreSQL, the nodes of the previous release could not restart. With a content key, a migration encrypts the journal for good,
// and fails while a process without that key is serving.
func (d *Deployment) defersMigration() bool {
	if _, err := d.existing(); err != nil {
		return false
	}
	return d.Config.Store.Kind == config.Postgres || d.Config.Secrets.ContentKey != ""
}

// openForWriting opens a journal with open. It fails if a process uses the journal that is too old to share it.
func openForWriting(ctx context.Context, open func(context.Context) (journal.Store, error)) (journal.Store, error) {
	store, err := open(ctx)
	if err != nil {
		return nil, err
	}
	if err := processes.CheckReleases(ctx, store); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// isEmpty reports whether [Deployment.UnmigratedRecords] failed because the journal has no tables.
func isEmpty(err error) bool {
	old, ok := errors.AsType[*schemaversion.TooOld](err)
	return ok && old.Stored == 0
}

// ReserveSpace sets disk space aside for deletions from the SQLite stores, and returns warnings.
func (d *Deployment) ReserveSpace() (warnings []string) {
	for _, path := range d.sqliteFiles() {
		if err := sqlitefile.CreateReserve(path); err != nil {
			warnings = append(warnings, fmt.Sprintf("cannot reserve disk space for %s, so a full disk will also block deletions: %v", path, err))
		}
	}
	return warnings
}
