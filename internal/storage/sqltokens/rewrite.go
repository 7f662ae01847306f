package sqltokens

import (
	"context"

	"github.com/psych-systems/psych-go/tokenstore"
)

// Rewrite replaces the encoding of a record, unless the record has changed. It keeps the version,
// so a concurrent refresh of the grant, which cannot be repeated, does not conflict with it.
func (s *Store) Rewrite(ctx context.Context, key tokenstore.Key, record tokenstore.Record) error {
	return s.db.Write(ctx, key, nil, func(ctx context.Context, query Query) error {
		return query(ctx, nil, `UPDATE `+s.db.Table+` SET value = $6`+isKey+` AND version = $5`, keyArgs(key, record.Version, record.Value)...)
	})
}
