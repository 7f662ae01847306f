// Package cli implements the runtime command. The documentation of cmd/runtime describes its
// output streams and exit codes.
package cli
