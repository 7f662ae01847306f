package run

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/offer"
)

type compiledSchema struct {
	source json.RawMessage
	// schema is nil if source is invalid or too large. Only the server validates the arguments then.
	schema *schemacheck.Schema
}

// check returns [failure.InvalidArguments] if the arguments do not match the tool's schema. Validation that
// would be too expensive is left to the server.
func (c caches) check(key cacheKey, tool offer.Tool, arguments json.RawMessage) error {
	schema := c.schema(key, tool.InputSchema)
	if schema == nil {
		return nil
	}
	if err := schema.Validate(arguments); err != nil && !errors.Is(err, schemacheck.ErrTooCostly) {
		return failure.New(failure.KindInvalidArguments,
			fmt.Sprintf("the arguments of %s do not match its input schema: %s", tool.Public, err), err)
	}
	return nil
}

// schema returns the compiled form of source, from the cache unless the source has changed.
func (c caches) schema(key cacheKey, source json.RawMessage) *schemacheck.Schema {
	known, found := c.schemas.Get(key)
	if !found || !bytes.Equal(known.source, source) {
		known = compiledSchema{source: bytes.Clone(source)} // source may point into a whole tool list
		known.schema, _ = schemacheck.Compile(source)
		c.schemas.Put(key, known, entryOverhead*(1+bytes.Count(source, []byte{'{'}))+4*len(source))
	}
	return known.schema
}
