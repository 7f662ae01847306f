package document

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// unknownField returns the error message for a key that matches no struct field.
func unknownField(key, path string, into reflect.Value, fields map[string]field) string {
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
		return message + "; set it under " + strings.Join(parents, " or ")
	}
	if near := nearest(key, known); near != "" {
		return fmt.Sprintf("%s; did you mean %q?", message, near)
	}
	return message + "; its fields are " + strings.Join(known, ", ")
}

// parentsOf returns those of a struct's fields that have a field named key, which was probably not indented.
func parentsOf(key string, known []string, structure reflect.Type, fields map[string]field) (parents []string) {
	for _, name := range known {
		inner := structure.Field(fields[name].index).Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if inner.Kind() != reflect.Struct {
			continue
		}
		if _, found := fieldsOf(inner)[key]; found {
			parents = append(parents, name)
		}
	}
	return parents
}

// nearest returns the known name closest to a mistyped one, or "" if none is close. Two edits can turn a short word
// into an unrelated one, such as "port" into "cors", so short names allow only one.
func nearest(typed string, known []string) string {
	const limit, shortName = 2, 5
	best, distance := "", limit+1
	for _, name := range known {
		d := editDistance(normalizeName(typed), normalizeName(name), limit)
		if d < distance && d < len(name)-1 && (d < limit || min(len(typed), len(name)) > shortName) {
			best, distance = name, d
		}
	}
	return best
}

// normalizeName removes the differences that users often get wrong: case, "-" and "_".
func normalizeName(name string) string {
	return strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name))
}

// editDistance returns the number of insertions, deletions, substitutions and transpositions that turn a into
// b, or limit+1 if it exceeds limit.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) > limit || len(b)-len(a) > limit {
		return limit + 1
	}
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		before, last, row = last, row, before
		row[0] = i
		for j := 1; j <= len(b); j++ {
			same := 1
			if a[i-1] == b[j-1] {
				same = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+same)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
	}
	return min(row[len(b)], limit+1)
}
