package terminal

import (
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// redrawInterval is how often the status line is redrawn to update its timers.
const redrawInterval = 100 * time.Millisecond

// Live keeps one changing line, the footer, at the bottom of a terminal: the unfinished line of a streamed text, or
// else a status. Other output is written through it and appears above. An open [Prompt] stays below the footer. Live
// is safe for concurrent use.
type Live struct {
	out   io.Writer
	width func() int

	mu sync.Mutex
	// describe returns the status. It is called with mu held. If it is nil, there is no status.
	describe func(now time.Time) string
	// partial is the unfinished line of [Live.Stream], and footer the line on the screen, or "".
	partial, footer string
	// editor is set while a prompt is open. All output then passes through it.
	editor *term.Terminal
	// Closing stop ends the drawing goroutine, which then closes stopped. Both are nil if it is not running.
	stop, stopped chan struct{}
}

// NewLive returns a status line on out, whose current width is reported by width.
func NewLive(out io.Writer, width func() int) *Live { return &Live{out: out, width: width} }

// Write writes above the line.
func (l *Live) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.paint(string(text)); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Stream writes a chunk of printable text. It wraps lines itself, because it can redraw only one row.
func (l *Live) Stream(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var rows strings.Builder
	for text = l.partial + text; ; {
		row, rest, full := cutRow(text, l.width()-1)
		if !full {
			break
		}
		rows.WriteString(row + "\n")
		text = rest
	}
	l.partial = text
	_ = l.paint(rows.String())
}

// Follow shows a status until [Live.Leave].
func (l *Live) Follow(describe func(now time.Time) string) {
	l.Leave()
	l.mu.Lock()
	defer l.mu.Unlock()
	stop := make(chan struct{})
	stopped := make(chan struct{})
	l.describe = describe
	l.stop = stop
	l.stopped = stopped
	go func() {
		defer close(stopped)
		tick := time.NewTicker(redrawInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				_, _ = l.Write(nil) // redraws the line
			case <-stop:
				return
			}
		}
	}()
}

// Leave removes the status. It is idempotent.
func (l *Live) Leave() {
	l.mu.Lock()
	stop := l.stop
	stopped := l.stopped
	l.describe = nil
	l.stop = nil
	l.stopped = nil
	_ = l.paint("")
	l.mu.Unlock()
	if stop != nil {
		close(stop)
		<-stopped
	}
}

// paint writes text and the current footer. The footer leaves the last column empty, because some terminals wrap when
// it is written. The caller must hold mu.
func (l *Live) paint(text string) error {
	footer := l.partial
	if footer == "" && l.describe != nil {
		footer = truncate.Fit(l.describe(time.Now()), l.width()-1)
		footer = footer[:fitColumns(footer, l.width()-1)]
	}
	return l.show(text, footer)
}

// show replaces the footer on the screen with text and a new footer. The caller must hold mu.
func (l *Live) show(text, footer string) error {
	if text == "" && footer == l.footer {
		return nil
	}
	out := l.out
	erase := "\r\x1b[K"
	end := ""
	if l.editor != nil { // the editor erases its prompt, which is in the row below the footer
		out = l.editor
		erase = "\x1b[A" + erase
		end = "\n"
	}
	if l.footer != "" {
		text = erase + text
	}
	l.footer = footer
	if footer != "" {
		text += footer + end
	}
	_, err := io.WriteString(out, text)
	return err
}
