package sqlitefile

// This file sets disk space aside for a database, so that data can be deleted from it
// when the disk is full.
//
// The reserve is a file next to the database. Its length is the intended size, and its allocated
// blocks are the space that it holds. It needs Linux and a file system that supports fallocate.

// ReserveSuffix is appended to the path of the database.
const ReserveSuffix = "-reserve"

// Loan represents a reserve whose disk space has been freed temporarily for one write.
type Loan struct {
	// Growth is the number of bytes by which the database may grow into the freed space. It always leaves half
	// of the reserve's intended size.
	Growth int64
	// Return allocates the reserve again, as far as there is space.
	Return func()
}
