package schemacheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

const (
	// maxExplained limits the members whose reasons one error gives. It only names the others.
	maxExplained = 10
	// maxChecked limits the members that are validated one by one.
	maxChecked = 256
)

// Explain is like [Schema.Validate], but its error names every invalid or missing member of an object, where the
// validator stops at the first.
func (s *Schema) Explain(data []byte) error {
	err := s.Validate(data)
	if err == nil || errors.Is(err, ErrTooCostly) {
		return err
	}
	reasons := s.memberReasons(data, func(reason string) string { return strings.TrimPrefix(reason, "validating root: ") })
	if len(reasons) < 2 {
		return err
	}
	return errors.New(strings.Join(reasons, "; "))
}

var (
	// validatorPrefix matches what the validator puts before its reason: the paths of the schemas, and the keyword that failed.
	validatorPrefix = regexp.MustCompile(`^(validating \S+: )+([a-z][A-Za-z]*: )?`)
	// paddedLimit matches the limit at the end of a reason, which the validator prints with six decimals.
	paddedLimit = regexp.MustCompile(`\.\d{6}$`)
)

// inPlainWords removes from a reason what only a reader of the schema would understand.
func inPlainWords(reason string) string {
	reason = validatorPrefix.ReplaceAllString(reason, "")
	if paddedLimit.MatchString(reason) {
		return strings.TrimSuffix(strings.TrimRight(reason, "0"), ".")
	}
	return strings.Replace(reason, " Unicode code points, ", " characters, ", 1)
}

// ExplainToUser is like [Schema.Explain] for a user who has filled in a form, and has never seen the schema. An example
// of its error is `"amount": 900 is greater than 500`.
func (s *Schema) ExplainToUser(data []byte) error {
	err := s.Validate(data)
	if err == nil || errors.Is(err, ErrTooCostly) {
		return err
	}
	reasons := s.memberReasons(data, inPlainWords)
	if len(reasons) == 0 {
		return errors.New(inPlainWords(err.Error()))
	}
	return errors.New(strings.Join(reasons, "; "))
}

// RejectsMember reports whether the member of an object at a path of names is invalid, whatever the other members are.
func (s *Schema) RejectsMember(data []byte, path ...string) bool {
	var single any
	if json.Unmarshal(rawjson.Member(data, path...), &single) != nil {
		return false
	}
	for _, name := range slices.Backward(path) {
		single = map[string]any{name: single}
	}
	errs := s.validateAlone([]any{single}, len(path) > 1)
	return len(errs) > 0 && errs[0] != nil
}

// memberReasons describes each invalid or missing member of an object. It passes the validator's reasons through reword.
func (s *Schema) memberReasons(data []byte, reword func(string) string) (reasons []string) {
	var object map[string]any
	if json.Unmarshal(data, &object) != nil {
		return nil
	}
	names := slices.Sorted(maps.Keys(object))
	singles := make([]any, min(len(names), maxChecked))
	for i := range singles {
		singles[i] = map[string]any{names[i]: object[names[i]]}
	}
	for _, name := range requiredOf(s.resolved.Schema()) {
		if _, present := object[name]; !present && len(reasons) < maxChecked {
			reasons = append(reasons, fmt.Sprintf("%.80q is missing", name))
		}
	}
	for i, invalid := range s.validateAlone(singles, false) {
		if invalid != nil && len(reasons) < maxExplained {
			reasons = append(reasons, fmt.Sprintf("%.80q: %s", names[i], reword(oneLine(invalid.Error()))))
		} else if invalid != nil {
			reasons = append(reasons, fmt.Sprintf("%.80q is invalid", names[i]))
		}
	}
	return reasons
}

