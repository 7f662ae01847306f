package mcpwire

import (
	"bytes"
	"fmt"
	"math"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/net/http/httpguts"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// paramTable records, for each tool, which arguments must be copied into Mcp-Param headers when the tool is called (MCP
// 2026-07-28, "Custom Headers from Tool Parameters"). It holds only tools that have such arguments.
type paramTable struct {
	mu sync.RWMutex
	// etag identifies the tool list that the table was built from, or is "". It is [listing.rawDigest] and
	// [toolList.etag] concatenated, so that [Session.list] can skip parsing the same bytes again.
	etag  string
	tools map[string][]paramBinding
	// shared is the tool list if sessions share it through [ToolLists], and otherwise nil. It is never read. ToolLists
	// holds only a weak pointer, so this reference is what keeps the list from being garbage collected.
	shared *toolList
}

// paramBinding maps one argument to a header.
type paramBinding struct {
	// path locates the argument in the call's arguments. For example, ["filter", "region"] is the member region of the
	// object filter.
	path []string
	// field is the header's name in canonical form, such as "Mcp-Param-Region".
	field string
}

func (t *paramTable) set(etag string, tools map[string][]paramBinding, shared *toolList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.etag = etag
	t.tools = tools
	t.shared = shared
}

func (t *paramTable) hasEtag(etag string) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.etag == etag
}

// headers returns the Mcp-Param headers for arguments, which must be a valid JSON object.
func (t *paramTable) headers(tool string, arguments []byte) []headerField {
	t.mu.RLock()
	bindings := t.tools[tool]
	t.mu.RUnlock()
	if len(bindings) == 0 {
		return nil
	}
	headers := make([]headerField, 0, len(bindings))
	for _, b := range bindings {
		if value, ok := fieldValue(valueAt(arguments, b.path)); ok {
			headers = append(headers, headerField{Name: b.field, Value: encodeField(value)})
		}
	}
	return headers
}

// valueAt returns the value at path in nested objects, or nil.
func valueAt(object []byte, path []string) []byte {
	for _, name := range path {
		var found []byte
		if rawjson.EachMember(object, func(member, value []byte) {
			if string(member) == name {
				found = value
			}
		}) != nil {
			return nil
		}
		object = found
	}
	return object
}

// maxSafeInteger is the largest integer that a float64 represents unambiguously.
const maxSafeInteger = 1<<53 - 1

// fieldValue returns the text that represents a JSON string, integer or boolean in an Mcp-Param header. ok is false for
// other values, which get no header.
func fieldValue(raw []byte) (text string, ok bool) {
	switch {
	case rawjson.Absent(raw):
		return "", false
	case raw[0] == '"':
		return rawjson.String(raw)
	case raw[0] == 't' || raw[0] == 'f':
		return string(raw), true
	}
	number, err := strconv.ParseFloat(string(raw), 64)
	if err != nil || number != math.Trunc(number) || math.Abs(number) > maxSafeInteger {
		return "", false
	}
	return strconv.FormatInt(int64(number), 10), true
}

var annotationName = []byte("x-mcp-header")

// maxParams limits how many arguments of one tool can be copied into headers. Each of them costs a scan of the
// arguments on every call, and servers accept only a limited number of headers anyway.
const maxParams = 64

// maxParamDepth limits how many levels of a schema are searched for x-mcp-header annotations. Each level scans all the
// JSON below it again, so a very deep schema would take quadratic time.
const maxParamDepth = 64

// bind finds the arguments that an input schema marks with x-mcp-header, whose values must be copied into HTTP headers,
// and returns them in schema order. It fails if an annotation breaks the rules of revision 2026-07-28, and the caller
// then omits the tool. schema must be valid JSON of limited depth.
func bind(schema []byte) ([]paramBinding, error) {
	b := binder{seen: make(map[string]bool)}
	b.walk(schema, nil, 0, true)
	if b.err != nil {
		return nil, b.err
	}
	return b.found, nil
}

