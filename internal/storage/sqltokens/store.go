// Package sqltokens implements the token store once for SQLite and PostgreSQL.
package sqltokens

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/tokenstore"
)

// Row is one row of a result.
type Row = interface{ Scan(dest ...any) error }

// Query runs a statement with $n placeholders, and calls each for every row of its result.
type Query func(ctx context.Context, each func(Row) error, statement string, args ...any) error

// Dialect is what differs between the databases.
type Dialect struct {
	// Table names the table of the records. NextVersion is a statement that returns an unused version.
	Table, NextVersion string
	// Read runs queries, and Write runs a transaction in which no other one can change the given records. Both wait for
	// the tenant's turn, may call their function again, and return the errors of package tokenstore.
	Read  func(ctx context.Context, tenant string, read func(context.Context, Query) error) error
	Write func(ctx context.Context, key tokenstore.Key, guards []tokenstore.Guard, write func(context.Context, Query) error) error
	// Close closes the database.
	Close func() error
	// RepeatsCommits means that Write may call its function again after a commit whose response was lost.
	RepeatsCommits bool
	// Deleted, if not nil, is called after a record may have been deleted.
	Deleted func(context.Context, tokenstore.Key)
}

// Store is the part of a token store that is the same in both databases.
type Store struct{ db Dialect }

// New returns the Store of a migrated database.
func New(db Dialect) *Store { return &Store{db} }

// Close implements [tokenstore.Store]. Calls in flight complete or fail.
func (s *Store) Close() error { return s.db.Close() }

// IsConflict reports whether err is a [tokenstore.Conflict].
func IsConflict(err error) bool {
	_, conflict := errors.AsType[*tokenstore.Conflict](err)
	return conflict
}

// Unavailable adds [tokenstore.ErrAway] to an error's chain, so that durable Runs wait.
func Unavailable(err error) error { return &unavailable{err} }

type unavailable struct{ error }

func (u *unavailable) Unwrap() []error { return []error{tokenstore.ErrAway, u.error} }

// isKey is the condition that selects one record; keyArgs returns its arguments.
const isKey = ` WHERE tenant = $1 AND principal = $2 AND url = $3 AND name = $4`

func keyArgs(key tokenstore.Key, more ...any) []any {
	return append([]any{[]byte(key.Tenant), []byte(key.Principal), []byte(key.URL), []byte(key.Name)}, more...)
}

func into(dest ...any) func(Row) error { return func(row Row) error { return row.Scan(dest...) } }

// load reads a record, or returns the zero Record if there is none.
func (s *Store) load(ctx context.Context, query Query, key tokenstore.Key) (record tokenstore.Record, err error) {
	err = query(ctx, into(&record.Version, &record.Value), `SELECT version, value FROM `+s.db.Table+isKey, keyArgs(key)...)
	return record, err
}

// Load implements [tokenstore.Store].
func (s *Store) Load(ctx context.Context, key tokenstore.Key) (record tokenstore.Record, err error) {
	if err := key.Check(); err != nil {
		return record, err
	}
	err = s.db.Read(ctx, key.Tenant, func(ctx context.Context, query Query) (err error) {
		record, err = s.load(ctx, query, key)
		return err
	})
	if err != nil {
		return tokenstore.Record{}, err
	}
	return record, nil
}

// Swap implements [tokenstore.Store]. It returns once the write is durable. If the response to the commit is lost, it
// reads the record to determine the result.
func (s *Store) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (version uint64, err error) {
	if err := tokenstore.Check(key, guards); err != nil {
		return 0, err
	}
	stored := append([]byte{}, value...)
	err = s.db.Write(ctx, key, guards, func(ctx context.Context, query Query) error {
		switch current, err := s.load(ctx, query, key); {
		case err != nil:
			return err
		case s.db.RepeatsCommits && version != 0 && current.Version == version && bytes.Equal(current.Value, stored):
			return nil // an earlier attempt committed
		case current.Version != have:
			return &tokenstore.Conflict{Key: key, Have: have, Actual: current.Version}
		}
		if err := s.checkGuards(ctx, query, guards); err != nil {
			return err
		}
		if err := query(ctx, into(&version), s.db.NextVersion); err != nil {
			return err
		}
		return query(ctx, nil, `INSERT INTO `+s.db.Table+` (tenant, principal, url, name, version, value) VALUES ($1, $2, $3, $4, $5, $6)
			ON CONFLICT (tenant, principal, url, name) DO UPDATE SET version = excluded.version, value = excluded.value`, keyArgs(key, version, stored)...)
	})
	if err != nil {
		return 0, err
	}
	return version, nil
}

// checkGuards returns a conflict for the first guard that fails.
func (s *Store) checkGuards(ctx context.Context, query Query, guards []tokenstore.Guard) error {
	for _, guard := range guards {
		current, err := s.load(ctx, query, guard.Key)
		if err != nil {
			return err
		}
		if current.Version != guard.Version {
			return &tokenstore.Conflict{Key: guard.Key, Have: guard.Version, Actual: current.Version}
		}
	}
	return nil
}

