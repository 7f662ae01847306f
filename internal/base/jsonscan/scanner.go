// Package jsonscan reads a JSON text in one validating pass, without reflection.
//
// It is the fast path for the deltas of a model's stream. A [Scanner] declines invalid JSON,
// and also valid JSON on which decoders disagree, such as duplicate names. The caller then
// uses its general decoder, which alone defines the result.
package jsonscan

import (
	"bytes"
	"encoding/json"
	"iter"
	"strings"
	"unicode/utf8"
)

const (
	maxDepth   = 16
	maxMembers = 16
)

// Scanner is a position in a JSON text. Its results are meaningful only if [Scanner.Done]
// returns true afterwards.
type Scanner struct {
	data     []byte
	pos      int
	declined bool
}

// New returns a scanner at the start of data.
func New(data []byte) *Scanner { return &Scanner{data: data} }

// Done reports whether the whole text was read and not declined.
func (s *Scanner) Done() bool {
	s.peek()
	return !s.declined && s.pos == len(s.data)
}

// Require declines the text unless ok is true.
func (s *Scanner) Require(ok bool) {
	if !ok {
		s.declined, s.pos = true, len(s.data)
	}
}

// Members reads an object and yields its names. The loop body must read each value.
func (s *Scanner) Members() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var seen [maxMembers][]byte
		for n := 0; s.more('{', '}', n == 0); n++ {
			name := s.name(seen[:n])
			if s.declined || !yield(name) {
				return
			}
			seen[n] = name
		}
	}
}

// name reads a name and its colon. It declines a name that encoding/json could match to the
// same struct field as another, because that package ignores case.
func (s *Scanner) name(seen [][]byte) []byte {
	s.Require(s.take('"') && len(seen) < maxMembers)
	name := s.span(lowercase)
	s.Require(s.next('"') && s.take(':'))
	for _, earlier := range seen {
		s.Require(!bytes.Equal(earlier, name))
	}
	return name
}

// Elements reads an array and yields its indexes. The loop body must read each value.
func (s *Scanner) Elements() iter.Seq[int] {
	return func(yield func(int) bool) {
		for n := 0; s.more('[', ']', n == 0); n++ {
			if !yield(n) {
				return
			}
		}
	}
}

// more reads the punctuation before an item of a container, and reports whether one follows.
func (s *Scanner) more(start, end byte, first bool) bool {
	s.Require(!first || s.take(start))
	if s.take(end) {
		return false
	}
	s.Require(first || s.take(','))
	return !s.declined
}

// Null reads the next value if it is null, and reports whether it was.
func (s *Scanner) Null() bool { return s.peek() == 'n' && s.literal("null") }

// Text reads a string and returns its content, which may share memory with the input.
func (s *Scanner) Text() []byte {
	quoted, escaped := s.quoted()
	if s.Require(utf8.Valid(quoted)); s.declined {
		return nil
	}
	if !escaped {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	// Decoders differ in how they replace an unpaired surrogate.
	s.Require(json.Unmarshal(quoted, &text) == nil && !strings.ContainsRune(text, utf8.RuneError))
	return []byte(text)
}

// Digits reads a non-negative integer.
func (s *Scanner) Digits() []byte {
	s.peek()
	return s.integer()
}

// Raw reads any value and returns its JSON text, which shares memory with the input.
func (s *Scanner) Raw() []byte {
	s.peek()
	start := s.pos
	s.Skip()
	return s.data[start:s.pos]
}

// Skip reads any value.
func (s *Scanner) Skip() { s.skip(0) }

func (s *Scanner) skip(depth int) {
	s.Require(depth < maxDepth)
	switch s.peek() {
	case '"':
		s.quoted()
	case '{':
		for first := true; s.more('{', '}', first); first = false {
			s.quoted()
			s.Require(s.take(':'))
			s.skip(depth + 1)
		}
	case '[':
		for first := true; s.more('[', ']', first); first = false {
			s.skip(depth + 1)
		}
	case 'n', 't', 'f':
		s.Require(s.literal("null") || s.literal("true") || s.literal("false"))
	default:
		s.number()
	}
}

func (s *Scanner) number() {
	s.next('-')
	s.integer()
	if s.next('.') {
		s.Require(len(s.span(digit)) > 0)
	}
	if s.next('e') || s.next('E') {
		_ = s.next('+') || s.next('-')
		s.Require(len(s.span(digit)) > 0)
	}
}

func (s *Scanner) integer() []byte {
	digits := s.span(digit)
	s.Require(len(digits) == 1 || len(digits) > 1 && digits[0] != '0')
	return digits
}

// quoted reads a string and returns it with its quotes.
func (s *Scanner) quoted() (quoted []byte, escaped bool) {
	s.peek()
	start := s.pos
	s.Require(s.next('"'))
	for s.span(unescaped); s.next('\\'); s.span(unescaped) {
		escaped = true
		switch {
		case s.next('u'):
			s.Require(len(s.span(hex)) >= 4)
		case s.pos < len(s.data) && classes[s.data[s.pos]]&escape != 0:
			s.pos++
		default:
			s.Require(false)
		}
	}
	s.Require(s.next('"'))
	return s.data[start:s.pos], escaped
}

func (s *Scanner) literal(word string) bool {
	rest := s.data[s.pos:]
	if len(rest) < len(word) || string(rest[:len(word)]) != word {
		return false
	}
	s.pos += len(word)
	return true
}

// peek skips white space and returns the next byte, or 0 at the end.
func (s *Scanner) peek() byte {
	for ; s.pos < len(s.data); s.pos++ {
		if c := s.data[s.pos]; classes[c]&space == 0 {
			return c
		}
	}
	return 0
}

// take reads c if it is the next byte after white space.
func (s *Scanner) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.pos++
	return true
}

// next reads c if it is the next byte.
func (s *Scanner) next(c byte) bool {
	if s.pos == len(s.data) || s.data[s.pos] != c {
		return false
	}
	s.pos++
	return true
}

// span reads the longest sequence of bytes of a class.
func (s *Scanner) span(of class) []byte {
	rest, n := s.data[s.pos:], 0
	for n < len(rest) && classes[rest[n]]&of != 0 {
		n++
	}
	s.pos += n
	return rest[:n]
}

type class uint8

const (
	space class = 1 << iota
	digit
	hex
	lowercase // the bytes of an accepted name
	escape    // the bytes that complete an escape after a backslash
	unescaped // the bytes that represent themselves in a string
)

var classes = func() (table [256]class) {
	for c := ' '; c < 256; c++ {
		if c != '"' && c != '\\' {
			table[c] = unescaped
		}
	}
	for of, members := range map[class]string{
		space: " \t\r\n", digit: "0123456789", hex: "0123456789abcdefABCDEF",
		lowercase: "abcdefghijklmnopqrstuvwxyz0123456789_-", escape: `"\/bfnrt`,
	} {
		for _, c := range members {
			table[c] |= of
		}
	}
	return table
}()
