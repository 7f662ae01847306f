package terminal

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/elicitation"
	"github.com/psych-systems/psych-go/journal"
)

// asks tells what a server asks for, all of it: whoever answers must have seen it.
func (s *Transcript) asks(wait journal.Suspended) []string {
	if wait.Input == nil {
		return nil
	}
	requests, err := elicitation.Parse(wait.Input.Requests)
	if err != nil {
		return s.tell(s.paint.bad, "asks", "invalid input request: "+err.Error())
	}
	var lines []string
	for _, request := range requests {
		lines = append(lines, s.tell(s.paint.doubt, "asks", fmt.Sprintf("%q, for the server %s: %s", request.Key, wait.Server, request.Message))...)
		lines = append(lines, s.page(request)...)
		for _, field := range request.Fields {
			lines = append(lines, s.beneath("- "+describe(field))...)
		}
	}
	// It is typed as it is: no space in it is moved or lost.
	return append(lines, s.label(s.paint.quiet, "answer")+"for example", indent+string(EscapeJSON([]byte(answerTo(requests)))))
}

// page tells a page to visit, in full, and its host apart.
func (s *Transcript) page(request elicitation.Request) []string {
	if request.URL == nil {
		return nil
	}
	lines := append(s.beneath("visit, if you trust "+request.URL.Host+":"), s.beneath(request.URL.String())...)
	if request.Punycode() {
		lines = append(lines, indent+s.paint.bad("this host name has non-ASCII characters and may imitate another"))
	}
	return lines
}

// describe tells a field in one line.
func describe(field elicitation.Field) string {
	kind := map[elicitation.Type]string{
		elicitation.Text: "text", elicitation.Number: "number", elicitation.Integer: "whole number",
		elicitation.Boolean: "true or false", elicitation.Choice: "one of", elicitation.Choices: "any of",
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
		about = append(about, "suggested: "+string(field.Default))
	}
	if field.Required {
		about = append(about, "required")
	}
	text := field.Name + ": " + strings.Join(about, "; ")
	for _, said := range []string{field.Title, field.Description} {
		if said != "" {
			text += " - " + said
		}
	}
	return text
}

func bounds(field elicitation.Field) (told []string) {
	unit := map[elicitation.Type]string{elicitation.Text: " characters", elicitation.Choices: " items"}[field.Type]
	if field.AtLeast != nil {
		told = append(told, fmt.Sprintf("at least %v%s", *field.AtLeast, unit))
	}
	if field.AtMost != nil {
		told = append(told, fmt.Sprintf("at most %v%s", *field.AtMost, unit))
	}
	return told
}

// answerTo is the shape of an answer.
func answerTo(requests []elicitation.Request) string {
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
		panic(err) // of texts and what came as JSON
	}
	return string(written)
}

func example(field elicitation.Field) any {
	switch {
	case len(field.Default) > 0:
		return field.Default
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
