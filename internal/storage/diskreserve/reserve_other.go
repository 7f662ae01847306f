//go:build !linux

package diskreserve

// Create does nothing.
func Create(string) error { return nil }

// Borrow returns false.
func Borrow(string) (Loan, bool) { return Loan{}, false }
