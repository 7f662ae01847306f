package strictyaml

import (
	"fmt"
	"maps"
	"strconv"

	"github.com/goccy/go-yaml/ast"

	"github.com/psych-systems/psych-go/failure"
)

// Source is a decoded document. It maps paths to line numbers. It is not safe for concurrent use.
type Source struct {
	file   string
	body   node
	limits limits
	// path locates the value that is being decoded. All values share this buffer, because a string for each would take
	// the product of a list's length and its path's.
	path []byte
	// expand is nil if strings are taken literally.
	expand func(path, value string) (string, error)
	// hidden holds the results of expand, which may be secrets.
	hidden  []string
	unknown unknownKeys
	// indexes holds the children of the large lists and mappings that were searched, so that locating a problem for each
	// child does not take quadratic time.
	indexes map[nodeID]map[string]location
}

// nodeID identifies a node within its document.
type nodeID struct {
	yaml   ast.Node
	offset int
}

// Decode decodes one document into a pointer to a struct, a map with string keys, a slice
// or any. It fails with [failure.SpecInvalid], and the target is then undefined.
//
// Struct fields are named by their yaml tags. A field may also be a string, bool, int,
// float64, [time.Duration] ("90s", "7d"), a type with an UnmarshalText method, a [Shorthand],
// or a pointer to one of these. An integer whose name ends in "_bytes" accepts a unit
// ("16MiB"), and any integer may be written as 12.0 or 1e3. A top-level struct ignores "$schema" and keys that start with "x-".
//
// An omitted or null field keeps its value, so defaults can be set beforehand. The tag option
// nonnull rejects null. A blank value is null, except where it could also mean [] or {} with
// a different effect: it is rejected for a pointer to a struct, and for a list. The tag blank:"ok" or
// blank:"no" overrides that. The error advises [] for a list, unless the tag blank:"all" says that an
// empty list permits everything. A string with the tag number:"ok" also accepts a number, as it is written.
func Decode(file string, data []byte, into any) (*Source, error) {
	return DecodeExpanding(file, data, into, nil)
}

// DecodeExpanding is like [Decode], but passes each string value through expand first. Keys
// and comments are not expanded, and a result cannot change the document's structure.
// Errors show [redacted] in place of an expanded value.
func DecodeExpanding(file string, data []byte, into any, expand func(path, value string) (string, error)) (*Source, error) {
	return decodeWithin(limits{bytes: maxBytes, keys: maxKeys}, file, data, into, expand)
}

// DecodeLarge is like [DecodeExpanding], but accepts [LargeSize] bytes and 500,000 keys instead of
// 1 MiB and 20,000. Parsing time grows with the square of a mapping's size, so use it only for
// trusted files. expand may be nil.
func DecodeLarge(file string, data []byte, into any, expand func(path, value string) (string, error)) (*Source, error) {
	return decodeWithin(limits{bytes: LargeSize, keys: maxLargeKeys}, file, data, into, expand)
}

func newSource(within limits, file string, expand func(path, value string) (string, error)) *Source {
	return &Source{
		file:    file,
		limits:  within,
		path:    []byte(root),
		expand:  expand,
		unknown: unknownKeys{seen: map[position]bool{}},
		indexes: map[nodeID]map[string]location{},
	}
}

func decodeWithin(within limits, file string, data []byte, into any, expand func(path, value string) (string, error)) (*Source, error) {
	source := newSource(within, file, expand)
	if err := source.read(data); err != nil {
		return nil, err
	}
	if err := source.withUnknownKeys(source.decode(into)); err != nil {
		return nil, err
	}
	return source, nil
}

// Invalid returns an error located at a path such as $.servers[0].name, or at its nearest
// existing parent. Use [Join] for arbitrary keys.
func (s *Source) Invalid(path, format string, args ...any) error {
	return s.lineError(s.find(path).at.line, nil, format, args...)
}

// Has reports whether the document has a non-null value at a path.
func (s *Source) Has(path string) bool {
	found := s.find(path)
	return found.exact && found.node.kind() != null
}

// Mentions reports whether the document has a key at a path, even if its value is blank or null.
func (s *Source) Mentions(path string) bool { return s.find(path).exact }

// location is the result of looking up a path.
type location struct {
	node node
	at   position
	// exact is false if node is only the path's nearest existing parent.
	exact bool
}

// find returns the node at path, or its nearest existing parent.
func (s *Source) find(path string) location {
	found := location{node: s.body, at: s.body.position(), exact: true}
	for _, step := range steps(path) {
		next := s.child(found.node, step)
		if !next.exact {
			found.exact = false
			return found
		}
		found = next
	}
	return found
}

// child returns the value at a key or index of parent, or the zero location.
func (s *Source) child(parent node, step string) location {
	if !parent.isLarge() {
		for name, found := range parent.children {
			if name == step {
				return found
			}
		}
		return location{}
	}
	id := nodeID{parent.yaml, parent.offset}
	if s.indexes[id] == nil {
		s.indexes[id] = maps.Collect(parent.children)
	}
	return s.indexes[id][step]
}

// children yields the values of a mapping by their keys, or the elements of a list by their indexes. The position of a
// mapping's value is that of its key.
func (n node) children(yield func(step string, found location) bool) {
	if n.kind() == mapping {
		for key, value := range n.entries {
			name, ok := key.text()
			if ok && !yield(name, location{node: value, at: key.position(), exact: true}) {
				return
			}
		}
	}
	if n.kind() == list {
		i := 0
		for element := range n.elements {
			if !yield(strconv.Itoa(i), location{node: element, at: element.position(), exact: true}) {
				return
			}
			i++
		}
	}
}

// errorAt returns an error located at a node.
func (s *Source) errorAt(n node, format string, args ...any) error {
	return s.lineError(n.position().line, nil, format, args...)
}

func (s *Source) lineError(line int, cause error, format string, args ...any) error {
	message := fmt.Sprintf(format, args...)
	if safe := s.redact(message); safe != message {
		message = safe
		cause = nil
	}
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf("%s:%d: %s", s.file, max(line, 1), message), cause)
}

// Problem is a validation error in a document.
type Problem struct {
	// Path locates the value, such as $.servers[0].name.
	Path string
	// Sentence is the error message.
	Sentence string
}

// Problems is an unordered list of validation errors.
type Problems []Problem

// Add records a problem at a path.
func (p *Problems) Add(path, format string, args ...any) {
	*p = append(*p, Problem{Path: path, Sentence: fmt.Sprintf(format, args...)})
}

// First returns the problem that appears earliest in the document, or nil. Ties go to the one
// added first. Only one is reported because the others may be its consequences.
func (s *Source) First(problems Problems) error {
	if len(problems) == 0 {
		return nil
	}
	first := problems[0]
	at := s.find(problems[0].Path).at
	for _, problem := range problems[1:] {
		if here := s.find(problem.Path).at; here.before(at) {
			first = problem
			at = here
		}
	}
	return s.Invalid(first.Path, "%s", first.Sentence)
}
