package terminal

import (
	"io"
	"os"

	"golang.org/x/term"
)

// Color enables ANSI colors.
type Color bool

// ColorFor enables colors on a terminal, unless NO_COLOR is set or TERM is dumb.
func ColorFor(out io.Writer) Color {
	return Color(IsTerminal(out) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb")
}

// Good marks a success.
func (p Color) Good(text string) string  { return p.in("32", text) }
func (p Color) bad(text string) string   { return p.in("31", text) }
func (p Color) doubt(text string) string { return p.in("33", text) }

// Head marks a heading.
func (p Color) Head(text string) string  { return p.in("1", text) }
func (p Color) quiet(text string) string { return p.in("2", text) }

func (p Color) in(code, text string) string {
	if !p || text == "" {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// IsTerminal reports whether what is written goes to a terminal.
func IsTerminal(out io.Writer) bool {
	file, ok := fileOf(out)
	return ok && term.IsTerminal(int(file.Fd()))
}

// Width returns a terminal's width in characters, or a default for other writers.
func Width(out io.Writer) int {
	const readable = 100
	file, ok := fileOf(out)
	if !ok {
		return readable
	}
	if width, _, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
		return width
	}
	return readable
}

// fileOf is the file that is written to in the end, if it is one.
func fileOf(out io.Writer) (*os.File, bool) {
	if written, ok := out.(interface{ Unwrap() io.Writer }); ok {
		out = written.Unwrap()
	}
	file, ok := out.(*os.File)
	return file, ok
}
