package deployment

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

const settingTimeout = 5 * time.Second

// Replication describes whether a failover of the journal's database can lose commits. It returns "" unless the store
// is PostgreSQL. It does not create or migrate the store.
func (d *Deployment) Replication(ctx context.Context) string {
	if d.Config.Store.Kind != config.Postgres {
		return ""
	}
	const rule = "the guarantee that no write is sent twice after a failover needs synchronous replication"
	// The stores override synchronous_commit = off, but not local.
	const query = `SELECT current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') <> 'local'`
	switch synchronous, err := readSetting[bool](ctx, d.Config.Store.URL, query); {
	case err != nil: // its text may include parts of the URL
		return "warning: cannot read the database's settings; " + rule
	case synchronous:
		return "commits wait for a standby; " + rule + ", so promote only a synchronous standby"
	default:
		return "warning: commits do not wait for a standby; " + rule + ". Set synchronous_standby_names, unless your provider replicates the storage synchronously"
	}
}

// EncodingWarning returns a warning if the store is a PostgreSQL database whose encoding is not UTF8. It returns "" if the
// database cannot be read, which [Deployment.Replication] reports.
func (d *Deployment) EncodingWarning(ctx context.Context) string {
	if d.Config.Store.Kind != config.Postgres {
		return ""
	}
	encoding, err := readSetting[string](ctx, d.Config.Store.URL, `SELECT current_setting('server_encoding')`)
	if err != nil || encoding == "UTF8" {
		return ""
	}
	return "warning: the database has the encoding " + encoding + ", so requests with text beyond ASCII may fail; " +
		"use a database that was created with ENCODING 'UTF8'"
}

// readSetting returns the single value of a query, which it sends on a connection of its own.
func readSetting[T any](ctx context.Context, url, query string) (value T, err error) {
	ctx, cancel := context.WithTimeout(ctx, settingTimeout)
	defer cancel()
	settings, err := pgxpool.ParseConfig(url) // it accepts the pool's parameters
	if err != nil {
		return value, err
	}
	connection, err := pgx.ConnectConfig(ctx, settings.ConnConfig)
	if err != nil {
		return value, err
	}
	defer func() { _ = connection.Close(ctx) }()
	err = connection.QueryRow(ctx, query, pgx.QueryExecModeExec).Scan(&value)
	return value, err
}
