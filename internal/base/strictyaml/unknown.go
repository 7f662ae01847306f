package strictyaml

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/spelling"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

// maxUnknownKeys limits how many unknown keys an error describes.
const maxUnknownKeys = 20

// unknownKeys collects the keys of a document that match no field. Decoding skips them, so that the user learns of all
// of them at once.
type unknownKeys struct {
	// seen holds the position of each key. Through an alias, one key may be decoded several times.
	seen map[position]bool
	// described holds the errors of the first maxUnknownKeys.
	described []error
}

func (s *Source) addUnknownKey(key node, describe func() string) {
	at := key.position()
	if !s.unknown.seen[at] && len(s.unknown.described) < maxUnknownKeys {
		s.unknown.described = append(s.unknown.described, s.errorAt(key, "%s", describe()))
	}
	s.unknown.seen[at] = true
}

// withUnknownKeys returns one error for the unknown keys and for err, the error that ended decoding, if any.
func (s *Source) withUnknownKeys(err error) error {
	problems := s.unknown.described
	if more := len(s.unknown.seen) - len(problems); more > 0 {
		problems = append(problems, fmt.Errorf("%s: unknown fields that are not listed: %d", s.file, more))
	}
	if err != nil {
		problems = append(problems, err)
	}
	switch len(problems) {
	case 0:
		return nil
	case 1:
		return problems[0]
	default:
		return failure.New(failure.KindSpecInvalid, errors.Join(problems...).Error(), yamlinput.ErrSeveral)
	}
}

// unknownField returns the error message for the key at the current path, which matches no struct field.
func (s *Source) unknownField(key string, value node, into reflect.Value, fields map[string]field) string {
	path := strings.TrimSuffix(string(s.path), Join("", key))
	message := fmt.Sprintf("%s has no field %q", displayPath(path), key)
	if explainer, ok := into.Addr().Interface().(Explainer); ok {
		if why := explainer.WhyNot(key); why != "" {
			return message + "; " + why
		}
	}
	known := slices.Sorted(maps.Keys(fields))
	if parents := parentsOf(key, known, into.Type(), fields); len(parents) > 0 {
		// A field of this level with a longer name is the likelier intention.
		if i := slices.IndexFunc(known, func(name string) bool { return strings.HasSuffix(name, "_"+key) }); i >= 0 {
			return fmt.Sprintf("%s; did you mean %q?", message, known[i])
		}
		message += "; set it under " + strings.Join(parents, " or ")
		if len(parents) == 1 {
			parent := into.Type().Field(fields[parents[0]].index).Type
			if example := longForm(parent, s.find(Join(path, parents[0])), key, value); example != "" {
				message += ", as in " + parents[0] + ": " + example
			}
		}
		return message
	}
	if near := nearest(key, known); near != "" {
		return fmt.Sprintf("%s; did you mean %q?", message, near)
	}
	if near, parent := nearestNested(key, known, into.Type(), fields); near != "" {
		return fmt.Sprintf("%s; did you mean %q under %s?", message, near, parent)
	}
	return message + "; its fields are " + strings.Join(known, ", ")
}

// longForm helps to move a key under a parent that is written as a [Shorthand], such as "model: NAME". Indenting the key
// there would be invalid YAML. longForm returns the parent's value as a mapping that includes the key, as in
// "{model: NAME, temperature: 0.2}". It returns "" if the parent is not written that way.
func longForm(parent reflect.Type, written location, key string, value node) string {
	if parent.Kind() == reflect.Pointer {
		parent = parent.Elem()
	}
	decoded := reflect.New(parent)
	short, hasShorthand := decoded.Interface().(Shorthand)
	if !hasShorthand || !written.exact || written.node.kind() != text {
		return ""
	}
	shorthand, _ := written.node.text()
	short.SetShorthand(shorthand)
	for name, field := range fieldsOf(parent) {
		if set := decoded.Elem().Field(field.index); shorthand != "" && set.Kind() == reflect.String && set.String() == shorthand {
			return fmt.Sprintf("{%s: %s, %s: %s}", name, inline(written.node), key, inline(value))
		}
	}
	return ""
}

// plainScalar matches text that needs no quotes within braces.
var plainScalar = regexp.MustCompile(`^\w[\w./-]*$`)

// inline formats a scalar for use within braces. A list or a mapping may be large, so it becomes an ellipsis.
func inline(n node) string {
	switch n.kind() {
	case text:
		written, _ := n.text()
		if n.isPlainText() && plainScalar.MatchString(written) {
			return written
		}
		return strconv.Quote(written)
	case mapping, list, null:
		return "…"
	default:
		return n.written()
	}
}

// parentsOf returns those of a struct's fields that have a field named key, which was probably not indented.
func parentsOf(key string, known []string, structure reflect.Type, fields map[string]field) (parents []string) {
	for _, name := range known {
		if _, found := innerFields(structure, fields[name])[key]; found {
			parents = append(parents, name)
		}
	}
	return parents
}

// innerFields returns the fields within one field of a struct, or nil if that is not a struct itself.
func innerFields(structure reflect.Type, outer field) map[string]field {
	inner := structure.Field(outer.index).Type
	if inner.Kind() == reflect.Pointer {
		inner = inner.Elem()
	}
	if inner.Kind() != reflect.Struct {
		return nil
	}
	return fieldsOf(inner)
}

// nearestNested is like [nearest] for a key that is both mistyped and one level too high. It also returns the field's parent.
func nearestNested(key string, known []string, structure reflect.Type, fields map[string]field) (near, parent string) {
	for _, name := range known {
		inner := slices.Sorted(maps.Keys(innerFields(structure, fields[name])))
		if near := nearest(key, inner); near != "" {
			return near, name
		}
	}
	return "", ""
}

// nearest returns the known name closest to a mistyped one, or "" if none is close. Two edits can turn a short word
// into an unrelated one, such as "port" into "cors", so short names allow only one.
func nearest(typed string, known []string) string {
	const limit, shortName = 2, 5
	best := ""
	distance := limit + 1
	for _, name := range known {
		d := spelling.Distance(normalizeName(typed), normalizeName(name), limit)
		isShort := min(len(typed), len(name)) <= shortName
		isClose := d < len(name)-1 && (d < limit || !isShort)
		if isClose && d < distance {
			best = name
			distance = d
		}
	}
	return best
}

// normalizeName removes the differences that users often get wrong: case, "-" and "_".
func normalizeName(name string) string {
	return strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name))
}
