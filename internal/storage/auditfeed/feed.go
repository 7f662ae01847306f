// Package auditfeed writes the audit feed: one line of JSON for each step of a Run, each request and each record of the
// audit log. docs/reference/audit.md describes the lines.
//
// Adding a line never blocks. One goroutine writes the lines in order, and keeps them in memory while its writer fails.
// Only [Store.Confirm] waits for it, because a tool call that may have an effect must not be sent before its line is written.
//
// A line has no content. So each is built from named fields, and never by removing fields from a record or a request.
package auditfeed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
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
	out    io.Writer
	logger *zap.Logger
	runs   *cache.Cache[string, *run]
	// wake starts an attempt to write. stop is closed by Close, and stopped once the goroutine has exited.
	wake, stop, stopped chan struct{}

	mu sync.Mutex
	// queued holds the lines that the goroutine has not taken yet. backlog counts their bytes, and those that it has
	// taken but not written.
	queued  []byte
	backlog int
	// waiters holds the calls of flush that the next attempt will report to.
	waiters []chan error
	// lost counts the lines that did not fit in the backlog, since the last line that reported such a count.
	lost int64
	// err is the error of the last attempt. writingSince is the start of the attempt in progress, or zero.
	err          error
	writingSince time.Time
	anonymous    anonymous
	isClosed     bool
}

// New starts a feed, which must be closed. It returns nil if out is nil. The feed does not close out.
func New(out io.Writer, logger *zap.Logger) *Feed {
	if out == nil {
		return nil
	}
	f := &Feed{
		out:     out,
		logger:  logger,
		runs:    cache.New[string, *run](maxCachedCalls),
		wake:    make(chan struct{}, 1),
		stop:    make(chan struct{}),
		stopped: make(chan struct{}),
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
	if f.backlog+len(encoded) > maxBacklog {
		f.lost++
		return false
	}
	f.enqueue(encoded)
	if f.err == nil { // otherwise the retry's timer is running
		f.signal()
	}
	return true
}

// enqueue adds to the backlog without checking its limit. The caller holds mu.
func (f *Feed) enqueue(encoded []byte) {
	f.queued = append(f.queued, encoded...)
	f.backlog += len(encoded)
}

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

// Close writes the remaining lines. If that fails or times out, it logs that they are lost.
func (f *Feed) Close() {
	if f == nil {
		return
	}
	f.mu.Lock()
	wasClosed := f.isClosed
	f.isClosed = true
	f.mu.Unlock()
	if wasClosed {
		return
	}
	close(f.stop)
	timeout := time.NewTimer(writeTimeout)
	defer timeout.Stop()
	select {
	case <-f.stopped:
	case <-timeout.C: // the goroutine exits when the writer returns
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.backlog > 0 {
		f.logger.Error("the last lines of the audit feed are lost", zap.Int("bytes", f.backlog), zap.Error(cmp.Or(f.err, errStalled)))
	}
}

// serve writes the lines until the feed is closed.
func (f *Feed) serve() {
	defer close(f.stopped)
	counts := time.NewTicker(countInterval)
	defer counts.Stop()
	var unwritten []byte
	var retry <-chan time.Time
	for {
		select {
		case <-f.wake:
		case <-retry:
		case <-counts.C:
			f.reportAnonymous()
		case <-f.stop:
			f.reportAnonymous()
			_, _ = f.attempt(unwritten) // Close reports what remains
			return
		}
		var err error
		unwritten, err = f.attempt(unwritten)
		retry = nil
		if err != nil {
			retry = time.After(retryDelay)
		}
	}
}

// attempt writes what the previous attempt has left, and then the queued lines. It returns what it could not write.
func (f *Feed) attempt(unwritten []byte) ([]byte, error) {
	f.mu.Lock()
	if f.lost > 0 && f.err == nil {
		f.enqueue(line{Event: eventLost, Count: f.lost}.encode())
		f.lost = 0
	}
	lines := f.queued
	if len(unwritten) > 0 {
		lines = append(unwritten, lines...)
	}
	waiters := f.waiters
	hadFailed := f.err != nil
	f.queued = nil
	f.waiters = nil
	f.writingSince = time.Now()
	f.mu.Unlock()

	written, err := f.write(lines, len(waiters) > 0 || hadFailed)

	f.mu.Lock()
	f.backlog -= written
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
	return lines[written:], err
}

// write passes lines to the writer, which may be the embedding program's.
func (f *Feed) write(lines []byte, toDisk bool) (written int, err error) {
	defer panics.Recover(f.logger, &err)
	if len(lines) > 0 {
		if written, err = f.out.Write(lines); err != nil {
			return written, err
		}
		if written < len(lines) {
			return written, io.ErrShortWrite
		}
	}
	if toDisk {
		err = syncOutput(f.out)
	}
	return written, err
}
