package terminal

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// screen records the output to a terminal.
type screen struct {
	mu  sync.Mutex
	got bytes.Buffer
}

func (s *screen) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.got.Write(text)
}

// lines returns the visible lines.
func (s *screen) lines() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	lines := strings.Split(s.got.String(), "\n")
	for i, line := range lines {
		if at := strings.LastIndex(line, "\r\x1b[K"); at >= 0 {
			lines[i] = line[at+len("\r\x1b[K"):]
		}
	}
	return lines
}

func TestLive_StaysBelowOtherOutput(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		seen := &screen{}
		line := NewLive(seen, func() int { return 30 })
		began := time.Now()
		line.Follow(func(now time.Time) string { return "working " + seconds(now.Sub(began)) })
		time.Sleep(1250 * time.Millisecond)
		write := func(text string) {
			if _, err := line.Write([]byte(text)); err != nil {
				t.Fatal(err)
			}
		}
		write("turn 1\n")
		time.Sleep(time.Second)
		if got := strings.Join(seen.lines(), "|"); got != "turn 1|working 2.2 s" {
			t.Errorf("the terminal shows %q", got)
		}
		line.Follow(func(time.Time) string { return strings.Repeat("é", 50) })
		// Check between two ticks, because a redraw briefly erases the line.
		time.Sleep(1050 * time.Millisecond)
		if got := strings.Join(seen.lines(), "|"); got != "turn 1|"+strings.Repeat("é", 28)+"…" {
			t.Errorf("the terminal shows %q", got)
		}
		line.Leave()
		line.Leave()
		write("the end\n")
		if got := strings.Join(seen.lines(), "|"); got != "turn 1|the end|" {
			t.Errorf("the terminal shows %q", got)
		}
	})
}
