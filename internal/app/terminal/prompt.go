package terminal

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Prompt reads lines from a user. On a terminal it provides editing and history, and treats a
// paste of several lines as one. It is not safe for concurrent use.
type Prompt struct {
	out io.Writer
	// editor and fd are set on a terminal, and scanner otherwise.
	editor  *term.Terminal
	fd      int
	scanner *bufio.Scanner
	// pending delivers the result of the read in flight, if any.
	pending chan promptResult
}

type promptResult struct {
	line string
	err  error
}

// NewPrompt returns a prompt that reads lines of at most limit bytes.
func NewPrompt(in io.Reader, out io.Writer, limit int) *Prompt {
	if file, ok := in.(*os.File); ok && IsTerminal(file) && IsTerminal(out) && os.Getenv("TERM") != "dumb" {
		return &Prompt{out: out, fd: int(file.Fd()), editor: term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{in, out}, "")}
	}
	scanner := bufio.NewScanner(in)
	scanner.Buffer(nil, limit)
	return &Prompt{out: out, scanner: scanner}
}

// Interactive reports whether the input comes from a terminal.
func (p *Prompt) Interactive() bool { return p.editor != nil }

// Read shows a label and returns the next line, or [io.EOF] at the end of the input. A read
// cannot be interrupted, so if ctx ends first, the next call returns its line.
func (p *Prompt) Read(ctx context.Context, label string) (string, error) {
	read := p.scan
	if p.Interactive() {
		previous, err := term.MakeRaw(p.fd)
		if err != nil {
			return "", err
		}
		defer func() { _ = term.Restore(p.fd, previous) }() // fails only if the terminal is gone
		if width, height, err := term.GetSize(p.fd); err == nil && width > 0 {
			_ = p.editor.SetSize(width, height) // the read reports a broken terminal
		}
		p.editor.SetBracketedPasteMode(true)
		defer p.editor.SetBracketedPasteMode(false)
		read = p.edit
	}
	if p.pending == nil {
		result := make(chan promptResult, 1)
		p.pending = result
		go func() { result <- read(label) }()
	}
	select {
	case result := <-p.pending:
		p.pending = nil
		return result.line, result.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (p *Prompt) scan(label string) promptResult {
	_, _ = io.WriteString(p.out, label)
	more := p.scanner.Scan()
	line := strings.TrimPrefix(p.scanner.Text(), "\ufeff")
	_, _ = io.WriteString(p.out, Printable(line)+"\n")
	if !more {
		return promptResult{err: cmp.Or(p.scanner.Err(), io.EOF)}
	}
	return promptResult{line: line}
}

func (p *Prompt) edit(label string) promptResult {
	var lines []string
	for ; ; label = "  " {
		p.editor.SetPrompt(label)
		line, err := p.editor.ReadLine()
		if lines = append(lines, line); errors.Is(err, term.ErrPasteIndicator) {
			continue
		}
		if err != nil {
			_, _ = io.WriteString(p.out, "\r\n")
		}
		return promptResult{strings.Join(lines, "\n"), err}
	}
}
