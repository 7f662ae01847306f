//go:build !linux

package cli

import "os"

// pipeHasContent reports whether a pipe is known to hold unread bytes. macOS reports their number as the pipe's size.
// On Windows the size is always 0, and PeekNamedPipe is no alternative, because it can block while another process reads.
func pipeHasContent(pipe *os.File) bool {
	info, err := pipe.Stat()
	return err == nil && info.Size() > 0
}
