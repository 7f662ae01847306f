//go:build !linux

package skillcopy

// RemoveAbandoned does nothing, because the sandbox requires Linux.
func RemoveAbandoned() error { return nil }
