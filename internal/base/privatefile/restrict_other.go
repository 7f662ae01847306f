//go:build !windows

package privatefile

// Restrict does nothing, because the mode with which a file is created protects it.
func Restrict(string) error { return nil }
