package mcpwire

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// CheckParamHeaders verifies, on the server side of a tool call, that the request's Mcp-Param headers have the same
// values as the arguments that the tool's schema marks with x-mcp-header (SEP-2243). arguments must be valid JSON. If
// the schema's annotations are invalid, as they may be for a tool of an older server, nothing is checked.
func CheckParamHeaders(header http.Header, schema, arguments []byte) error {
	if !bytes.Contains(schema, annotationName) {
		return nil
	}
	bindings, _ := bind(schema)
	for _, binding := range bindings {
		if !headerMatches(header[binding.field], valueAt(arguments, binding.path)) {
			return failure.New(failure.KindMcpHeaderMismatchError,
				fmt.Sprintf("header %s does not match argument %q", binding.field, strings.Join(binding.path, ".")), nil)
		}
	}
	return nil
}

func headerMatches(values []string, argument []byte) bool {
	want, mirrored := fieldValue(argument)
	if !mirrored || len(values) != 1 {
		return want == "" && len(values) == 0
	}
	got := values[0]
	if inner, ok := strings.CutPrefix(got, base64Begin); ok && strings.HasSuffix(inner, base64End) {
		decoded, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(inner, base64End))
		if err != nil {
			return false
		}
		got = string(decoded)
	}
	if argument[0] != '"' && !strings.HasPrefix(got, `"`) { // 42.0 equals 42
		got, _ = fieldValue([]byte(got))
	}
	return got == want
}

// RawError returns the server's JSON-RPC error object, with secrets redacted, so that the gateway can relay it to its
// client. It returns nil if the fault has no such error, or if the request may have been executed. It also returns nil
// for a header mismatch or an unsupported revision, which concern this connection and not the call.
func (f *Fault) RawError() []byte {
	e := f.Server
	if e == nil || f.Class != ClassRefused || f.sent {
		return nil
	}
	if code := e.modernCode(); code == codeHeaderMismatch || code == codeUnsupportedVersion {
		return nil
	}
	raw := rawjson.AppendQuoted(fmt.Appendf(nil, `{"code":%d,"message":`, e.Code), e.Message)
	if json.Valid(e.Data) && utf8.Valid(e.Data) {
		raw = rawjson.AppendMember(raw, "data", e.Data)
	}
	return append(raw, '}')
}
