package sqlite

import "context"

// Rekey encrypts the rows that were written before the store had a content key, and returns their number. From then on,
// plain rows are rejected and the store opens only with the current key, so former keys can be dropped.
//
// Other processes may use the store meanwhile. Rekey can be interrupted and called again. It fails unless the store was
// opened with a key, as by [OpenEncrypted].
func (s *Store) Rekey(ctx context.Context) (converted int, _ error) { return s.features.Rekey(ctx) }
