package evalcase

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// difference is a value in which a call differs from an entry. A side that lacks the value does not exist.
type difference struct {
	// path omits list indexes, as in items.note.
	path            string
	recorded, given gjson.Result
}

// Matches reports whether a call has c's tool and arguments, apart from those that c ignores. The arguments are valid
// JSON.
func (c Call) Matches(tool string, arguments []byte) bool {
	return tool == c.Tool && len(c.differences(arguments)) == 0
}

// Differences returns the sorted paths that c must also ignore to match a call, such as details.reason.
func (c Call) Differences(arguments []byte) (paths []string) {
	for _, difference := range c.differences(arguments) {
		paths = append(paths, difference.path)
	}
	return sortedSet(paths)
}

// differences compares a call with c's arguments, or with the edited ones if those are closer.
func (c Call) differences(arguments []byte) []difference {
	if c.Arguments == "" {
		return nil
	}
	from := func(own JSON) []difference {
		d := differ{ignore: make([]string, len(c.Ignore))}
		for i, path := range c.Ignore {
			d.ignore[i] = dotted(path)
		}
		d.ignore = append(d.ignore, c.Ignore...) // a member's own name may contain brackets
		d.members("", "", gjson.Parse(string(own)), gjson.ParseBytes(arguments))
		return d.found
	}
	found := from(c.Arguments)
	if c.Edited != "" {
		if edited := from(c.Edited); len(edited) < len(found) {
			return edited
		}
	}
	return found
}

var (
	everyElement = lazyregexp.New(`\[\*?\]|\.\*`)
	oneElement   = lazyregexp.New(`\[(\d+)\]`)
)

// dotted converts the other spellings of a path: items[].note and items.*.note to items.note, and items[0] to items.0.
func dotted(path string) string {
	return oneElement.ReplaceAllString(everyElement.ReplaceAllString(path, ""), ".$1")
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// differ collects differences. Its methods take a value's path without and with list indexes.
type differ struct {
	ignore []string
	found  []difference
}

func (d *differ) members(path, indexed string, recorded, given gjson.Result) {
	own := membersOf(recorded)
	other := membersOf(given)
	for _, name := range sortedSet(slices.AppendSeq(slices.Collect(maps.Keys(own)), maps.Keys(other))) {
		d.value(join(path, name), join(indexed, name), own[name], other[name])
	}
}

func (d *differ) value(path, indexed string, recorded, given gjson.Result) {
	switch {
	case slices.Contains(d.ignore, path), slices.Contains(d.ignore, indexed):
	case recorded.IsObject() && given.IsObject(),
		!recorded.Exists() && len(membersOf(given)) > 0, !given.Exists() && len(membersOf(recorded)) > 0:
		d.members(path, indexed, recorded, given)
	case recorded.IsArray() && given.IsArray() && len(recorded.Array()) == len(given.Array()):
		others := given.Array()
		for i, element := range recorded.Array() {
			d.value(path, join(indexed, strconv.Itoa(i)), element, others[i])
		}
	case !recorded.Exists(), !given.Exists(), !equalJSON(recorded, given):
		d.found = append(d.found, difference{path, recorded, given})
	}
}

func equalJSON(a, b gjson.Result) bool {
	return rawjson.DigestOf([]byte(a.Raw)) == rawjson.DigestOf([]byte(b.Raw))
}

func membersOf(value gjson.Result) map[string]gjson.Result {
	if !value.IsObject() {
		return nil
	}
	return value.Map()
}

// HasPath reports whether a JSON object has a value that an entry of ignore would cover.
func HasPath(object []byte, path string) bool {
	return hasPath(gjson.ParseBytes(object), dotted(path)) || hasPath(gjson.ParseBytes(object), path)
}

func hasPath(value gjson.Result, path string) bool {
	members := membersOf(value)
	if value.IsArray() {
		members = map[string]gjson.Result{}
		for i, element := range value.Array() {
			members[strconv.Itoa(i)] = element
			if hasPath(element, path) {
				return true
			}
		}
	}
	for name, member := range members {
		if rest, nested := strings.CutPrefix(path, name+"."); path == name || (nested && hasPath(member, rest)) {
			return true
		}
	}
	return false
}

// property returns the part of an input schema that describes a path, and whether its object requires it.
func (t Tool) property(path string) (schema gjson.Result, required bool) {
	schema = gjson.Parse(string(t.InputSchema))
	for name := range strings.SplitSeq(path, ".") {
		for range maxSchemaNesting {
			if items := schema.Get("items"); items.IsObject() {
				schema = t.resolve(items)
			}
		}
		required = slices.ContainsFunc(schema.Get("required").Array(), func(requiredName gjson.Result) bool { return requiredName.Str == name })
		schema = t.resolve(membersOf(schema.Get("properties"))[name])
	}
	return schema, required
}

// maxSchemaNesting limits the lists within lists that a path passes through, because a schema may refer to itself.
const maxSchemaNesting = 4

// resolve returns the definition that a schema refers to, as in {"$ref":"#/$defs/Status"}, or else the schema. Pydantic
// writes an optional enum as anyOf with such a reference and null.
func (t Tool) resolve(schema gjson.Result) gjson.Result {
	pointer, ok := strings.CutPrefix(cmp.Or(schema.Get("$ref").Str, schema.Get("anyOf.0.$ref").Str), "#/")
	if !ok {
		return schema
	}
	target := gjson.Parse(string(t.InputSchema))
	for name := range strings.SplitSeq(pointer, "/") {
		target = membersOf(target)[name]
	}
	return target
}

// UnknownIgnores returns the entries of c.Ignore that name nothing in c's arguments or in its tool's input schema.
func (c Call) UnknownIgnores(tool Tool) []string {
	return slices.DeleteFunc(slices.Clone(c.Ignore), func(path string) bool {
		schema, _ := tool.property(dotted(path))
		return schema.Exists() || HasPath([]byte(c.Arguments), path) || HasPath([]byte(c.Edited), path)
	})
}

// IgnoreLine returns the line of a case file with which c matches a call, such as "ignore: [note, details.reason]".
func (c Call) IgnoreLine(arguments []byte) string {
	return listLine("ignore", slices.Concat(c.Ignore, c.Differences(arguments)))
}

// TolerateLine returns the line of a case file with which c accepts a read despite doubts, such as "tolerate: [query]".
func (c Call) TolerateLine(doubts []string) string {
	return listLine("tolerate", slices.Concat(c.Tolerate, doubts))
}

func listLine(key string, paths []string) string {
	for i, path := range paths {
		if !plainPath.MatchString(path) || slices.Contains(keywords, strings.ToLower(path)) {
			paths[i] = strconv.Quote(path)
		}
	}
	return key + ": [" + strings.Join(paths, ", ") + "]"
}

var plainPath = lazyregexp.New(`^[A-Za-z_][\w.-]*$`)
