// Package schemaversion has the errors for a SQL store whose schema differs from the one that this version expects. It
// also reports that a process waits for the migration of another.
package schemaversion

import "fmt"

// Encrypted is added to the stored version of a journal that has a content key. Releases that know no such key then
// take the journal for that of a newer release, and do not start.
const Encrypted = 1000

// Split separates a stored version into the schema's version and a mark, which is 0 or [Encrypted].
func Split(stored int) (version, mark int) {
	if stored > Encrypted {
		return stored - Encrypted, Encrypted
	}
	return stored, 0
}

// TooOld is the error for work that needs a migration, on a store that was opened without one.
type TooOld struct {
	// Stored is 0 if the store has no tables yet.
	Stored, Current int
}

func (e *TooOld) Error() string {
	return fmt.Sprintf("the store has not been migrated to this version's schema (it has schema %d, and this version has %d); "+
		"run `runtime migrate`, after which older versions cannot start on it", e.Stored, e.Current)
}

// TooNew adds both versions and the remedy to the error for a store that a newer version has migrated.
func TooNew(err error, stored, current int) error {
	return fmt.Errorf("%w (it has schema %d, and this version supports up to %d); "+
		"use the newer version, or restore a backup from before the migration", err, stored, current)
}