// Delete implements [tokenstore.Store]. It returns once the deletion is durable.
func (s *Store) Delete(ctx context.Context, key tokenstore.Key, have uint64, guards ...tokenstore.Guard) error {
	if err := tokenstore.Check(key, guards); err != nil {
		return err
	}
	var current tokenstore.Record
	err := s.db.Write(ctx, key, guards, func(ctx context.Context, query Query) (err error) {
		if current, err = s.load(ctx, query, key); err != nil {
			return err
		}
		if have != 0 && current.Version != 0 && current.Version != have {
			return &tokenstore.Conflict{Key: key, Have: have, Actual: current.Version}
		}
		if err := s.checkGuards(ctx, query, guards); err != nil {
			return err
		}
		return query(ctx, nil, `DELETE FROM `+s.db.Table+isKey, keyArgs(key)...)
	})
	if s.db.Deleted != nil && current.Version != 0 && !IsConflict(err) { // after another error, it may have been committed
		s.db.Deleted(ctx, key)
	}
	return err
}

// collect returns the rows of a query.
func collect[T any](ctx context.Context, s *Store, tenant string, scan func(Row) (T, error), statement string, args ...any) (found []T, err error) {
	err = s.db.Read(ctx, tenant, func(ctx context.Context, query Query) error {
		found = nil
		return query(ctx, func(row Row) error {
			value, err := scan(row)
			found = append(found, value)
			return err
		}, statement, args...)
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// scanKey scans a row that starts with the parts of a key.
func scanKey(row Row, more ...any) (tokenstore.Key, error) {
	var tenant, principal, url, name []byte
	err := row.Scan(append([]any{&tenant, &principal, &url, &name}, more...)...)
	return tokenstore.Key{Owner: tokenstore.Owner{Tenant: string(tenant), Principal: string(principal), URL: string(url)}, Name: string(name)}, err
}

// List implements [tokenstore.Store].
func (s *Store) List(ctx context.Context, of tokenstore.Owner) ([]tokenstore.Key, error) {
	if of.Tenant == "" {
		return nil, tokenstore.ErrKey
	}
	statement := `SELECT tenant, principal, url, name FROM ` + s.db.Table + ` WHERE tenant = $1`
	args := []any{[]byte(of.Tenant)}
	for _, filter := range [][2]string{{"principal", of.Principal}, {"url", of.URL}} {
		if filter[1] != "" {
			args = append(args, []byte(filter[1]))
			statement += fmt.Sprintf(` AND %s = $%d`, filter[0], len(args))
		}
	}
	return collect(ctx, s, of.Tenant, func(row Row) (tokenstore.Key, error) { return scanKey(row) }, statement, args...)
}

// ListOwn implements [tokenstore.OwnLister].
func (s *Store) ListOwn(ctx context.Context, tenant, principal string, urls []string) ([]tokenstore.Key, error) {
	if tenant == "" {
		return nil, tokenstore.ErrKey
	}
	keys, err := collect(ctx, s, tenant, func(row Row) (tokenstore.Key, error) { return scanKey(row) },
		`SELECT tenant, principal, url, name FROM `+s.db.Table+` WHERE tenant = $1 AND principal = $2`, []byte(tenant), []byte(principal))
	return slices.DeleteFunc(keys, func(key tokenstore.Key) bool { return !slices.Contains(urls, key.URL) }), err
}

// Tenants implements [tokenstore.TenantLister].
func (s *Store) Tenants(ctx context.Context) ([]string, error) {
	return collect(ctx, s, "", func(row Row) (string, error) {
		var tenant []byte
		err := row.Scan(&tenant)
		return string(tenant), err
	}, `SELECT DISTINCT tenant FROM `+s.db.Table)
}

// Scan implements [tokenstore.Scanner].
func (s *Store) Scan(ctx context.Context, visit func(tokenstore.Key, tokenstore.Record) error) error {
	const pageSize = 200
	type scanned struct {
		key    tokenstore.Key
		record tokenstore.Record
	}
	for after := (tokenstore.Key{}); ; {
		page, err := collect(ctx, s, "", func(row Row) (item scanned, err error) {
			item.key, err = scanKey(row, &item.record.Version, &item.record.Value)
			return item, err
		}, `SELECT tenant, principal, url, name, version, value FROM `+s.db.Table+`
			WHERE (tenant, principal, url, name) > ($1, $2, $3, $4) ORDER BY tenant, principal, url, name LIMIT $5`, keyArgs(after, pageSize)...)
		if len(page) == 0 {
			return err
		}
		for _, item := range page {
			if err := visit(item.key, item.record); err != nil {
				return err
			}
			after = item.key
		}
	}
}

// Count implements [tokenstore.Scanner].
func (s *Store) Count(ctx context.Context, tenant string, limit int64) (count int64, err error) {
	err = s.db.Read(ctx, tenant, func(ctx context.Context, query Query) error {
		return query(ctx, into(&count), `SELECT count(*) FROM (SELECT 1 FROM `+s.db.Table+` WHERE tenant = $1 LIMIT $2) AS counted`, []byte(tenant), limit)
	})
	return count, err
}

// Rewrite replaces the encoding of a record, unless the record has changed. It keeps the version,
// so a concurrent refresh of the grant, which cannot be repeated, does not conflict with it.
func (s *Store) Rewrite(ctx context.Context, key tokenstore.Key, record tokenstore.Record) error {
	return s.db.Write(ctx, key, nil, func(ctx context.Context, query Query) error {
		return query(ctx, nil, `UPDATE `+s.db.Table+` SET value = $6`+isKey+` AND version = $5`, keyArgs(key, record.Version, record.Value)...)
	})
}
