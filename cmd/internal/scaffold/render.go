package scaffold

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// mapping is an ordered YAML mapping. A value is a string, bool, []string, mapping or
// []mapping. It is rendered here because imported secrets and arguments must read back
// exactly, so every string that is not plainly safe is quoted.
type mapping []entry

type entry struct {
	key   string
	value any
}

func (m *mapping) add(key string, value any) { *m = append(*m, entry{key, value}) }

// addComment adds a comment with the given lines.
func (m *mapping) addComment(lines ...string) {
	for _, line := range lines {
		m.add("", commentLine(line))
	}
}

// commentLine is the value of an entry that is only a comment.
type commentLine string

func render(comment string, m mapping) []byte {
	return []byte("# " + comment + "\n" + m.block(""))
}

func (m mapping) block(indent string) string {
	var out strings.Builder
	for _, e := range m {
		if line, ok := e.value.(commentLine); ok {
			out.WriteString(indent + "# " + string(line) + "\n")
			continue
		}
		out.WriteString(indent + scalar(e.key) + ":" + renderValue(e.value, indent+"  "))
	}
	return out.String()
}

func renderValue(value any, indent string) string {
	var items []string
	switch value := value.(type) {
	case mapping:
		if len(value) == 0 {
			return " {}\n"
		}
		return "\n" + value.block(indent)
	case []mapping:
		if len(value) == 0 {
			return " []\n"
		}
		for _, item := range value {
			items = append(items, indent+"- "+strings.TrimLeft(item.block(indent+"  "), " "))
		}
		return "\n" + strings.Join(items, "")
	case []string:
		for _, item := range value {
			items = append(items, scalar(item))
		}
		return " [" + strings.Join(items, ", ") + "]\n"
	case string:
		return " " + scalar(value) + "\n"
	default:
		return fmt.Sprintf(" %v\n", value)
	}
}

var (
	plain   = regexp.MustCompile(`^[A-Za-z][\w./-]*$`)
	keyword = regexp.MustCompile(`(?i)^(true|false|null|yes|no|on|off)$`)
)

func scalar(s string) string {
	if plain.MatchString(s) && !keyword.MatchString(s) {
		return s
	}
	return strconv.Quote(s) // Go's escapes are a subset of YAML's
}
