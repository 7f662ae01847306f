package npm

import (
	"strings"
	"sync"
)

// outputBuffer collects a server's stdout and stderr.
type outputBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (p *outputBuffer) Write(piece []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(piece)
}

func (p *outputBuffer) add(piece string) { _, _ = p.Write([]byte(piece)) }

func (p *outputBuffer) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}
