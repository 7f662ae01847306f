package sqltokens

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/plaintokens"
	"github.com/psych-systems/psych-go/tokenstore"
)

const (
	// plainRowsPerRead is large, because each read scans the table. plainRowsPerWrite is small, because a transaction
	// locks each of its rows.
	plainRowsPerRead  = 2000
	plainRowsPerWrite = 25
)

// plainRow is a row that is not encrypted, and the key and value that replace it.
type plainRow struct {
	key, sealedKey tokenstore.Key
	version        uint64
	sealedValue    []byte
}

// SealRows encrypts the rows that were written without [tokenstore.Seal]. They keep their versions. Each row is replaced
// atomically, so several processes may do this concurrently, and a later call continues an interrupted one.
func (s *Store) SealRows(ctx context.Context, sealing plaintokens.Sealing) error {
	for {
		rows, err := s.readPlainRows(ctx, sealing)
		if err != nil || len(rows) == 0 {
			return err
		}
		for batch := range slices.Chunk(rows, plainRowsPerWrite) {
			if err := s.replacePlainRows(ctx, batch); err != nil {
				return err
			}
		}
		if s.db.Deleted != nil {
			s.db.Deleted(ctx, tokenstore.Key{}) // the database's files still have copies of the plain values
		}
	}
}

func (s *Store) readPlainRows(ctx context.Context, sealing plaintokens.Sealing) ([]plainRow, error) {
	scan := func(row Row) (plain plainRow, err error) {
		var value []byte
		if plain.key, err = scanKey(row, &plain.version, &value); err != nil {
			return plainRow{}, err
		}
		plain.sealedKey = plain.key
		plain.sealedKey.URL, plain.sealedValue = sealing.Seal(plaintokens.Row{
			Tenant:    plain.key.Tenant,
			Principal: plain.key.Principal,
			URL:       plain.key.URL,
			Name:      plain.key.Name,
			Value:     value,
		})
		return plain, nil
	}
	statement := `SELECT tenant, principal, url, name, version, value FROM ` + s.db.Table + `
		WHERE CASE WHEN length(url) > 0 THEN substr(url, 1, $1) <> $2 ELSE length(value) = 0 OR substr(value, 1, 1) <> $3 END LIMIT $4`
	return collect(ctx, s, "", scan, statement, len(sealing.URLPrefix), []byte(sealing.URLPrefix), []byte{sealing.ValuePrefix}, plainRowsPerRead)
}

func (s *Store) replacePlainRows(ctx context.Context, rows []plainRow) error {
	var locked []tokenstore.Guard
	for _, row := range rows {
		locked = append(locked, tokenstore.Guard{Key: row.key}, tokenstore.Guard{Key: row.sealedKey})
	}
	return s.db.Write(ctx, rows[0].key, locked, func(ctx context.Context, query Query) error {
		for _, row := range rows {
			if err := s.replacePlainRow(ctx, query, row); err != nil {
				return err
			}
		}
		return nil
	})
}

// replacePlainRow does nothing if the row has changed since it was read. A store that has been used both with and without
// encryption may have a record in both forms. The one that was written last then remains.
func (s *Store) replacePlainRow(ctx context.Context, query Query, row plainRow) error {
	current, err := s.load(ctx, query, row.key)
	if err != nil || current.Version != row.version {
		return err
	}
	if err := query(ctx, nil, `DELETE FROM `+s.db.Table+isKey, keyArgs(row.key)...); err != nil {
		return err
	}
	return query(ctx, nil, `INSERT INTO `+s.db.Table+` AS stored (tenant, principal, url, name, version, value) VALUES ($1, $2, $3, $4, $5, $6)
		ON CONFLICT (tenant, principal, url, name) DO UPDATE SET version = excluded.version, value = excluded.value
		WHERE stored.version < excluded.version`, keyArgs(row.sealedKey, row.version, row.sealedValue)...)
}
