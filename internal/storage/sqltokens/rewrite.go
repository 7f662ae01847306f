package sqltokens

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/tokenstore"
)

// Rewritable is embedded by the stores that [Rewrite] accepts. It adds no exported method to them.
type Rewritable interface{ shared() *Store }

func (s *Store) shared() *Store { return s }

// Rewrite replaces the encoding of a record in one of the SQL stores, unless the record has changed. It keeps the version,
// so a concurrent refresh of the grant, which cannot be repeated, does not conflict with it.
func Rewrite(ctx context.Context, store tokenstore.Store, key tokenstore.Key, record tokenstore.Record) error {
	embedder, ok := store.(Rewritable)
	if !ok {
		return errors.ErrUnsupported
	}
	db := embedder.shared().db
	return db.Write(ctx, key, nil, func(ctx context.Context, query Query) error {
		return query(ctx, nil, `UPDATE `+db.Table+` SET value = $6`+isKey+` AND version = $5`, keyArgs(key, record.Version, record.Value)...)
	})
}
