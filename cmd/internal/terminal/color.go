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
func (p Color) Good(text string) string    { return p.wrap("32", text) }
func (p Color) bad(text string) string     { return p.wrap("31", text) }
func (p Color) warning(text string) string { return p.wrap("33", text) }

// Head marks a heading.
func (p Color) Head(text string) string { return p.wrap("1", text) }
func (p Color) dim(text string) string  { return p.wrap("2", text) }

func (p Color) wrap(code, text string) string {
	if !p || text == "" {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// IsTerminal reports whether out is a terminal.
func IsTerminal(out io.Writer) bool {
	file, ok := fileOf(out)
	return ok && term.IsTerminal(int(file.Fd()))
}

// Width returns a terminal's width in characters, or a default for other writers.
func Width(out io.Writer) int {
	const readable = 100
	if file, ok := fileOf(out); ok {
		if width, _, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return readable
}

func fileOf(out io.Writer) (*os.File, bool) {
	if written, ok := out.(interface{ Unwrap() io.Writer }); ok {
		out = written.Unwrap()
	}
	file, ok := out.(*os.File)
	return file, ok
}
