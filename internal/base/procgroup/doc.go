// Package procgroup starts a process in a group that is killed when this process exits, even by SIGKILL. The group also
// contains the process's descendants, unless they leave it.
package procgroup
