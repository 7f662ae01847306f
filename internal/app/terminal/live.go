package terminal

import (
	"io"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// redrawInterval is how often the status line is redrawn to update its timers.
const redrawInterval = 100 * time.Millisecond

// Live keeps a status line at the bottom of a terminal. Other output is written through it
// and appears above. It is safe for concurrent use.
type Live struct {
	out   io.Writer
	width func() int

	mu sync.Mutex
	// describe returns the line's text. It is called with mu held. If it is nil, no line is drawn.
	describe func(now time.Time) string
	drawn    bool
	// Closing stop ends the drawing goroutine, which then closes stopped. Both are nil if it is not running.
	stop, stopped chan struct{}
}

// NewLive returns a status line on out, whose current width is reported by width.
func NewLive(out io.Writer, width func() int) *Live { return &Live{out: out, width: width} }

// Write writes above the line.
func (l *Live) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.erase()
	n, err := l.out.Write(text)
	l.draw(time.Now())
	return n, err
}

// Follow draws the line until [Live.Leave].
func (l *Live) Follow(describe func(now time.Time) string) {
	l.Leave()
	l.mu.Lock()
	defer l.mu.Unlock()
	stop, stopped := make(chan struct{}), make(chan struct{})
	l.describe, l.stop, l.stopped = describe, stop, stopped
	go func() {
		defer close(stopped)
		tick := time.NewTicker(redrawInterval)
		defer tick.Stop()
		for {
			select {
			case now := <-tick.C:
				l.redraw(now)
			case <-stop:
				return
			}
		}
	}()
}

// Leave removes the line. It is idempotent.
func (l *Live) Leave() {
	l.mu.Lock()
	stop, stopped := l.stop, l.stopped
	l.describe, l.stop, l.stopped = nil, nil, nil
	l.erase()
	l.mu.Unlock()
	if stop != nil {
		close(stop)
		<-stopped
	}
}

func (l *Live) redraw(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.erase()
	l.draw(now)
}

// erase clears the line. The caller must hold mu.
func (l *Live) erase() {
	if l.drawn {
		_, _ = io.WriteString(l.out, "\r\x1b[K")
		l.drawn = false
	}
}

// draw draws the line. It leaves the last column empty, because some terminals wrap when it is written. The
// caller must hold mu.
func (l *Live) draw(now time.Time) {
	if l.describe == nil {
		return
	}
	if line := truncate.Fit(l.describe(now), l.width()-1); line != "" {
		_, _ = io.WriteString(l.out, line)
		l.drawn = true
	}
}
