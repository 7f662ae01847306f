package mcptest

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// addedSections matches the end of a system prompt that the runtime writes itself: the list of servers and the output
// format. Both are optional, so it matches every text.
var addedSections = regexp.MustCompile(`(?:(?:^|\n\n)Tool servers:(?:\n- .*)+)?` +
	`(?:(?:^|\n\n)When you have finished using tools, reply with only a JSON value .*\n.*)?$`)

// systemMessage joins the parts of a system prompt.
//
// For the sake of the prompt cache, some models get the caller's instructions as a second part. A test should see the same
// text for every model, so that part returns to its usual position, directly after the Spec's instructions.
func systemMessage(parts []string) ModelMessage {
	if len(parts) == 2 {
		stable, caller := parts[0], parts[1]
		at := addedSections.FindStringIndex(stable)[0]
		parts = []string{stable[:at], caller, strings.TrimPrefix(stable[at:], "\n\n")}
		parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
	}
	return ModelMessage{Role: "system", Content: strings.Join(parts, "\n\n")}
}

// joinChatSystem returns the raw JSON of a system message's list of parts in Chat Completions. If the list is split at a
// cache marker, the result has only the marked part, with the text that [systemMessage] returns.
func joinChatSystem(content gjson.Result) string {
	parts := content.Array()
	if len(parts) != 2 || !parts[0].Get("cache_control").Exists() {
		return content.Raw
	}
	joined := systemMessage([]string{parts[0].Get("text").Str, parts[1].Get("text").Str})
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)       // as in the runtime's requests
	_ = encoder.Encode(joined.Content) // encoding a string cannot fail
	return `[{"type":"text","text":` + strings.TrimSpace(text.String()) + `,"cache_control":` + parts[0].Get("cache_control").Raw + `}]`
}
