package mcpwire_test

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// leniencies lists the go-sdk errors for responses that this package accepts, with the reason.
var leniencies = []struct{ refusal, why string }{
	{"malformed line in SSE stream", "a field needs no colon (WHATWG HTML, event streams)"},
	{"request terminated without response", "a line may end in CR alone, and an event have any name"},
	{"failed to decode event", "an event that is not a message is skipped"},
	{"invalid message version tag", "a result with our ID is accepted with any version tag"},
	{"unmarshaling jsonrpc message", "unused members and a byte order mark are ignored"},
	{"unsupported content type", "JSON without a content type is JSON"},
	{"unrecognized content type", "a block of an unknown type becomes a placeholder"},
	{"nil content", "an empty block becomes a placeholder"},
	{"illegal base64", "image data is not decoded"},
	{"cannot unmarshal", "a mistyped member does not fail the result"},
	{"invalid header field value", "a name that is invalid in a header is encoded"},
	{"context deadline exceeded", "our ID is accepted as a string"},
	{"unsupported InputRequest method", "only resultType marks an input request"},
	{"unexpected end of JSON input", "only resultType marks an input request"},
	{"panicked", "null in place of an object is tolerated"},
	{"EOF", "a reply without a result is skipped, and its stream is resumed"},
}

func lenient(refusal error, reply map[string]json.RawMessage) bool {
	if _, rpcErr := errors.AsType[*jsonrpc.Error](refusal); rpcErr && !hasErrorCode(reply["error"]) {
		return true // go-sdk fails on an error member that is not a JSON-RPC error
	}
	for _, l := range leniencies {
		if strings.Contains(refusal.Error(), l.refusal) {
			return true
		}
	}
	return false
}

// reply returns the reply in the scenario's response under a strict reading of the standards: complete JSON,
// terminated message events and the original ID. Each client tolerates different deviations, but both must
// accept this reply.
func (s *scenario) reply() map[string]json.RawMessage {
	texts := []string{s.answer}
	if strings.HasPrefix(s.media, "text/event-stream") && s.version != oldest {
		texts = dispatched(s.answer)
	}
	for _, text := range texts {
		var members map[string]json.RawMessage
		id := 0.0
		if json.Unmarshal([]byte(strings.ReplaceAll(text, "$ID", "4711")), &members) == nil && json.Unmarshal(members["id"], &id) == nil && id == 4711 {
			return members
		}
	}
	return nil
}

// dispatched returns the data of a stream's complete events. Events of other types get invalid data.
func dispatched(stream string) []string {
	blocks := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(stream), "\n\n")
	var events []string
	for _, block := range blocks[:len(blocks)-1] {
		var data []string
		for line := range strings.SplitSeq(block, "\n") {
			if value, ok := strings.CutPrefix(line, "data:"); ok {
				data = append(data, strings.TrimPrefix(value, " "))
			}
			if name, ok := strings.CutPrefix(line, "event:"); ok && strings.TrimSpace(name) != "message" {
				data = append(data, "of another kind")
			}
		}
		events = append(events, strings.Join(data, "\n"))
	}
	return events
}

// isFinalResult reports whether every revision must accept result as complete.
func isFinalResult(result json.RawMessage) bool {
	var members map[string]json.RawMessage
	kind := ""
	return json.Unmarshal(result, &members) == nil && members != nil &&
		(members["resultType"] == nil || json.Unmarshal(members["resultType"], &kind) == nil && (kind == "complete" || kind == ""))
}

// hasErrorCode reports whether an error has a JSON-RPC code. go-sdk treats a missing code as 0.
func hasErrorCode(fault json.RawMessage) bool {
	var members map[string]json.RawMessage
	code := int64(0)
	return json.Unmarshal(fault, &members) == nil && json.Unmarshal(members["code"], &code) == nil && string(members["code"]) != "null"
}

// hasEmptyText reports whether a block has empty text. go-sdk cannot distinguish that from missing text, for
// which this package shows a placeholder.
func hasEmptyText(result *mcp.CallToolResult) bool {
	return slices.ContainsFunc(result.Content, func(block mcp.Content) bool {
		switch block := block.(type) {
		case *mcp.TextContent:
			return block.Text == ""
		case *mcp.EmbeddedResource:
			return block.Resource == nil || block.Resource.Text == "" && len(block.Resource.Blob) == 0
		}
		return false
	})
}

// ambiguous reports whether an object repeats a name with a value that is not a scalar. The last value should
// win, but go-sdk merges in parts of the first.
func ambiguous(text string) bool {
	text = strings.ReplaceAll(regexp.MustCompile(`(?m)^data: ?`).ReplaceAllString(text, ""), "$ID", "1")
	start := strings.IndexByte(text, '{')
	if start < 0 {
		return false
	}
	decoder := json.NewDecoder(strings.NewReader(text[start:]))
	found := false
	var value func() bool
	value = func() bool {
		token, err := decoder.Token()
		opened, nested := token.(json.Delim)
		seen := make(map[string]bool)
		for nested && decoder.More() {
			name := ""
			if opened == '{' {
				token, err = decoder.Token()
				name, _ = token.(string)
			}
			plain := err == nil && value()
			found = found || opened == '{' && seen[name] && !plain
			seen[name] = true
			if err != nil {
				return false
			}
		}
		if nested {
			_, err = decoder.Token()
		}
		return !nested && token != nil && err == nil
	}
	value()
	return found
}

// sdkReadsAnnotations reports whether go-sdk finds a schema's annotations. It finds none if any type is not a
// string or any property is not a schema.
func sdkReadsAnnotations(schema any) bool {
	members, _ := schema.(map[string]any)
	_, isText := members["type"].(string)
	properties, isObject := members["properties"].(map[string]any)
	if members == nil || members["type"] != nil && !isText || members["properties"] != nil && !isObject {
		return false
	}
	for _, property := range properties {
		if !sdkReadsAnnotations(property) {
			return false
		}
	}
	return true
}

// decodeName decodes an Mcp-Name header. go-sdk does not encode names, even those that a header cannot carry.
func (s *scenario) decodeName(value string) string {
	if inner, ok := strings.CutPrefix(value, "=?base64?"); ok && value != s.tool {
		name, _ := base64.StdEncoding.DecodeString(strings.TrimSuffix(inner, "?="))
		value = string(name)
	}
	return strings.TrimSpace(value)
}

// isSDKError reports whether go-sdk, rather than the server, produced an error.
func isSDKError(e *jsonrpc.Error) bool {
	return slices.Contains([]string{"rejected by transport", "invalid request", "parse error"}, e.Message)
}

// validUTF8 replaces invalid UTF-8, as this package does and go-sdk does not.
func validUTF8(text string) string { return strings.Map(func(r rune) rune { return r }, text) }
