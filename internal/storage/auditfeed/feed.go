// Package auditfeed writes the audit feed: one line of JSON for each step of a Run, each request and each record of the
// audit log. docs/reference/audit.md describes the lines.
//
// Adding a line never blocks. One goroutine writes the lines in order, and keeps them in memory while its writer fails.
// Only [Store.Confirm] waits for it, because a tool call that may have an effect must not be sent before its line is written.
//
// A line has no content. So each is built from named fields, and never by removing fields from a record or a request.
package auditfeed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/internal/base/panics"
)

const (
	// maxBacklog limits the lines that wait in memory, in bytes. Further lines are only counted.
	maxBacklog = 16 << 20
	// maxChunk limits one write, in bytes, unless a single line is longer. The log may share the feed's pipe or socket, and
	// Linux keeps other writers' data out of a write only up to this size.
	maxChunk = 4096
	// writeTimeout is how long the writer may block before the feed counts as failed, as when nothing reads its pipe.
	writeTimeout = 5 * time.Second
	// retryDelay is the time between attempts while the writer fails.
	retryDelay = time.Second
)

var (
	errStalled = errors.New("its output is blocked")
	errBacklog = errors.New("too many lines are waiting")
	errClosed  = errors.New("it is closed")
)

// Feed is the audit feed of one runtime or command. It is safe for concurrent use. A nil Feed writes nothing.
type Feed struct {
	// fallback gets the lines that out has not accepted when the feed is closed.
	out, fallback io.Writer
	logger        *zap.Logger
	runs          *cache.Cache[string, *run]
	// wake starts an attempt to write. stop is closed by Close, and stopped once the goroutine has exited.
	wake, stop, stopped chan struct{}

	mu sync.Mutex
	// backlog holds the lines that are not completely written. Its bytes never change, so they may be read without mu.
	// partial is how many bytes of its first line are written.
	backlog []byte
	partial int
	// waiters holds the calls of flush that the next attempt will report to.
	waiters []chan error
	// lost counts the lines that did not fit in the backlog, since the last line that reported such a count.
	// totalLost counts them since the feed's start.
	lost, totalLost int64
	// err is the error of the last attempt. writingSince is the start of the attempt in progress, or zero.
	err          error
	writingSince time.Time
	requests     requestCounts
	isClosed     bool
}

// New starts a feed, which must be closed. It returns nil if out is nil. The feed does not close out.
func New(out io.Writer, logger *zap.Logger) *Feed {
	if out == nil {
		return nil
	}
	f := &Feed{
		out:      out,
		fallback: os.Stderr,
		logger:   logger,
		runs:     cache.New[string, *run](maxCachedCalls),
		wake:     make(chan struct{}, 1),
		stop:     make(chan struct{}),
		stopped:  make(chan struct{}),
	}
	go f.serve()
	return f
}

// add queues a line, and reports whether it fits in the backlog.
func (f *Feed) add(l line) bool {
	encoded := l.encode()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isClosed {
		return false
	}
	if len(f.backlog)+len(encoded) > maxBacklog {
		f.lost++
		f.totalLost++
		return false
	}
	f.enqueue(encoded)
	if f.err == nil { // otherwise the retry's timer is running
		f.signal()
	}
	return true
}

// enqueue adds to the backlog without checking its limit. The caller holds mu.
func (f *Feed) enqueue(encoded []byte) { f.backlog = append(f.backlog, encoded...) }

