//go:build !linux

package sqlitefile

// CreateReserve does nothing.
func CreateReserve(string) error { return nil }

// BorrowReserve returns false.
func BorrowReserve(string) (Loan, bool) { return Loan{}, false }
