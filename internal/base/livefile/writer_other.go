//go:build !linux

package livefile

// hasWriter reports false: only Linux can tell whether a file is open for writing.
func hasWriter(string) bool { return false }
