package sqljournal

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

const (
	// rekeyWindow is the number of rows that one query checks.
	rekeyWindow = 256
	// rekeyGrace is how long this process's reads in flight may still return a plain row after the last conversion.
	rekeyGrace = time.Second
)

// Rekey encrypts the rows that were written before the store had a content key, and returns their number. From then on,
// plain rows are rejected and the store opens only with the current key, so former keys can be dropped.
//
// Other processes may use the store meanwhile. Rekey can be interrupted and called again. It fails for a store that was
// opened without a key.
func (s *Store) Rekey(ctx context.Context) (converted int, _ error) {
	return internal{s}.RekeyWithProgress(ctx, func(int) {})
}

// RekeyWithProgress implements [storeext.Encrypter].
func (s internal) RekeyWithProgress(ctx context.Context, progress func(converted int)) (converted int, _ error) {
	if s.sealing == nil {
		return 0, unusable("the store has no content key; open it with OpenEncrypted")
	}
	if s.needsFormerKey.Load() && s.keys.unfit != nil {
		return 0, s.keys.unfit
	}
	// The store's triggers reject new plain rows, so one pass finds them all.
	if s.sealing.isConverting() {
		for _, column := range leadingColumns {
			err := s.convertTable(ctx, column, func(rows int) {
				converted += rows
				progress(converted)
			})
			if err != nil {
				return converted, err
			}
		}
		if err := cmp.Or(s.CollectGarbage(ctx), backoff.Sleep(ctx, rekeyGrace)); err != nil {
			return converted, err
		}
	}
	if err := s.db.Write(ctx, func(ctx context.Context, tx Tx) error { return s.writeKey(ctx, tx, true) }); err != nil {
		return converted, err
	}
	s.sealing.converting.Store(false)
	s.needsFormerKey.Store(false)
	if err := s.Rebuild(ctx); err != nil {
		return converted, err
	}
	return converted, s.ClearLog(ctx)
}

// convertTable converts the plain rows of a column's table. After each step, it passes the number of that step's rows to count.
func (s *Store) convertTable(ctx context.Context, column *sealedColumn, count func(rows int)) error {
	for after := []any(nil); ; {
		plain, last, err := s.plainRows(ctx, column, after)
		if err != nil || last == nil {
			return err
		}
		count(0)
		for len(plain) > 0 {
			rows, err := s.convertSome(ctx, column, plain)
			if err != nil {
				return err
			}
			count(rows)
			plain = plain[rows:]
		}
		after = last
	}
}

// plainRows checks the next rows after a primary key, or the first ones. It returns the keys of the plain ones, and that
// of the last row, which is nil at the end of the table.
func (s *Store) plainRows(ctx context.Context, column *sealedColumn, after []any) (plain [][]any, last []any, err error) {
	keys := strings.Join(column.primaryKey, ", ")
	query := `SELECT substr(` + column.name + `, 1, ` + strconv.Itoa(len(s.sealing.textMarker)) + `), ` + column.isExempt(column.table) + `, ` +
		keys + ` FROM ` + column.qualifiedTable()
	if after != nil {
		query += ` WHERE (` + keys + `) > (` + column.placeholders() + `)`
	}
	query += ` ORDER BY ` + keys + ` LIMIT ` + strconv.Itoa(rekeyWindow)
	err = s.db.Read(ctx, func(ctx context.Context, q Querier) error {
		plain = nil
		last = nil
		return q.Query(ctx, func(row Row) error {
			var start []byte
			var isExempt bool
			last = make([]any, len(column.primaryKey))
			if err := row.Scan(append([]any{&start, &isExempt}, pointersTo(last)...)...); err != nil {
				return err
			}
			if !isExempt && !s.sealing.isSealed(column, start) {
				plain = append(plain, last)
			}
			return nil
		}, query, after...)
	})
	return plain, last, err
}

// convertSome converts the first of the rows with the given keys in one short transaction, and returns how many it has
// finished.
func (s *Store) convertSome(ctx context.Context, column *sealedColumn, keys [][]any) (finished int, err error) {
	var took time.Duration
	err = s.maintain(ctx, func(ctx context.Context, tx Tx) error {
		start := time.Now()
		for finished = 0; finished < len(keys); finished++ { //nolint:intrange // a complete pass must leave finished at len(keys)
			if finished > 0 && took > backfillTime {
				break
			}
			isDone, err := s.convertRow(ctx, tx, column, keys[finished])
			took = time.Since(start)
			if err != nil || !isDone {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	// SQLite's lock is not fair: without a pause, writers in other processes would starve.
	return finished, backoff.Sleep(ctx, min(took, backfillTime)/2)
}

// placeholders returns a placeholder for each column of the primary key.
func (c *sealedColumn) placeholders() string {
	list := make([]string, len(c.primaryKey))
	for i := range list {
		list[i] = "$" + strconv.Itoa(i+1)
	}
	return strings.Join(list, ", ")
}

// whereRow returns the WHERE clause for one row, whose primary key is in the first arguments.
func (c *sealedColumn) whereRow() string {
	return ` WHERE (` + strings.Join(c.primaryKey, ", ") + `) = (` + c.placeholders() + `)`
}

func pointersTo[T any](values []T) (pointers []any) {
	for i := range values {
		pointers = append(pointers, &values[i])
	}
	return pointers
}
