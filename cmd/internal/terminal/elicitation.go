package terminal

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/journal"
)

// inputRequests formats a server's input requests. It omits nothing, because the user must see all of what
// they answer.
func (s *Transcript) inputRequests(wait journal.Suspended) []string {
	if wait.Input == nil || wait.ForClient() {
		return nil
	}
	requests, err := elicitation.Parse(wait.Input.Requests)
	if err != nil {
		return s.labelled(s.paint.bad, "asks", "invalid input request: "+err.Error())
	}
	var lines []string
	if IsQuestion(wait, requests) {
		lines = s.question(requests[0])
		if s.Inline {
			return lines
		}
	} else {
		lines = s.forms(wait, requests)
	}
	// The example is not wrapped, so that it can be copied exactly.
	return append(lines, s.label(s.paint.dim, "answer")+"for example", indent+visible.Arguments(exampleAnswer(requests)))
}

// IsQuestion reports whether a wait, with its parsed requests, is a call of ask_user. It then has one request with
// one field.
func IsQuestion(wait journal.Suspended, requests []elicitation.Request) bool {
	return waitkind.Of(wait).Kind == waitkind.Question && len(requests) == 1 && len(requests[0].Fields) == 1
}

// question formats the question of ask_user and numbers its options.
func (s *Transcript) question(request elicitation.Request) []string {
	lines := s.prose(s.paint.warning, "asks", PrintableLines(request.Message))
	for i, option := range Options(request.Fields[0]) {
		lines = append(lines, s.indentedWords(proseWords(fmt.Sprintf("%d. %s", i+1, option)))...)
	}
	return lines
}

// Options returns the options of ask_user. They are the field's examples, or its choices if an older version asked.
func Options(field elicitation.Field) []string {
	options := slices.Clone(field.Examples)
	for _, option := range field.Options {
		options = append(options, option.Value)
	}
	return options
}

func (s *Transcript) forms(wait journal.Suspended, requests []elicitation.Request) (lines []string) {
	asker := "the agent"
	if wait.Server != "" {
		asker = "the server " + wait.Server
	}
	for _, request := range requests {
		lines = append(lines, s.prose(s.paint.warning, "asks", fmt.Sprintf("%q, for %s: %s", request.Key, asker, PrintableLines(request.Message)))...)
		lines = append(lines, s.urlRequest(request)...)
		for _, field := range request.Fields {
			lines = append(lines, s.indentedWords(proseWords("- "+describe(field)))...)
		}
	}
	return lines
}

// urlRequest formats the URL that a request asks the user to visit, and shows its host separately.
func (s *Transcript) urlRequest(request elicitation.Request) []string {
	if request.URL == nil {
		return nil
	}
	lines := append(s.indented("visit, if you trust "+request.URL.Host+":"), s.indented(request.URL.String())...)
	if request.Punycode() {
		lines = append(lines, indent+s.paint.bad("this host name has non-ASCII characters and may imitate another"))
	}
	return lines
}

// describe formats a form field as one line.
func describe(field elicitation.Field) string {
	kind := map[elicitation.Type]string{
		elicitation.Text:    "text",
		elicitation.Number:  "number",
		elicitation.Integer: "whole number",
		elicitation.Boolean: "true or false",
		elicitation.Choice:  "one of",
		elicitation.Choices: "any of",
	}[field.Type]
	var options []string
	for _, option := range field.Options {
		text := fmt.Sprintf("%q", option.Value)
		if option.Title != "" {
			text += " (" + option.Title + ")"
		}
		options = append(options, text)
	}
	if len(options) > 0 {
		kind += " " + strings.Join(options, ", ")
	}
	about := []string{kind}
	if field.Format != "" {
		about = append(about, "format "+field.Format)
	}
	about = append(about, bounds(field)...)
	if len(field.Default) > 0 {
		about = append(about, "suggested: "+visible.Arguments(field.Default))
	}
	if field.Required {
		about = append(about, "required")
	}
	text := field.Name + ": " + strings.Join(about, "; ")
	for _, label := range []string{field.Title, field.Description} {
		if label != "" {
			text += " - " + label
		}
	}
	return text
}

func bounds(field elicitation.Field) (limits []string) {
	unit := map[elicitation.Type]string{elicitation.Text: " characters", elicitation.Choices: " items"}[field.Type]
	if field.AtLeast != nil {
		limits = append(limits, fmt.Sprintf("at least %v%s", *field.AtLeast, unit))
	}
	if field.AtMost != nil {
		limits = append(limits, fmt.Sprintf("at most %v%s", *field.AtMost, unit))
	}
	return limits
}

func exampleAnswer(requests []elicitation.Request) []byte {
	type one struct {
		Action  string         `json:"action"`
		Content map[string]any `json:"content,omitzero"`
	}
	answer := map[string]one{}
	for _, request := range requests {
		given := one{Action: "accept"}
		if request.URL == nil {
			given.Content = map[string]any{}
		}
		for _, field := range request.Fields {
			given.Content[field.Name] = example(field)
		}
		answer[request.Key] = given
	}
	written, err := json.Marshal(answer)
	if err != nil {
		panic(err) // the values are strings or were parsed from JSON
	}
	return written
}

func example(field elicitation.Field) any {
	switch {
	case len(field.Default) > 0:
		return field.Default
	case len(field.Examples) > 0:
		return field.Examples[0]
	case field.Type == elicitation.Boolean:
		return true
	case field.Type == elicitation.Choice:
		return field.Options[0].Value
	case field.Type == elicitation.Choices:
		count := 1
		if field.AtLeast != nil {
			count = min(max(int(*field.AtLeast), 0), len(field.Options))
		}
		chosen := make([]string, count)
		for i := range chosen {
			chosen[i] = field.Options[i].Value
		}
		return chosen
	case field.Type == elicitation.Number, field.Type == elicitation.Integer:
		if field.AtLeast != nil {
			return *field.AtLeast
		}
		return 0
	default:
		return "…"
	}
}
