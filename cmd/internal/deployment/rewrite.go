package deployment

import (
	"context"

	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/internal/storage/storecopy"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// Rewrite copies the journal to a new store of the same kind, whose content key is the secret keyName. The new store is plain if
// keyName is "". Rewrite sets the stores and the keys in options.
func (d *Deployment) Rewrite(ctx context.Context, to config.Store, keyName string, options storecopy.RewriteOptions) (storecopy.Result, error) {
	from, err := d.existing()
	if err != nil {
		return storecopy.Result{}, err
	}
	if options.Keys, err = d.contentKeys(); err != nil {
		return storecopy.Result{}, err
	}
	if keyName != "" {
		key, err := d.contentKey(keyName, sqljournal.CheckNewKey)
		if err != nil {
			return storecopy.Result{}, err
		}
		options.NewKey = &key
	}
	switch {
	case from.Kind != to.Kind && from.Kind == config.SQLite:
		return storecopy.Result{}, invalid("the store is in SQLite, so --to needs a new file, such as sqlite:new.db; runtime copy moves a store to PostgreSQL", nil)
	case from.Kind != to.Kind:
		return storecopy.Result{}, invalid("the store is in PostgreSQL, so --to needs the URL of an empty PostgreSQL database", nil)
	case from.Kind == config.SQLite:
		if err := d.checkBackupSource(ctx, from.Path); err != nil {
			return storecopy.Result{}, err
		}
		options.Dialect = sqljournal.SQLite
		options.From = from.Path
		options.To = to.Path
	default:
		options.Dialect = sqljournal.Postgres
		options.From = from.URL
		options.To = to.URL
	}
	return storecopy.Rewrite(ctx, options)
}

// JournalPath returns the path of the durable journal, or "" unless that is in SQLite.
func (d *Deployment) JournalPath() string {
	store, _ := d.durable() // a journal in memory has no path
	return store.Path
}
