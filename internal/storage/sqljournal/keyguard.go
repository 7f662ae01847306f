package sqljournal

import (
	"bytes"
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/secret"
)

// A database can lose its data key while a process still has it, as when PostgreSQL returns to a snapshot from before the
// encryption. What that process sealed afterwards could never be read again. So each write of an encrypted store checks, in
// its own transaction, that the database still has the key.

// VerifyDataKey fails with [storeext.ErrDataKeyLost] if s is encrypted, and the database does not have its data key.
func VerifyDataKey(ctx context.Context, s *Store, q Querier) error {
	if s == nil || s.keys.verified.Load() == nil {
		return nil
	}
	_, err := s.verifiedKeyRow(ctx, q)
	return err
}

// DataKeyGuard is [VerifyDataKey] for a batch of statements, which cannot wait for a result. It returns a PostgreSQL statement
// that divides by zero if the row with the data key has changed since it was last verified. The caller then calls VerifyDataKey,
// and may retry. It returns no statement for a store without a content key.
func DataKeyGuard(s *Store) []Statement {
	row := s.keys.verified.Load()
	if row == nil {
		return nil
	}
	const guard = `SELECT 1 / count(*) FROM psych_journal.notes WHERE tenant = '' AND principal = '' AND name = $1 AND value = $2`
	return []Statement{{guard, []any{inventory.DataKey.Name(), *row}}}
}

// verifiedKeyRow returns the stored row of the data key, if that holds this store's key.
func (s *Store) verifiedKeyRow(ctx context.Context, q Querier) ([]byte, error) {
	wasConverting := s.sealing.isConverting() // the conversion may finish during the query
	row, err := queryKeyRow(ctx, q)
	if err != nil {
		return nil, err
	}
	known := s.keys.verified.Load()
	isUnchanged := known != nil && bytes.Equal(row, *known)
	if !isUnchanged && !s.isOwnKey(row, wasConverting) {
		s.keys.isLost.Store(true)
		return nil, storeext.ErrDataKeyLost
	}
	s.keys.verified.Store(&row)
	s.keys.isLost.Store(false)
	return row, nil
}

// isOwnKey reports whether a row holds this store's data key, possibly under a content key that this process lacks.
//
// A row from before the end of a conversion counts only while this process is converting too. Otherwise the process would take
// the restored plain rows for damaged ones.
func (s *Store) isOwnKey(row []byte, isConverting bool) bool {
	stored, _ := decodeKey(row)
	if stored == nil {
		return false
	}
	if s.sealing.isConverted(stored) {
		return true
	}
	dataKey, _ := stored.open(s.keys.contentKeys)
	return isConverting && dataKey.Reveal() == s.keys.dataKey.Reveal()
}

// OpensWith implements [storeext.Encrypter].
func (s internal) OpensWith(ctx context.Context, keys []secret.Text) (fits bool, err error) {
	var row []byte
	err = s.db.Read(ctx, func(ctx context.Context, q Querier) (err error) {
		row, err = s.verifiedKeyRow(ctx, q)
		return err
	})
	if err != nil {
		return false, err
	}
	contentKeys := s.keys.contentKeys
	if keys != nil {
		if contentKeys, err = deriveContentKeys(keys); err != nil {
			return false, err
		}
	}
	stored, err := decodeKey(row)
	if err != nil {
		return false, err
	}
	_, index := stored.open(contentKeys)
	return index >= 0, nil
}

// TryKeys returns the error, which wraps [ErrUnusableKey], with which a database would not open with the given content keys.
// It only reads, and ignores all other errors.
func TryKeys(ctx context.Context, q Querier, keys []secret.Text) error {
	_, err := readSealing(ctx, q, keys)
	if errors.Is(err, ErrUnusableKey) {
		return err
	}
	return nil
}

// readSealing returns the Sealing of a database, which is nil if that has no data key.
func readSealing(ctx context.Context, q Querier, keys []secret.Text) (*Sealing, error) {
	stored, err := queryKey(ctx, q)
	if stored == nil {
		return nil, err
	}
	if len(keys) == 0 {
		return nil, errNoKey
	}
	var s Store
	if s.keys.contentKeys, err = deriveContentKeys(keys); err != nil {
		return nil, err
	}
	err = s.useKey(stored)
	return s.sealing, err
}
