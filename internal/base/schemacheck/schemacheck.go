// Package schemacheck validates JSON against untrusted JSON Schemas at a bounded cost.
package schemacheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// MaxReason limits the length of a validation error, in runes.
const MaxReason = 400

// ErrTooCostly means that a value was not validated, because that could take too long.
var ErrTooCostly = errors.New("the value is too large or too complex to check against the schema")

// Schema is a compiled schema. It is safe for concurrent use.
type Schema struct {
	resolved *jsonschema.Resolved
	simple   *simple
	steps    int
	strict   bool
	// partial means that malformed keywords were removed from the schema.
	partial bool
	// divisors holds the values of multipleOf.
	divisors map[float64]bool
}

// Compile compiles a tool's input schema. The schema ignores the keywords that it cannot evaluate, or on which
// validators disagree for a value, and applies all others. It also rejects a name that differs from a property
// only in case, because some decoders, such as Go's, read it as that property.
// If some keywords are malformed, the result is [Schema.Partial].
func Compile(source []byte) (*Schema, error) {
	schema, err := compile(source, leniently)
	if err == nil || tooLarge(source) {
		return schema, err
	}
	repaired, ok := withoutMalformed(source)
	if !ok {
		return nil, err
	}
	return compile(repaired, partly)
}

// Partial reports whether the schema ignores malformed keywords, so that it may accept invalid arguments.
func (s *Schema) Partial() bool { return s.partial }

// compileMode selects what [compile] does with the keywords that the validator cannot evaluate.
type compileMode int

const (
	// strictly fails, and leniently ignores them.
	strictly compileMode = iota
	leniently
	// partly is like leniently, for a schema whose malformed keywords have been removed.
	partly
)

func tooLarge(source []byte) bool {
	return len(source) > maxSchemaBytes || bytes.Count(source, []byte{'{'}) > maxSubschemas
}

func compile(source []byte, mode compileMode) (*Schema, error) {
	strict := mode == strictly
	if tooLarge(source) {
		return nil, fmt.Errorf("it has more than %d bytes or %d objects", maxSchemaBytes, maxSubschemas)
	}
	var schema jsonschema.Schema
	if err := json.Unmarshal(source, &schema); err != nil {
		return nil, err
	}
	if err := translate(&schema); err != nil {
		return nil, err
	}
	if mode == partly { // under a keyword such as "not", a weaker subschema would reject more values
		removeUnsupported(&schema)
	}
	if !strict && spendOnPatterns(&schema, maxPatternCost) < 0 {
		removePatterns(&schema)
	}
	resolved, err := schema.Resolve(nil)
	if err != nil && !strict {
		removeUnsupported(&schema)
		resolved, err = schema.Resolve(nil)
	}
	if err != nil {
		return nil, err
	}
	compiled := &Schema{
		resolved: resolved,
		simple:   simplify(&schema, 0),
		steps:    maxSteps,
		strict:   strict,
		partial:  mode == partly,
		divisors: map[float64]bool{},
	}
	for _, sub := range subschemas(&schema) {
		if sub.MultipleOf == nil {
			continue
		}
		if *sub.MultipleOf <= 0 {
			return nil, errors.New("multipleOf must be greater than 0")
		}
		compiled.divisors[*sub.MultipleOf] = true
	}
	return compiled, nil
}

// CompileStrict compiles a schema for callers that must validate every value. It allows a higher validation
// cost than [Compile]. It rejects schemas that the validator cannot evaluate, such as those whose references
// form a loop.
func CompileStrict(source []byte) (*Schema, error) {
	if dialect := gjson.GetBytes(source, "$schema").Str; dialect != "" && !strings.Contains(dialect, "/draft-07/") && !strings.Contains(dialect, "/2020-12/") {
		return nil, errors.New("$schema must be draft-07 or draft 2020-12, or be left out")
	}
	schema, err := compile(source, strictly)
	if err != nil {
		return nil, err
	}
	schema.steps *= 32
	root := schema.resolved.Schema()
	if err := checkSupported(root); err != nil {
		return nil, err
	}
	if !(&budget{root: root, steps: maxSteps}).visit(root, nil, 0) {
		return nil, errors.New("its references form a loop")
	}
	return schema, nil
}

// Validate checks one JSON value. The error is [ErrTooCostly], or a single line of limited length.
func (s *Schema) Validate(data []byte) error {
	if !s.strict && rawjson.Valid(data) && s.simple.accepts(data) {
		return nil
	}
	var value any
	err := json.Unmarshal(data, &value)
	if err == nil {
		err = s.validate(value)
	}
	if errors.Is(err, ErrTooCostly) && !s.strict {
		err = s.validatePartly(value)
	}
	if err == nil || errors.Is(err, ErrTooCostly) {
		return err
	}
	return errors.New(oneLine(err.Error()))
}

func (s *Schema) validate(value any) error {
	resolved, err := s.withExactMultiples(value)
	if err != nil {
		return err
	}
	walk := budget{root: resolved.Schema(), steps: s.steps, spellings: s.newSpellings()}
	switch {
	case !walk.visit(walk.root, value, 0):
		return ErrTooCostly
	case walk.spellings.err() != nil:
		return walk.spellings.err()
	case walk.ambiguous && !s.strict:
		return s.validatePartly(value)
	default:
		return resolved.Validate(value)
	}
}

// oneLine shortens a reason, in which the validator repeats the value and the schema.
func oneLine(text string) string {
	const maxBytes = MaxReason * utf8.UTFMax
	cut := len(text) > maxBytes
	if cut {
		text = text[:maxBytes]
	}
	text = strings.ToValidUTF8(strings.Join(strings.Fields(withDecimals(text)), " "), "")
	if kept := truncate.Runes(text, MaxReason); cut || len(kept) < len(text) {
		return kept + "…"
	}
	return text
}
