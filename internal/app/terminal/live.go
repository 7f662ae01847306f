package terminal

import (
	"io"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// redrawEvery is how often a live line is drawn anew, so that its seconds run.
const redrawEvery = 100 * time.Millisecond

// Live keeps a status line at the bottom of a terminal. Other output is written through it
// and appears above. It is safe for concurrent use.
type Live struct {
	out   io.Writer
	width func() int

	mu sync.Mutex
	// describe is the line; nil draws none. It is called with mu held.
	describe func(now time.Time) string
	drawn    bool
	// stop ends the drawing, drew says that it has ended; nil while nothing draws.
	stop, drew chan struct{}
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
	stop, drew := make(chan struct{}), make(chan struct{})
	l.describe, l.stop, l.drew = describe, stop, drew
	go func() {
		defer close(drew)
		tick := time.NewTicker(redrawEvery)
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
	stop, drew := l.stop, l.drew
	l.describe, l.stop, l.drew = nil, nil, nil
	l.erase()
	l.mu.Unlock()
	if stop != nil {
		close(stop)
		<-drew
	}
}

func (l *Live) redraw(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.erase()
	l.draw(now)
}

// erase clears the line; mu is held.
func (l *Live) erase() {
	if l.drawn {
		_, _ = io.WriteString(l.out, "\r\x1b[K")
		l.drawn = false
	}
}

// draw draws the line; mu is held. A last column stays free, because some
// terminals wrap when it is written.
func (l *Live) draw(now time.Time) {
	if l.describe == nil {
		return
	}
	if line := truncate.Fit(l.describe(now), l.width()-1); line != "" {
		_, _ = io.WriteString(l.out, line)
		l.drawn = true
	}
}
