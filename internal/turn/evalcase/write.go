package evalcase

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/visible"
)

// YAML returns the case's file. It omits empty fields, and keeps every text exactly. A general YAML encoder would
// reorder the schemas, and does not round-trip every string.
func (c *Case) YAML() []byte {
	var out bytes.Buffer
	for _, note := range c.Notes {
		fmt.Fprintf(&out, "# %s\n", visible.Line(note))
	}
	writeFields(&out, reflect.ValueOf(*c), "", "")
	return out.Bytes()
}

// writeFields writes a struct as a block mapping. first replaces the indentation of the first line.
func writeFields(out *bytes.Buffer, value reflect.Value, first, indent string) {
	for field, member := range value.Fields() {
		name := field.Tag.Get("yaml")
		if name == "changed_files" && !member.IsZero() && member.Len() == 0 { // unlike an omitted one, it permits no change
			out.WriteString(first + name + ": {}\n")
		}
		isCollection := member.Kind() == reflect.Slice || member.Kind() == reflect.Map
		if name == "" || member.IsZero() || (isCollection && member.Len() == 0) {
			continue
		}
		out.WriteString(first + name + ":")
		writeValue(out, member, indent+"  ", name == "arguments" || name == "edited")
		first = indent
	}
}

// writeValue writes what follows a colon or a dash. If inline is set, JSON is written as a mapping where possible.
func writeValue(out *bytes.Buffer, value reflect.Value, indent string, inline bool) {
	switch typed := value.Interface().(type) {
	case bool, int:
		fmt.Fprintf(out, " %v\n", typed)
	case string:
		out.WriteString(" " + scalar(typed, indent) + "\n")
	case JSON:
		if inline && readsAsMapping(typed) {
			out.WriteString(" " + string(typed) + "\n")
		} else {
			out.WriteString(" " + scalar(string(typed), indent) + "\n")
		}
	case *JudgeModel:
		out.WriteByte('\n')
		writeFields(out, value.Elem(), indent, indent)
	case Data:
		out.WriteString(" '" + base64.StdEncoding.EncodeToString(typed) + "'\n")
	case map[string]string:
		out.WriteByte('\n')
		for _, key := range slices.Sorted(maps.Keys(typed)) {
			out.WriteString(indent + oneLine(key) + ": " + oneLine(typed[key]) + "\n")
		}
	default:
		out.WriteByte('\n')
		for _, element := range value.Seq2() {
			if expected, ok := element.Interface().(Expectation); ok && expected.Judge == "" {
				element = reflect.ValueOf(expected.CEL)
			}
			if element.Kind() == reflect.Struct {
				writeFields(out, element, indent+"- ", indent+"  ")
			} else {
				out.WriteString(indent + "- " + oneLine(element.String()) + "\n")
			}
		}
	}
}

// readsAsMapping reports whether a JSON object keeps its value when it is read as one line of YAML.
func readsAsMapping(object JSON) bool {
	const maxInline = 4 << 10
	if len(object) > maxInline || !printable(string(object), "") || !rawjson.IsObject([]byte(object)) {
		return false
	}
	var read struct {
		Value JSON `yaml:"value"`
	}
	_, err := strictyaml.Decode("", []byte("value: "+object), &read)
	return err == nil && rawjson.DigestOf([]byte(read.Value)) == rawjson.DigestOf([]byte(object))
}

var (
	plain    = lazyregexp.New(`^[A-Za-z/][A-Za-z0-9_ .,()=<>"'?!/-]*$`)
	keywords = []string{"true", "false", "null", "yes", "no", "on", "off", "y", "n"}
	// blockLine matches a line that a block scalar keeps unchanged.
	blockLine = lazyregexp.New(`^$|[^ ]$`)
)

// scalar returns the most readable form of a string. A block scalar's lines start with indent.
func scalar(text, indent string) string {
	body, terminated := strings.CutSuffix(text, "\n")
	lines := strings.Split(body, "\n")
	if len(lines) < 2 || !printable(body, "\n") {
		return oneLine(text)
	}
	hasSpaceAtEdge := lines[0] == "" || lines[0][0] == ' ' || lines[len(lines)-1] == ""
	needsQuotes := func(line string) bool { return !blockLine.MatchString(line) }
	if hasSpaceAtEdge || slices.ContainsFunc(lines, needsQuotes) {
		return oneLine(text)
	}
	var block strings.Builder
	block.WriteString("|")
	if !terminated {
		block.WriteString("-")
	}
	for _, line := range lines {
		block.WriteString("\n")
		if line != "" {
			block.WriteString(indent + line)
		}
	}
	return block.String()
}

func oneLine(text string) string {
	switch {
	case plain.MatchString(text) && !strings.HasSuffix(text, " ") && !slices.Contains(keywords, strings.ToLower(text)):
		return text
	case printable(text, ""):
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	default:
		return strconv.Quote(strings.ToValidUTF8(text, "\uFFFD")) // YAML has all of Go's escapes
	}
}

// printable reports whether text needs no escapes, other than for the characters in except.
func printable(text, except string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r == '\uFFFD' || (!strconv.IsPrint(r) && !strings.ContainsRune(except, r)) })
}
