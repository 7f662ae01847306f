//go:build !windows

package privatefile

// Restrict does nothing, because the mode with which a file is created protects it.
func Restrict(string) error { return nil }

// RestrictLike does nothing, for the same reason.
func RestrictLike(_, _ string) error { return nil }
