// Package diskreserve sets disk space aside for a database, so that data can be deleted from it
// when the disk is full.
//
// The reserve is a file next to the database. Its length is the intended size, and its allocated
// blocks are the space that it holds. It needs Linux and a file system that supports fallocate.
package diskreserve

import "context"

// Suffix is appended to the path of the database.
const Suffix = "-reserve"

type noGrowthKey struct{}

// WithoutGrowth marks a write that may borrow the reserve, but must not keep any of it.
func WithoutGrowth(ctx context.Context) context.Context {
	return context.WithValue(ctx, noGrowthKey{}, true)
}

// Loan is a reserve whose space is currently free.
type Loan struct {
	// Growth is the number of bytes that the borrower may keep. Half of a reserve is never given away.
	Growth int64
	// Return allocates the reserve again, as far as there is space.
	Return func()
}
