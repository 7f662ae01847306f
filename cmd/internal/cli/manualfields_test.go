package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// fieldSchema is the part of a JSON Schema that the manual shows.
type fieldSchema struct {
	Ref                  string `json:"$ref"`
	Description, Pattern string
	Type                 any
	Enum, Examples       []any
	Properties           map[string]*fieldSchema
	Items                *fieldSchema
	AdditionalProperties json.RawMessage
}

// element returns the schema of a list's items or a map's values, or nil.
func (s *fieldSchema) element() *fieldSchema {
	if value := new(fieldSchema); len(s.AdditionalProperties) > 0 && json.Unmarshal(s.AdditionalProperties, value) == nil {
		return value
	}
	return s.Items
}

// fields returns the fields of an object, or of the objects in a list or map. It omits references to other fields.
func (s *fieldSchema) fields() map[string]*fieldSchema {
	if element := s.element(); element != nil {
		return element.fields()
	}
	fields := maps.Clone(s.Properties)
	maps.DeleteFunc(fields, func(_ string, field *fieldSchema) bool { return field.Ref != "" })
	return fields
}

// typeName names the main type. Most fields also accept null, or a string such as "${PORT}".
func (s *fieldSchema) typeName() string {
	kind, _, _ := strings.Cut(strings.Trim(fmt.Sprint(s.Type), "[]"), " ")
	switch {
	case kind == "array":
		return "list"
	case s.element() != nil:
		return "map"
	case slices.Contains(s.Examples, any("30s")):
		return "duration"
	case kind == "integer" && strings.HasPrefix(s.Pattern, "^[0-9.]"):
		return "size"
	}
	return kind
}

// fieldWriter turns a schema into tables.
type fieldWriter struct {
	// constants replaces a link in a Go comment, such as [SessionShared], with the constant's value.
	constants *strings.Replacer
	// tables lists the objects that have their own table, in order.
	tables []fieldTable
	// inline lists the objects whose fields follow their own row.
	inline []fieldTable
}

type fieldTable struct {
	path   string
	fields map[string]*fieldSchema
}

// fieldTables returns a table of the top-level fields, and one for each object with more than a few fields.
func fieldTables(t *testing.T, schema string) string {
	t.Helper()
	var root fieldSchema
	if err := json.Unmarshal([]byte(schema), &root); err != nil {
		t.Fatal(err)
	}
	var constants []string
	sources, _ := filepath.Glob(testenv.Path("spec", "*.go"))
	constant := regexp.MustCompile(`(?m)^\t([A-Z]\w+) +\w* *= "(\w+)"`)
	for _, source := range sources {
		for _, match := range constant.FindAllStringSubmatch(manualSource(t, source), -1) {
			constants = append(constants, "["+match[1]+"]", `"`+match[2]+`"`)
		}
	}
	w := fieldWriter{constants: strings.NewReplacer(constants...)}
	columns := []string{"Field", "Type", "Meaning"}
	top := markdownTable("", columns, w.rows("", "", root.fields()))
	var nested []string
	for i := 0; i < len(w.tables); i++ { //nolint:intrange // rows appends to w.tables
		table := w.tables[i]
		nested = append(nested, markdownTable("Fields of `"+table.path+"`", columns, w.rows(table.path+".", "", table.fields)))
	}
	slices.SortFunc(nested, func(a, b string) int { // a table precedes those of its fields
		return strings.Compare(strings.Split(a, "`")[1], strings.Split(b, "`")[1])
	})
	tables := top + strings.Join(nested, "")
	if left := regexp.MustCompile(`.*(\[[A-Z]\w+\][^(]|\b[Nn]il\b).*`).FindString(tables); left != "" {
		t.Errorf("a description makes sense only in Go; reword its comment, or extend goWording: %s", left)
	}
	if row := regexp.MustCompile(`(?m)^.*\|  \|$`).FindString(tables); row != "" {
		t.Errorf("a field has no description; give it a comment: %s", row)
	}
	return tables
}