// requiredOf returns the members that every valid object has, sorted.
func requiredOf(root *jsonschema.Schema) (names []string) {
	for _, s := range reachable(root, func(s *jsonschema.Schema) []*jsonschema.Schema { return s.AllOf }) {
		names = append(names, s.Required...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// reachable returns root and the schemas that references and next lead to from there.
func reachable(root *jsonschema.Schema, next func(*jsonschema.Schema) []*jsonschema.Schema) []*jsonschema.Schema {
	schemas := []*jsonschema.Schema{root}
	seen := map[*jsonschema.Schema]bool{root: true, nil: true}
	for i := 0; i < len(schemas); i++ {
		for _, s := range append(slices.Clip(next(schemas[i])), (&budget{root: root}).find(schemas[i].Ref)) {
			if !seen[s] {
				schemas = append(schemas, s)
				seen[s] = true
			}
		}
	}
	return schemas
}

// validateAlone validates objects that each hold one member of a value, so it ignores which other members the schema
// requires. If nested is set, it also does so in inner objects. It returns nil if that is too costly.
func (s *Schema) validateAlone(singles []any, nested bool) []error {
	root := s.resolved.Schema().CloneSchemas()
	// The schema false, as in additionalProperties, is decoded as {"not": {}}, which removeUnsupported would weaken.
	closed := slices.DeleteFunc(subschemas(root), func(s *jsonschema.Schema) bool { return s.Not == nil || !reflect.ValueOf(*s.Not).IsZero() })
	removeUnsupported(root)
	for _, never := range closed {
		never.Not = &jsonschema.Schema{}
	}
	objects := reachable(root, func(s *jsonschema.Schema) []*jsonschema.Schema { return slices.Concat(s.AllOf, s.AnyOf) })
	if nested {
		objects = subschemas(root)
	}
	for _, object := range objects {
		if len(object.Required) > 0 { // {} stays invalid
			object.MinProperties = new(1)
		}
		object.Required = nil
		object.DependentRequired = nil
		object.DependencyStrings = nil
		object.DependentSchemas = nil
		object.DependencySchemas = nil
		if object.MinProperties != nil && *object.MinProperties > 1 {
			object.MinProperties = new(1)
		}
	}
	errs := make([]error, len(singles))
	walk := budget{root: root, steps: partialFactor * s.steps, relax: true}
	for i, single := range singles {
		walk.spellings = s.newSpellings()
		if !walk.visit(root, single, 0) {
			return nil
		}
		errs[i] = walk.spellings.err()
	}
	resolved, err := root.Resolve(nil)
	if err != nil {
		return nil
	}
	for i, single := range singles {
		if errs[i] == nil {
			errs[i] = resolved.Validate(single)
		}
	}
	return errs
}

// WithoutEmpty removes the members of an object, and of the objects in it, that are empty and invalid. It returns the
// rest and their paths, such as "filter.owner", or nil unless the rest is valid. The empty values are null, "", [] and {}.
func (s *Schema) WithoutEmpty(data []byte) (rest []byte, removed []string) {
	data = bytes.TrimSpace(data)
	if !rawjson.IsObject(data) || rawjson.CheckUnambiguous(data) != nil {
		return nil, nil
	}
	isCandidate := func(path []any, value []byte) bool {
		return len(path) > 0 && isEmpty(value) && !slices.ContainsFunc(path, func(key any) bool { _, index := key.(int); return index })
	}
	var singles []any
	rewrite(data, nil, func(path []any, value []byte) []byte {
		if isCandidate(path, value) && len(singles) < maxChecked {
			single := rawjson.Decode(value)
			for _, name := range slices.Backward(path) {
				single = map[string]any{fmt.Sprint(name): single}
			}
			singles = append(singles, single)
		}
		return value
	})
	errs := s.validateAlone(singles, true)
	rest = rewrite(data, nil, func(path []any, value []byte) []byte {
		if len(errs) == 0 || !isCandidate(path, value) {
			return value
		}
		if errs[0] != nil {
			removed = append(removed, fmt.Sprintf("%s"+strings.Repeat(".%s", len(path)-1), path...))
			value = nil
		}
		errs = errs[1:]
		return value
	})
	if removed == nil || s.Validate(rest) != nil {
		return nil, nil
	}
	return rest, removed
}

func isEmpty(value []byte) bool {
	if value[0] == '{' || value[0] == '[' {
		return rawjson.FirstByte(value[1:len(value)-1]) == 0
	}
	return string(value) == "null" || string(value) == `""`
}
