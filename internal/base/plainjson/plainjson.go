// Package plainjson encodes JSON that people and models read, and that is never embedded in HTML.
package plainjson

import (
	"bytes"
	"encoding/json"
)

// Marshal is like [json.Marshal], but does not escape <, > and &.
func Marshal(value any) ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSpace(out.Bytes()), err
}