// binder holds the state of one search of an input schema for x-mcp-header annotations. found holds the bindings so
// far, and seen holds their header names in lower case, to detect duplicates.
type binder struct {
	found []paramBinding
	seen  map[string]bool
	err   error // the first error
}

// pathNode is a property path, linked from the leaf to the root.
type pathNode struct {
	parent *pathNode
	name   string
}

func (w *pathNode) path() []string {
	var path []string
	for ; w != nil; w = w.parent {
		path = append(path, w.name)
	}
	slices.Reverse(path)
	return path
}

// walk searches a schema and its subschemas for x-mcp-header annotations. at is the schema's property path, and level
// is its nesting depth. reachable is true if the schema was reached from the root through "properties" alone. An
// annotation anywhere else, such as under "items" or "oneOf", does not describe one fixed argument and is an error.
func (b *binder) walk(schema []byte, at *pathNode, level int, reachable bool) {
	level++
	if level > maxParamDepth || b.err != nil || !mayHaveAnnotation(schema) {
		return
	}
	switch rawjson.FirstByte(schema) {
	case '[':
		_ = rawjson.EachElement(schema, func(element []byte) { b.walk(element, at, level, false) })
	case '{':
		var annotation, kind []byte
		_ = rawjson.EachMember(schema, func(keyword, inner []byte) {
			switch {
			case string(keyword) == string(annotationName):
				annotation = inner
			case string(keyword) == "type":
				kind = inner
			}
			b.walkKeyword(string(keyword), inner, at, level, reachable)
		})
		if annotation != nil && b.err == nil {
			b.err = b.annotate(annotation, kind, at, reachable)
		}
	}
}

func (b *binder) walkKeyword(keyword string, inner []byte, at *pathNode, level int, reachable bool) {
	switch keyword {
	case "properties", "patternProperties", "$defs", "definitions", "dependentSchemas":
		// The members of these keywords have arbitrary names, and each value is a schema.
		if rawjson.FirstByte(inner) != '{' {
			return
		}
		_ = rawjson.EachMember(inner, func(name, schema []byte) {
			b.walk(schema, &pathNode{parent: at, name: string(name)}, level+1, reachable && keyword == "properties")
		})
	case "const", "enum", "default", "examples", string(annotationName):
		// These keywords hold data, not schemas.
	default:
		b.walk(inner, at, level, false)
	}
}

// mayHaveAnnotation is a quick test that lets walk skip most schemas. It returns false only if schema cannot contain an
// x-mcp-header annotation. JSON can spell that name with escapes, such as "\u0078-mcp-header", so any schema with a
// backslash has to be searched.
func mayHaveAnnotation(schema []byte) bool {
	return bytes.Contains(schema, annotationName) || bytes.IndexByte(schema, '\\') >= 0
}

func (b *binder) annotate(annotation, kind []byte, at *pathNode, reachable bool) error {
	path := at.path()
	where := excerpt(strings.Join(path, "."))
	name, ok := rawjson.String(annotation)
	of, _ := rawjson.String(kind)
	switch {
	case !ok || name == "":
		return fmt.Errorf("x-mcp-header of %q is not a name", where)
	case !httpguts.ValidHeaderFieldName(name):
		return fmt.Errorf("x-mcp-header of %q is not a valid header name", where)
	case !reachable || len(path) == 0:
		return fmt.Errorf("x-mcp-header of %q is not on a single argument", where)
	case of != "string" && of != "integer" && of != "boolean":
		return fmt.Errorf("x-mcp-header of %q is on something other than a string, integer or boolean", where)
	case b.seen[strings.ToLower(name)]:
		return fmt.Errorf("x-mcp-header %q is used twice", excerpt(name))
	case len(b.found) == maxParams:
		return fmt.Errorf("more than %d arguments have an x-mcp-header", maxParams)
	}
	b.seen[strings.ToLower(name)] = true
	b.found = append(b.found, paramBinding{
		path:  path,
		field: textproto.CanonicalMIMEHeaderKey(fieldParamPrefix + name),
	})
	return nil
}
