package psych

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/typeschema"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Scope identifies the tenant, and optionally the user, on whose behalf a Run executes. It has two fields:
//
//	psych.Scope{
//		Tenant:    "acme", // a customer of your product; required
//		Principal: "ann",  // one of the tenant's users or services; "" is the tenant itself
//	}
//
// Pass it to [Runtime.As]. Two Scopes that differ in either field share no Run and no connection.
type Scope = messages.Scope

// Version is a validated, immutable Spec, identified by the hash of its content.
type Version = spec.Version

// ParseSpec parses and validates a Spec, the definition of an agent, from YAML or JSON. Errors
// are of type [failure.SpecInvalid] and start with filename and a line number. To build a
// Spec in Go, use [spec.New].
func ParseSpec(filename string, data []byte) (Version, error) { return spec.Parse(filename, data) }

// ExactOutputSchema derives a value for [spec.Spec.OutputSchema] from T. It follows the rules of [NewTool], and also
// enforces the form of times, UUIDs, decimal numbers and base64. The model therefore repairs a response that [Output] could
// not decode, such as a date without a time, or would misread, such as null for a decimal.Decimal.
//
// A schema cannot express every rule of a type, so still check the error of [Output]. For example, 2.0 is a valid integer
// that encoding/json rejects. docs/reference/go.md lists the exceptions.
func ExactOutputSchema[T any]() (spec.JSON, error) {
	return derivedOutputSchema(typeschema.ExactOutput(reflect.TypeFor[T]()))
}

// OutputSchema derives a value for [spec.Spec.OutputSchema] from T, by the rules of [NewTool]. For a new Spec, prefer
// [ExactOutputSchema].
//
// The schema is part of a Spec's Version, so it stays the same across releases for every type that it describes
// usably. Such a schema can be less precise than a tool's: a time.Time has no format, and a map does not permit null.
func OutputSchema[T any]() (spec.JSON, error) {
	return derivedOutputSchema(typeschema.Output(reflect.TypeFor[T]()))
}

func derivedOutputSchema(schema json.RawMessage, err error) (spec.JSON, error) {
	if err != nil {
		return "", failure.New(failure.KindSpecInvalid, fmt.Sprintf("cannot derive an output schema: %v", err), err)
	}
	return spec.JSON(schema), nil
}
