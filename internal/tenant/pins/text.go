package pins

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// hidden reports whether a reviewer could overlook a character, or be misled by it.
func hidden(r rune) bool {
	const blankBraille = '\u2800'
	return !unicode.IsPrint(r) || r == unicode.ReplacementChar || r == blankBraille ||
		unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// quote returns text as a double-quoted string in which hidden characters are escaped. YAML and JSON differ in
// how they escape a character beyond U+FFFF.
func quote(text string, asJSON bool) string {
	b := []byte{'"'}
	for _, r := range text {
		switch short := strings.IndexRune("\"\\\n\r\t", r); {
		case short >= 0:
			b = append(b, '\\', `"\nrt`[short])
		case !hidden(r):
			b = append(b, string(r)...)
		case utf16.RuneLen(r) == 1:
			b = fmt.Appendf(b, `\u%04x`, r)
		case asJSON:
			high, low := utf16.EncodeRune(r)
			b = fmt.Appendf(b, `\u%04x\u%04x`, high, low)
		default:
			b = fmt.Appendf(b, `\U%08x`, r)
		}
	}
	return string(append(b, '"'))
}

func quoteYAML(text string) string { return quote(text, false) }

// textLines formats text as a YAML member with one list item per line. It returns nothing for empty text.
func textLines(key, text string) []string {
	if text == "" {
		return nil
	}
	lines := []string{key + ":"}
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, "  - "+quoteYAML(line))
	}
	return lines
}

// lines formats a tool as a YAML mapping. The definition stays JSON, because YAML cannot hold every JSON value
// exactly.
func (t tool) lines() []string {
	lines := append([]string{"name: " + quoteYAML(t.name)}, textLines("description", t.description)...)
	var definition strings.Builder
	writeJSON(&definition, t.definition, 1)
	return append(append(lines, "definition: |"), strings.Split("  "+definition.String(), "\n")...)
}

// maxIndent is the depth beyond which a value is written on one line. It keeps the time and the size linear.
const maxIndent = 32

// writeJSON writes a valid value with one member or element per line, and sorted members.
func writeJSON(out *strings.Builder, value []byte, depth int) {
	type item struct {
		label string
		value []byte
	}
	var items []item
	brackets := "[]"
	switch first := rawjson.FirstByte(value); {
	case depth > maxIndent:
	case first == '{':
		brackets = "{}"
		_ = rawjson.EachMember(value, func(name, value []byte) { items = append(items, item{quote(string(name), true) + ": ", value}) })
		slices.SortStableFunc(items, func(a, b item) int { return strings.Compare(a.label, b.label) }) // repeated names keep their order
	case first == '[':
		_ = rawjson.EachElement(value, func(value []byte) { items = append(items, item{"", value}) })
	}
	if len(items) == 0 {
		writeCompact(out, value)
		return
	}
	separator := brackets[:1]
	indent := "\n" + strings.Repeat("  ", depth)
	for _, item := range items {
		out.WriteString(separator + indent + "  " + item.label)
		writeJSON(out, item.value, depth+1)
		separator = ","
	}
	out.WriteString(indent + brackets[1:])
}

// writeCompact writes a valid value without white space.
func writeCompact(out *strings.Builder, value []byte) {
	for start, end := 0, 0; start < len(value); start = end {
		end = rawjson.TokenEnd(value, start)
		if text, isString := rawjson.String(value[start:end]); isString {
			out.WriteString(quote(text, true))
		} else if value[start] > ' ' {
			out.Write(value[start:end])
		}
	}
}
