package endpoint

import (
	"bytes"
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// WriteArguments writes an earlier call's arguments as a JSON object, because endpoints
// reject any other value. Other text is wrapped in an object so that the model still sees
// it.
func WriteArguments(body *bytes.Buffer, raw string) error {
	switch arguments := strings.TrimSpace(raw); {
	case arguments == "":
		body.WriteString(`{}`)
	case strings.HasPrefix(arguments, "{") && json.Valid([]byte(arguments)) && utf8.ValidString(arguments):
		body.WriteString(arguments)
	default:
		return Write(body, map[string]string{"INVALID_JSON": raw})
	}
	return nil
}
