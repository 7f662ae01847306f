package terminal

import (
	"bytes"
	"io"
	"os"
	"time"
)

const (
	keyInterrupt = '\x03'
	// lineEnds holds the keys that can end a read: Enter, Ctrl-C and Ctrl-D.
	lineEnds = "\r\n\x03\x04"
)

// keyboard is the terminal as the line editor sees it. The mutex of live guards its fields.
type keyboard struct {
	io.Writer
	in   *os.File
	fd   int
	live *Live
	// unread holds keys that the editor has not received yet, and last is the latest one that it has.
	unread []byte
	last   byte
	// typed means that the read in flight has received a key.
	typed bool
}

// Read delivers keys up to the end of a line. The caller must hold the mutex of live, which Read releases while it
// waits. Output therefore never appears while the editor is handling a key.
func (k *keyboard) Read(keys []byte) (int, error) {
	if len(k.unread) == 0 {
		_ = k.live.paint("", time.Now())
		k.live.mu.Unlock()
		n, err := k.in.Read(keys)
		k.live.mu.Lock()
		if n == 0 {
			k.last = 0
			_ = k.live.show("", "")
			return 0, err
		}
		k.unread = append(k.unread, keys[:n]...)
	}
	chunk := k.unread[:min(len(k.unread), len(keys))]
	if end := bytes.IndexAny(chunk, lineEnds); end >= 0 {
		if bytes.HasPrefix(chunk[end:], []byte("\r\n")) {
			end++
		}
		chunk = chunk[:end+1]
		_ = k.live.show("", "") // the finished line would push the footer out of reach
	}
	k.unread, k.last, k.typed = k.unread[len(chunk):], chunk[len(chunk)-1], true
	return copy(keys, chunk), nil
}

// discard drops the keys that were typed ahead. The terminal must be in raw mode.
func (k *keyboard) discard() {
	k.unread = nil
	discardInput(k.fd)
}
