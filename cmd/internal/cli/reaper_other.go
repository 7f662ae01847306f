//go:build !linux

package cli

// withReaper returns the result of run. Only on Linux does the runtime run as PID 1.
func withReaper(run func() int) int { return run() }