func (f *Feed) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// flush waits until the lines that were added before are written and, in a file, on disk.
func (f *Feed) flush(ctx context.Context) error {
	done := make(chan error, 1)
	f.mu.Lock()
	if f.isStalled() {
		f.mu.Unlock()
		return errStalled
	}
	f.waiters = append(f.waiters, done)
	f.mu.Unlock()
	f.signal()
	timeout := time.NewTimer(writeTimeout)
	defer timeout.Stop()
	select {
	case err := <-done:
		return err
	case <-f.stopped:
		return errClosed
	case <-timeout.C:
		return errStalled
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isStalled reports whether the writer has blocked for too long. The caller holds mu.
func (f *Feed) isStalled() bool {
	return !f.writingSince.IsZero() && time.Since(f.writingSince) >= writeTimeout
}

// Err returns why lines cannot be written now, or nil. Its message has no path, so any client may read it.
func (f *Feed) Err() error {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	cause := f.err
	if f.isStalled() {
		cause = errStalled
	}
	if cause == nil {
		return nil
	}
	reason := "see the process log for details"
	if errno, ok := errors.AsType[syscall.Errno](cause); ok {
		reason = errno.Error()
	} else if errors.Is(cause, errStalled) {
		reason = cause.Error()
	}
	return fmt.Errorf("the audit feed cannot be written (%s), so only read-only tools are called", reason)
}

// Backlog returns the size of the lines that wait in memory, and the number of lines that have ever been dropped.
func (f *Feed) Backlog() (waitingBytes, lostLines int64) {
	if f == nil {
		return 0, 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return int64(len(f.backlog)), f.totalLost
}

// Close writes the remaining lines. If that fails or times out, it writes them to standard error instead.
func (f *Feed) Close() {
	if f == nil {
		return
	}
	f.mu.Lock()
	wasClosed := f.isClosed
	f.isClosed = true
	f.enqueueCounts()
	f.enqueueLost()
	f.mu.Unlock()
	if wasClosed {
		return
	}
	close(f.stop)
	awaitWriter(f.stopped)

	f.mu.Lock()
	remaining := f.backlog
	cause := cmp.Or(f.err, errStalled)
	f.mu.Unlock()
	if len(remaining) == 0 {
		return
	}
	// Standard error may have the same stalled reader as the feed, and must not keep the process from exiting.
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.writeToFallback(remaining, cause)
	}()
	awaitWriter(done)
}

// awaitWriter waits up to writeTimeout for a goroutine that writes. If it is blocked, it exits when its write returns.
func awaitWriter(done <-chan struct{}) {
	timeout := time.NewTimer(writeTimeout)
	defer timeout.Stop()
	select {
	case <-done:
	case <-timeout.C:
	}
}

func (f *Feed) writeToFallback(lines []byte, cause error) {
	f.logger.Error("cannot write the last lines of the audit feed, so they go to standard error",
		zap.Int("lines", bytes.Count(lines, []byte{'\n'})), zap.Error(cause))
	for len(lines) > 0 {
		chunk := firstChunk(lines)
		if _, err := f.fallback.Write(chunk); err != nil {
			return
		}
		lines = lines[len(chunk):]
	}
}

// firstChunk returns as many whole lines as fit in maxChunk, and at least one.
func firstChunk(lines []byte) []byte {
	end := bytes.LastIndexByte(lines[:min(len(lines), maxChunk)], '\n')
	if end < 0 {
		end = bytes.IndexByte(lines, '\n')
	}
	return lines[:end+1]
}

// serve writes the lines until the feed is closed.
func (f *Feed) serve() {
	defer close(f.stopped)
	counts := time.NewTicker(countInterval)
	defer counts.Stop()
	var retry <-chan time.Time
	for {
		select {
		case <-f.wake:
		case <-retry:
		case <-counts.C:
			f.reportCounts()
		case <-f.stop:
			_ = f.attempt() // Close reports what remains
			return
		}
		retry = nil
		if err := f.attempt(); err != nil {
			retry = time.After(retryDelay)
		}
	}
}

// enqueueLost adds the line that counts the dropped lines, if there are any. The caller holds mu.
func (f *Feed) enqueueLost() {
	if f.lost > 0 {
		f.enqueue(line{Event: eventLost, Count: f.lost}.encode())
		f.lost = 0
	}
}

// attempt writes the backlog, and reports the result to the calls of flush that have been waiting.
func (f *Feed) attempt() error {
	f.mu.Lock()
	hadFailed := f.err != nil
	if !hadFailed {
		f.enqueueLost()
	}
	lines := f.backlog[f.partial:]
	waiters := f.waiters
	f.waiters = nil
	f.writingSince = time.Now()
	f.mu.Unlock()

	err := f.write(lines, len(waiters) > 0 || hadFailed)

	f.mu.Lock()
	f.err = err
	f.writingSince = time.Time{}
	if f.lost > 0 && err == nil {
		f.signal()
	}
	f.mu.Unlock()
	for _, waiter := range waiters {
		waiter <- err
	}
	switch {
	case err != nil && !hadFailed:
		f.logger.Error("cannot write the audit feed; only read-only tools are called until it recovers", zap.Error(err))
	case err == nil && hadFailed:
		f.logger.Warn("the audit feed has recovered")
	}
	return err
}

// write passes the start of the backlog to the writer, which may be the embedding program's.
func (f *Feed) write(lines []byte, toDisk bool) (err error) {
	defer panics.Recover(f.logger, &err)
	for len(lines) > 0 {
		chunk := firstChunk(lines)
		written, err := f.out.Write(chunk)
		f.removeWritten(chunk[:written])
		if err != nil {
			return err
		}
		if written < len(chunk) {
			return io.ErrShortWrite
		}
		lines = lines[written:]
	}
	if toDisk {
		return syncOutput(f.out)
	}
	return nil
}

// removeWritten removes from the backlog the lines that a write has completed.
func (f *Feed) removeWritten(written []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	end := f.partial + len(written)
	complete := bytes.LastIndexByte(f.backlog[:end], '\n') + 1
	f.backlog = f.backlog[complete:]
	f.partial = end - complete
	if len(f.backlog) == 0 {
		f.backlog = nil // its array may be large after a failure
	}
}
