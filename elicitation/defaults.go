package elicitation

import "encoding/json"

// WithDefaults returns answer with the server's default for each field that an accepted form
// omits. It ignores invalid defaults. The answer must have passed [Check].
func WithDefaults(requests []Request, answer json.RawMessage) json.RawMessage {
	var responses map[string]struct {
		Action  action                     `json:"action"`
		Content map[string]json.RawMessage `json:"content,omitzero"`
	}
	if json.Unmarshal(answer, &responses) != nil {
		return answer
	}
	changed := false
	for _, request := range requests {
		content := responses[request.Key].Content
		for _, field := range request.Fields {
			if content != nil && content[field.Name] == nil && field.Default != nil && field.validate(field.Default) == "" {
				content[field.Name], changed = field.Default, true
			}
		}
	}
	if completed, err := json.Marshal(responses); changed && err == nil {
		return completed
	}
	return answer
}
