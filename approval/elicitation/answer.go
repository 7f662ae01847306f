package elicitation

import (
	"encoding/json"
	"fmt"
	"net/mail"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/failure"
)

// maxAnswerBytes limits the size of an answer.
const maxAnswerBytes = 1 << 20

// action is the user's response to a request.
type action string

const (
	accept  action = "accept"
	decline action = "decline"
	cancel  action = "cancel"
)

// Check validates an answer: a JSON object that maps each request's key to {"action": "accept",
// "content": {…}}, or to the action "decline" or "cancel" without content. It fails with
// failure.InvalidArguments, naming the field and the reason.
func Check(requests []Request, answer []byte) error {
	if len(answer) > maxAnswerBytes || !utf8.Valid(answer) {
		return invalidAnswer("it is not UTF-8, or has more than %d bytes", maxAnswerBytes)
	}
	members, err := membersOf(answer)
	if err != nil {
		return invalidAnswer("%v", err)
	}
	given := map[string]json.RawMessage{}
	for _, member := range members {
		if !slices.ContainsFunc(requests, func(request Request) bool { return request.Key == member.name }) {
			return invalidAnswer("%q was not requested; the keys are %s", member.name, keys(requests))
		}
		given[member.name] = member.value
	}
	for _, request := range requests {
		raw, there := given[request.Key]
		if !there {
			return invalidAnswer("%q is missing; it needs an action: accept, decline or cancel", request.Key)
		}
		if err := request.check(raw); err != nil {
			return err
		}
	}
	return nil
}

// Refusal returns an answer that declines every request.
func Refusal(requests []Request) json.RawMessage {
	answers := map[string]map[string]action{}
	for _, request := range requests {
		answers[request.Key] = map[string]action{"action": decline}
	}
	written, err := json.Marshal(answers)
	if err != nil {
		panic(err) // a map of strings always encodes
	}
	return written
}

func invalidAnswer(format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, "invalid answer: "+fmt.Sprintf(format, args...), nil)
}

func keys(requests []Request) string {
	names := make([]string, len(requests))
	for i, request := range requests {
		names[i] = strconv.Quote(request.Key)
	}
	return strings.Join(names, ", ")
}

func (r Request) check(raw json.RawMessage) error {
	members, err := membersOf(raw)
	if err != nil {
		return invalidAnswer("at %q, %v", r.Key, err)
	}
	var chosen action
	var content json.RawMessage
	for _, member := range members {
		switch {
		case member.name == "action" && json.Unmarshal(member.value, &chosen) == nil:
		case member.name == "content":
			content = member.value
		default:
			return invalidAnswer("%q has %q, which is not part of an answer", r.Key, member.name)
		}
	}
	switch {
	case chosen != accept && chosen != decline && chosen != cancel:
		return invalidAnswer("the action of %q must be accept, decline or cancel", r.Key)
	case (chosen != accept || r.URL != nil) && content != nil:
		return invalidAnswer("%q takes no content with that action", r.Key)
	case chosen != accept || r.URL != nil:
		return nil
	case content == nil:
		return invalidAnswer("%q is accepted without content", r.Key)
	}
	return r.checkContent(content)
}

// checkContent validates a form's content against its fields.
func (r Request) checkContent(content json.RawMessage) error {
	members, err := membersOf(content)
	if err != nil {
		return invalidAnswer("the content of %q cannot be read: %v", r.Key, err)
	}
	for _, member := range members {
		at := slices.IndexFunc(r.Fields, func(field Field) bool { return field.Name == member.name })
		if at < 0 {
			return invalidAnswer("%q has no field %q", r.Key, member.name)
		}
		if why := r.Fields[at].validate(member.value); why != "" {
			return invalidAnswer("the field %q of %q %s", member.name, r.Key, why)
		}
	}
	for _, field := range r.Fields {
		if field.Required && !slices.ContainsFunc(members, func(member member) bool { return member.name == field.Name }) {
			return invalidAnswer("the field %q of %q is missing", field.Name, r.Key)
		}
	}
	return nil
}

// validate returns why a value is invalid for the field, or "".
func (f Field) validate(raw json.RawMessage) string {
	switch f.Type {
	case Text:
		return f.validateText(raw)
	case Choice:
		var value string
		if isNull(raw) || json.Unmarshal(raw, &value) != nil || !f.hasOption(value) {
			return "must be one of " + f.listOptions()
		}
	case Choices:
		return f.validateChoices(raw)
	case Boolean:
		if text := string(raw); text != "true" && text != "false" {
			return "must be true or false"
		}
	default:
		return f.validateNumber(raw)
	}
	return ""
}

func (f Field) validateText(raw json.RawMessage) string {
	var value string
	if isNull(raw) || json.Unmarshal(raw, &value) != nil {
		return "must be a string"
	}
	fits := true
	switch f.Format {
	case "email":
		address, err := mail.ParseAddress(value)
		fits = err == nil && address.Address == value
	case "uri":
		parsed, err := url.Parse(value)
		fits = err == nil && parsed.IsAbs()
	case "date":
		_, err := time.Parse(time.DateOnly, value)
		fits = err == nil
	case "date-time":
		_, err := time.Parse(time.RFC3339, value)
		fits = err == nil
	}
	if !fits {
		return "must have the format " + f.Format
	}
	return f.checkRange(float64(utf8.RuneCountInString(value)), " characters")
}

func (f Field) validateNumber(raw json.RawMessage) string {
	var value float64
	if isNull(raw) || json.Unmarshal(raw, &value) != nil {
		return "must be a number"
	}
	if f.Type == Integer && !isInteger(value) {
		return "must be an integer"
	}
	return f.checkRange(value, "")
}

func (f Field) validateChoices(raw json.RawMessage) string {
	var values []string
	if isNull(raw) || json.Unmarshal(raw, &values) != nil {
		return "must be an array of strings"
	}
	for i, value := range values {
		if !f.hasOption(value) {
			return "may contain only " + f.listOptions()
		}
		if slices.Contains(values[:i], value) {
			return fmt.Sprintf("has %q twice", value)
		}
	}
	return f.checkRange(float64(len(values)), " choices")
}

// checkRange returns a message if size is outside the field's limits, and "" otherwise.
func (f Field) checkRange(size float64, unit string) string {
	switch {
	case f.AtLeast != nil && size < *f.AtLeast:
		return fmt.Sprintf("must be at least %v%s", *f.AtLeast, unit)
	case f.AtMost != nil && size > *f.AtMost:
		return fmt.Sprintf("must be at most %v%s", *f.AtMost, unit)
	default:
		return ""
	}
}

func (f Field) hasOption(value string) bool {
	return slices.ContainsFunc(f.Options, func(option Option) bool { return option.Value == value })
}

// listOptions formats the first few options for an error message.
func (f Field) listOptions() string {
	const maxListed = 12
	names := make([]string, 0, maxListed)
	for _, option := range f.Options[:min(len(f.Options), maxListed)] {
		names = append(names, strconv.Quote(option.Value))
	}
	if len(f.Options) > maxListed {
		names = append(names, "…")
	}
	return strings.Join(names, ", ")
}

func isNull(raw json.RawMessage) bool { return string(raw) == "null" }
