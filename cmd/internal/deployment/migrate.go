package deployment

import (
	"context"
	"errors"
	"io/fs"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/journal"
)

// Migrate creates or upgrades the tables of every configured SQL store. It returns the journal's schema version before and
// after, where 0 stands for a new store.
func (d *Deployment) Migrate(ctx context.Context) (from, to int, err error) {
	from, err = schemaOf(d.UnmigratedRecords(ctx))
	if old, ok := errors.AsType[*schemaversion.TooOld](err); ok {
		from = old.Stored
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, 0, err
	}
	if to, err = schemaOf(openForWriting(ctx, d.DurableRecords)); err != nil {
		return 0, 0, err
	}
	if store := d.TokenStore(); store.Kind != config.Memory {
		tokens, err := openTokens(ctx, store)
		if err != nil {
			return 0, 0, err
		}
		_ = tokens.Close() // the migration has committed
	}
	if cluster := d.Config.Cluster; cluster != nil && cluster.Etcd == nil {
		leases, err := d.openLeases(ctx)
		if err != nil {
			return 0, 0, err
		}
		_ = leases.Close()
	}
	return from, to, nil
}

// schemaOf closes a store that was just opened, and returns its schema version.
func schemaOf(store journal.Store, err error) (int, error) {
	if err != nil {
		return 0, err
	}
	return storeext.Resolve(store).Internal.SchemaVersion(), store.Close()
}
