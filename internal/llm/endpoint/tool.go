package endpoint

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/model"
)

// ToolForm holds an API's constraints on tool definitions. The API rejects every request
// that violates them.
type ToolForm struct {
	// Schema is the JSON key under which the API expects a tool's input schema, such as "parameters".
	Schema string
	// LongestDescription is the maximum length of a description in characters; 0 means no limit.
	LongestDescription int
	// PlainProperties specifies that the API restricts the characters in top-level property
	// names.
	PlainProperties bool
}

// WriteTool writes the name, description and input schema of a tool as JSON members, without the enclosing braces. A
// schema that the API accepts is written byte for byte. WriteTool fails with [failure.ModelError] if the schema is
// invalid JSON.
//
// Where the API would reject the tool, the information moves to a place where the model still sees it. A description
// that is too long is truncated, and its full text becomes the schema's description. A schema with unsupported property
// names is appended to the description, and replaced by one without properties.
func (f ToolForm) WriteTool(body *bytes.Buffer, tool model.Tool) error {
	schema := []byte(tool.InputSchema)
	if len(schema) == 0 {
		schema = []byte(noProperties)
	}
	schema, err := compatibleSchema(schema)
	if err != nil {
		return failure.New(failure.KindModelError,
			fmt.Sprintf("the input schema of %s is not valid JSON and cannot be offered to the model", tool.Name), err)
	}
	description := tool.Description
	if f.PlainProperties && !plainProperties(schema) {
		description += "\n\nIts arguments are a JSON object of this schema: " + string(schema)
		schema = []byte(noProperties)
	}
	if f.LongestDescription > 0 && utf8.RuneCountInString(description) > f.LongestDescription {
		schema = prependDescription(schema, description)
		description = string([]rune(description)[:f.LongestDescription-1]) + "…"
	}
	body.WriteString(`"name":`)
	if err := Write(body, tool.Name); err != nil {
		return err
	}
	if description != "" {
		body.WriteString(`,"description":`)
		if err := Write(body, description); err != nil {
			return err
		}
	}
	body.WriteString(`,"` + f.Schema + `":`)
	body.Write(schema)
	return nil
}

// maxPropertyBytes limits a property name if [ToolForm.PlainProperties] is set.
const maxPropertyBytes = 64

func plainProperties(schema []byte) bool {
	var top struct {
		Properties map[string]json.RawMessage `json:"properties"`
	}
	_ = json.Unmarshal(schema, &top) // compatibleSchema returned an object
	for name := range top.Properties {
		if name == "" || len(name) > maxPropertyBytes || !IsPlain(string(bytes.ReplaceAll([]byte(name), []byte("."), nil))) {
			return false
		}
	}
	return true
}

// prependDescription returns schema with description inserted before the existing text of its top-level "description"
// keyword.
func prependDescription(schema []byte, description string) []byte {
	tree := rawjson.DecodeTree(schema)
	top, _ := tree.Root.(map[string]any) // compatibleSchema returned an object
	if own, _ := top["description"].(string); own != "" {
		description += "\n\n" + own
	}
	top["description"] = description
	return tree.Encode()
}

// maxNameBytes is the longest tool name that every API accepts. Offered tool names never exceed it.
const maxNameBytes = 64

// PlainName returns a form of a tool name that the APIs accept. A model may call a tool that does not exist, under a
// name such as "search web!". That call stays in the history, where the name would make the API reject every later
// request. So illegal characters become "_", and the name is cut to 64 bytes. The names of offered tools are unchanged.
func PlainName(name string) string {
	if name == "" {
		return "_"
	}
	plain := strings.Map(func(r rune) rune {
		if IsPlain(string(r)) {
			return r
		}
		return '_'
	}, name)
	return plain[:min(len(plain), maxNameBytes)]
}

// IsPlain reports whether text contains only ASCII letters, digits, "_" and "-", which are the characters that the APIs
// allow in call IDs and tool names.
func IsPlain(text string) bool {
	for _, r := range text {
		isLetter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		isDigit := '0' <= r && r <= '9'
		if !isLetter && !isDigit && r != '_' && r != '-' {
			return false
		}
	}
	return true
}

// Write encodes a value into a request's body, without the escapes that JSON
// inside HTML would need. It fails with [failure.ModelError].
func Write(body *bytes.Buffer, value any) error {
	if text, ok := value.(string); ok { // a stored thinking block has the digest of the request before it
		value = stable.JSONString(text)
	}
	encoder := json.NewEncoder(body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return failure.New(failure.KindModelError, "the request to the model cannot be written as JSON", err)
	}
	body.Truncate(body.Len() - 1) // the encoder's newline
	return nil
}

// WriteArguments writes the arguments of a call in the history. Endpoints accept only a JSON object there, but the
// model may have produced anything. Blank arguments become {}. Any other text that is not a JSON object becomes
// {"INVALID_JSON": text}, so that the model can still see what it wrote.
func WriteArguments(body *bytes.Buffer, raw string) error {
	switch arguments := strings.TrimSpace(raw); {
	case arguments == "":
		body.WriteString(`{}`)
	case strings.HasPrefix(arguments, "{") && isPortable([]byte(arguments)):
		body.WriteString(arguments)
	default:
		return Write(body, map[string]string{"INVALID_JSON": raw})
	}
	return nil
}

// isPortable reports whether data is JSON that an endpoint can decode.
func isPortable(data []byte) bool {
	return json.Valid(data) && utf8.Valid(data) && !rawjson.IsTooDeep(data)
}
