package terminal

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// ErrInterrupted is the error of a line at which the user pressed Ctrl-C.
var ErrInterrupted = errors.New("interrupted")

// Question is a request for one line.
type Question struct {
	Label string
	// Fresh discards what was typed before the label appeared, so that it cannot become a decision.
	Fresh bool
}

// Line is the result of a read. Err is [io.EOF] at the end of the input.
type Line struct {
	// Question is what the user saw when they started to type.
	Question *Question
	Text     string
	Err      error
}

// Prompt reads lines from a user. On a terminal it provides editing and history, treats a paste of several lines as
// one, and stays below the output of its [Live]. One goroutine may call its methods.
type Prompt struct {
	// live is the output. Its mutex also guards the fields below.
	live  *Live
	lines chan Line
	// keys and editor are set on a terminal, and scanner otherwise.
	keys    *keyboard
	editor  *term.Terminal
	scanner *bufio.Scanner
	// question belongs to the read in flight, if any.
	question *Question
	// cooked is the terminal's state before the read in flight.
	cooked *term.State
}

// CanEdit reports whether a prompt for these streams would be interactive.
func CanEdit(in io.Reader, out io.Writer) bool {
	file, ok := in.(*os.File)
	return ok && IsTerminal(file) && IsTerminal(out) && os.Getenv("TERM") != "dumb"
}

// NewPrompt returns a prompt that reads lines of at most limit bytes. live is the status line of out, or nil if out
// is not a terminal.
func NewPrompt(in io.Reader, out io.Writer, live *Live, limit int) *Prompt {
	p := &Prompt{live: cmp.Or(live, NewLive(out, nil)), lines: make(chan Line, 1)}
	if file, ok := in.(*os.File); ok && live != nil && CanEdit(in, out) {
		p.keys = &keyboard{Writer: out, in: file, fd: int(file.Fd()), live: live}
		p.editor = term.NewTerminal(p.keys, "")
		return p
	}
	p.scanner = bufio.NewScanner(in)
	p.scanner.Buffer(nil, limit)
	return p
}

// Interactive reports whether the input comes from a terminal.
func (p *Prompt) Interactive() bool { return p.keys != nil }

// Next asks a question and returns the channel that delivers the next line. A read cannot be cancelled, so the next
// line may answer an earlier question: a read in flight changes its question only if the user has not typed yet.
func (p *Prompt) Next(question *Question) <-chan Line {
	p.live.mu.Lock()
	defer p.live.mu.Unlock()
	switch {
	case len(p.lines) > 0, p.question == question:
	case p.question == nil && p.Interactive():
		p.startEditing(question)
	case p.question == nil:
		p.question = question
		go p.scan(question)
	case p.Interactive() && !p.keys.typed:
		p.question = question
		p.editor.SetPrompt(question.Label)
		_, _ = p.editor.Write(nil) // redraws the label; the read reports a broken terminal
	}
	return p.lines
}

// Showing reports whether the user sees a question now. It is false while they finish a line for an earlier one.
func (p *Prompt) Showing(question *Question) bool {
	p.live.mu.Lock()
	defer p.live.mu.Unlock()
	return p.question == nil || p.question == question
}

// Ask shows a label and returns a line that is typed after it has appeared. No other read may be in flight.
func (p *Prompt) Ask(ctx context.Context, label string) (string, error) {
	select {
	case line := <-p.Next(&Question{Label: label, Fresh: true}):
		return line.Text, line.Err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// Close restores the terminal if a read is in flight. That read continues until the process exits.
func (p *Prompt) Close() {
	p.live.mu.Lock()
	defer p.live.mu.Unlock()
	if p.live.editor != nil {
		_ = p.live.show("", "")
		_, _ = io.WriteString(p.keys, "\r\n")
	}
	p.restore()
}

func (p *Prompt) scan(question *Question) {
	_, _ = io.WriteString(p.live, question.Label)
	more := p.scanner.Scan()
	line := Line{Question: question, Text: strings.TrimPrefix(p.scanner.Text(), "\ufeff")}
	_, _ = io.WriteString(p.live, Printable(line.Text)+"\n")
	if !more {
		line.Text = ""
		line.Err = cmp.Or(p.scanner.Err(), io.EOF)
	}
	p.live.mu.Lock()
	defer p.live.mu.Unlock()
	p.question = nil
	p.lines <- line
}

// startEditing puts the terminal in raw mode and starts a read. The caller must hold the mutex.
func (p *Prompt) startEditing(question *Question) {
	var err error
	if p.cooked, err = term.MakeRaw(p.keys.fd); err != nil {
		p.lines <- Line{Question: question, Err: err}
		return
	}
	if question.Fresh {
		p.keys.discard()
	}
	_ = p.live.show("", "") // the read reports a broken terminal
	if width, height, err := term.GetSize(p.keys.fd); err == nil && width > 0 {
		_ = p.editor.SetSize(width, height)
	}
	p.editor.SetBracketedPasteMode(true)
	p.editor.SetPrompt(question.Label)
	p.question = question
	p.keys.typed = false
	p.live.editor = p.editor
	go p.edit()
}

// edit reads one line. It holds the mutex except while it waits for a key; see [keyboard.Read].
func (p *Prompt) edit() {
	p.live.mu.Lock()
	defer p.live.mu.Unlock()
	if p.cooked == nil {
		return // the prompt was closed before this goroutine started
	}
	text, err := p.editor.ReadLine()
	for errors.Is(err, term.ErrPasteIndicator) {
		var more string
		p.editor.SetPrompt("  ")
		more, err = p.editor.ReadLine()
		text += "\n" + more
	}
	if err != nil {
		_, _ = io.WriteString(p.keys, "\r\n")
		// An editor cannot continue after an error, because it keeps the line and the key that caused it.
		history := p.editor.History
		p.editor = term.NewTerminal(p.keys, "")
		p.editor.History = history
	}
	if err != nil && p.keys.last == keyInterrupt {
		err = ErrInterrupted
	}
	p.restore()
	p.lines <- Line{Question: p.question, Text: text, Err: err}
	p.question = nil
}

// restore leaves raw mode. The caller must hold the mutex.
func (p *Prompt) restore() {
	if p.cooked != nil {
		p.editor.SetBracketedPasteMode(false)
		_ = term.Restore(p.keys.fd, p.cooked) // fails only if the terminal is gone
		p.cooked = nil
		p.live.editor = nil
	}
}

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
		_ = k.live.paint("")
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
	k.unread = k.unread[len(chunk):]
	k.last = chunk[len(chunk)-1]
	k.typed = true
	return copy(keys, chunk), nil
}

// discard drops the keys that were typed ahead. The terminal must be in raw mode.
func (k *keyboard) discard() {
	k.unread = nil
	discardInput(k.fd)
}