// rows returns the rows of an object in the table of path. The fields of a small nested object follow it, with a prefix,
// unless an earlier object has the same ones.
func (w *fieldWriter) rows(path, prefix string, fields map[string]*fieldSchema) (rows [][]string) {
	const maxInlineFields = 3
	names := slices.Sorted(maps.Keys(fields))
	for _, name := range names {
		// Fields that one comment describes, such as runs and runs_per_tenant, share a row.
		field, nested := fields[name], fields[name].fields()
		group := slices.DeleteFunc(slices.Clone(names), func(other string) bool {
			return other != name && (field.Description == "" || fields[other].Description != field.Description)
		})
		if name != group[0] {
			continue
		}
		row := []string{"`" + prefix + strings.Join(group, "`, `"+prefix) + "`", field.typeName(), w.meaning(group, field)}
		element := prefix + name + map[string]string{"list": "[]", "map": ".NAME"}[field.typeName()]
		if len(nested) > maxInlineFields {
			anchor := strings.NewReplacer(".", "", "[]", "").Replace(firstWithFields(&w.tables, path+element, nested))
			row[0], nested = "["+row[0]+"](#fields-of-"+strings.ToLower(anchor)+")", nil
		} else if first := firstWithFields(&w.inline, path+element, nested); len(nested) > 0 && first != path+element {
			if first != name { // a tenant's retention, for example, already names the top-level one
				row[2] += " It has the fields of `" + strings.TrimPrefix(first, path) + "`."
			}
			nested = nil
		}
		rows = append(append(rows, row), w.rows(path, element+".", nested)...)
	}
	return rows
}

// firstWithFields returns the path of the first object that has these fields. If there is none, it adds this one.
func firstWithFields(objects *[]fieldTable, path string, fields map[string]*fieldSchema) string {
	same := func(a, b *fieldSchema) bool { return a.Description == b.Description }
	for _, object := range *objects {
		if maps.EqualFunc(object.fields, fields, same) {
			return object.path
		}
	}
	*objects = append(*objects, fieldTable{path, fields})
	return path
}

// goWording rewrites the phrases of a Go comment that do not apply to a file, in order.
var goWording = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(` (It is a pointer|The pointer keeps)[^.]*\.`), ""},
	{regexp.MustCompile(`^is nil for a (\w+) without oauth`), "configures OAuth for this $1"},
	// A default ends with its sentence, but may contain a dot, as a host name does.
	{regexp.MustCompile(`(^|\. It )is ((?:[^.]|\.\S)+?) when (empty|nil|0), and at most`), "${1}defaults to $2, and is at most"},
	{regexp.MustCompile(`^is (\w+) when empty, or`), "is $1, which is the default, or"},
	{regexp.MustCompile(`(^|\. It )is ((?:[^.]|\.\S)+?) when (empty|nil|0)\b`), "${1}defaults to $2"},
	{regexp.MustCompile(`Nil permits all`), "If omitted, all are permitted"},
	{regexp.MustCompile(`(when|f it is) nil\b`), "$1 omitted"},
	{regexp.MustCompile(`^(is|are) (an? |the |like |allow, |how |who |where |added|required|requested|shown)`), "$2"},
	{regexp.MustCompile(`^allow, ask or deny`), `one of "allow", "ask" and "deny"`},
	// Names, quoted values and paths are code.
	{regexp.MustCompile(`""|"([^" ]+)"|(^|[ (\[])(\w+_\w+|[/@][\w./*-]*[\w/]|--\w+|\*\.\w+)`), "$2`$1$3`"},
	{regexp.MustCompile("``"), "`\"\"`"},
}

// meaning returns a field's description without its subject: "timeout limits each call" becomes "Limits each call".
// A description that several fields share keeps its subjects.
func (w *fieldWriter) meaning(names []string, field *fieldSchema) string {
	text := w.constants.Replace(field.Description)
	if len(names) == 1 {
		text = strings.TrimPrefix(strings.TrimPrefix(text, names[0]+", if set, "), names[0]+" ")
	}
	for _, rule := range goWording {
		text = rule.pattern.ReplaceAllString(text, rule.replacement)
	}
	if len(names) > 1 || strings.HasPrefix(text, names[0]+",") {
		for _, name := range names {
			if at := regexp.MustCompile(`(?i)(?:^| )(` + name + `)[ ,]`).FindStringSubmatchIndex(text); at != nil && !strings.Contains(name, "_") {
				text = text[:at[2]] + "`" + name + "`" + text[at[3]:]
			}
		}
	}
	if text != "" {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	if field.typeName() == "string" {
		text += unnamedValues(text, " One of ", field.Enum) + unnamedValues(text, " Examples: ", field.Examples)
	}
	return text
}

// unnamedValues returns a sentence that lists the values, unless the description already names them all.
func unnamedValues(description, start string, values []any) string {
	var list []string
	named := true
	for _, value := range values {
		if value, ok := value.(string); ok {
			list, named = append(list, "`"+value+"`"), named && strings.Contains(description, value)
		}
	}
	if named {
		return ""
	}
	return start + strings.Join(list, ", ") + "."
}
