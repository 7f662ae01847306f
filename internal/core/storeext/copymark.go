package storeext

import "context"

// CopyMark records that a SQLite journal has a twin, which may have done the journal's pending work or may still do it. It is
// stored as the file's application_id, so it needs no table, is not copied to PostgreSQL, and older releases ignore it.
type CopyMark int32

const (
	// Unmarked is the mark of an ordinary journal.
	Unmarked CopyMark = 0
	// MarkedAsBackup is the mark of a file that "runtime backup" has written. It spells "PSYB".
	MarkedAsBackup CopyMark = 0x50535942
	// MarkedAsCopied is the mark of a file that "runtime copy" or "runtime rewrite" has copied. It spells "PSYC".
	MarkedAsCopied CopyMark = 0x50535943
)

// CopyMarker is the part of [Internal] that reads and clears the mark. Only a SQLite store can have one.
type CopyMarker interface {
	CopyMark(ctx context.Context) (CopyMark, error)
	ClearCopyMark(ctx context.Context) error
}

// CopyMark returns [Unmarked].
func (NoInternal) CopyMark(context.Context) (CopyMark, error) { return Unmarked, nil }

// ClearCopyMark does nothing.
func (NoInternal) ClearCopyMark(context.Context) error { return nil }
