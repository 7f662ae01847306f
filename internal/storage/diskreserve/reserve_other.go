//go:build !linux

package diskreserve

import "context"

// Create does nothing.
func Create(string) error { return nil }

// Borrow returns false.
func Borrow(context.Context, string) (Loan, bool) { return Loan{}, false }
