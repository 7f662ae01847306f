package elicitation

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
)

// Type is the type of a field's value.
type Type string

// The field types. Choice selects one option, and Choices any number of them.
const (
	Text    Type = "text"
	Number  Type = "number"
	Integer Type = "integer"
	Boolean Type = "boolean"
	Choice  Type = "choice"
	Choices Type = "choices"
)

// Field is a field of a form.
type Field struct {
	// Name is the field's key in an answer.
	Name string
	// Title and Description are for display; both may be empty.
	Title, Description string
	Type               Type
	Required           bool
	// Format constrains a text: email, uri, date or date-time. It may be empty.
	Format string
	// Options lists the choices in order.
	Options []Option
	// Examples lists suggestions for a text, such as the options of ask_user. Any other text is valid too.
	Examples []string
	// Default is the server's suggested value as JSON, or nil. It may be invalid.
	Default json.RawMessage
	// AtLeast and AtMost limit a number, the length of a text or the number of choices; nil is no
	// limit.
	AtLeast, AtMost *float64
}

// Option is one choice of a field.
type Option struct {
	// Value is sent to the server. Title is for display and may be empty.
	Value, Title string
}

var errNoObject = errors.New("it is not a JSON object")

// schema is the JSON Schema of a field.
type schema struct {
	Type        string          `json:"type"`
	Title       string          `json:"title"`
	Description string          `json:"description"`
	Format      string          `json:"format"`
	Default     json.RawMessage `json:"default"`
	Examples    json.RawMessage `json:"examples"`
	Enum        []string        `json:"enum"`
	EnumNames   []string        `json:"enumNames"`
	OneOf       []option        `json:"oneOf"`
	AnyOf       []option        `json:"anyOf"`
	Items       *schema         `json:"items"`
	MinLength   *float64        `json:"minLength"`
	MaxLength   *float64        `json:"maxLength"`
	Minimum     *float64        `json:"minimum"`
	Maximum     *float64        `json:"maximum"`
	MinItems    *float64        `json:"minItems"`
	MaxItems    *float64        `json:"maxItems"`
}

type option struct {
	Const *string `json:"const"`
	Title string  `json:"title"`
}

// parseSchema returns the fields of a form, or why its schema is invalid.
func parseSchema(raw json.RawMessage) (fields []Field, why string) {
	var wire struct {
		Type       string          `json:"type"`
		Properties json.RawMessage `json:"properties"`
		Required   []string        `json:"required"`
	}
	if err := json.Unmarshal(raw, &wire); err != nil || wire.Type != "object" {
		return nil, "has no valid form schema"
	}
	var members []member
	if len(wire.Properties) > 0 {
		var err error
		if members, err = membersOf(wire.Properties); err != nil {
			return nil, "has invalid fields: " + err.Error()
		}
	}
	if len(members) > maxFields {
		return nil, fmt.Sprintf("has more than %d fields", maxFields)
	}
	for _, property := range members {
		field, why := parseField(property)
		if why != "" {
			return nil, fmt.Sprintf("has a field %q that %s", property.name, why)
		}
		field.Required = slices.Contains(wire.Required, property.name)
		fields = append(fields, field)
	}
	for _, name := range wire.Required {
		if !slices.ContainsFunc(fields, func(field Field) bool { return field.Name == name }) {
			return nil, fmt.Sprintf("requires a field %q that it does not have", name)
		}
	}
	return fields, ""
}

func parseField(property member) (Field, string) {
	var s schema
	if err := json.Unmarshal(property.value, &s); err != nil {
		return Field{}, "cannot be read: " + describeJSONError(err)
	}
	field := Field{Name: property.name, Title: s.Title, Description: s.Description}
	if len(s.Default) > 0 && string(s.Default) != "null" {
		field.Default = s.Default
	}
	why := field.setType(s)
	if field.Type == Text && (json.Unmarshal(s.Examples, &field.Examples) != nil || len(field.Examples) > maxChoices) {
		field.Examples = nil // an annotation cannot make a form invalid
	}
	switch {
	case why != "":
	case field.AtLeast != nil && field.AtMost != nil && *field.AtLeast > *field.AtMost:
		why = "has a minimum greater than its maximum"
	case len(field.Options) > maxChoices:
		why = fmt.Sprintf("has more than %d choices", maxChoices)
	}
	return field, why
}

// setType sets the field's type and constraints from s, or returns why s is unsupported.
func (f *Field) setType(s schema) (why string) {
	switch s.Type {
	case "string":
		f.Type = Text
		f.Format = s.Format
		f.AtLeast = s.MinLength
		f.AtMost = s.MaxLength
		if s.Enum == nil && s.OneOf == nil {
			return ""
		}
		f.Type = Choice
		f.Format = ""
		f.AtLeast = nil
		f.AtMost = nil
		f.Options, why = choicesOf(s.Enum, s.EnumNames, s.OneOf)
		return why
	case "number":
		f.Type = Number
		f.AtLeast = s.Minimum
		f.AtMost = s.Maximum
	case "integer":
		f.Type = Integer
		f.AtLeast = s.Minimum
		f.AtMost = s.Maximum
	case "boolean":
		f.Type = Boolean
	case "array":
		if s.Items == nil {
			return "is an array without an item schema"
		}
		f.Type = Choices
		f.AtLeast = s.MinItems
		f.AtMost = s.MaxItems
		f.Options, why = choicesOf(s.Items.Enum, s.Items.EnumNames, append(s.Items.AnyOf, s.Items.OneOf...))
		return why
	default:
		return "is not a string, number, boolean or enum"
	}
	return ""
}

func choicesOf(values, titles []string, titled []option) (options []Option, why string) {
	for i, value := range values {
		title := ""
		if i < len(titles) {
			title = titles[i]
		}
		options = append(options, Option{value, title})
	}
	for _, option := range titled {
		if option.Const == nil {
			return nil, "has a choice without a value"
		}
		options = append(options, Option{*option.Const, option.Title})
	}
	if len(options) == 0 {
		return nil, "has no choices"
	}
	return options, ""
}

// describeJSONError describes err without naming Go types.
func describeJSONError(err error) string {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Sprintf("%s cannot be a %s", wrong.Field, wrong.Value)
	}
	return "invalid JSON"
}

func isInteger(number float64) bool { return number == math.Trunc(number) && !math.IsInf(number, 0) }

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
				content[field.Name] = field.Default
				changed = true
			}
		}
	}
	if completed, err := json.Marshal(responses); changed && err == nil {
		return completed
	}
	return answer
}
