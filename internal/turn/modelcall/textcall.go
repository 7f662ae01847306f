package modelcall

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// A server without the right parser passes a model's tool call on as text. The runtime never executes such text,
// because a model may also be quoting it from a document or a tool's result.
const (
	textCallFeedback = "Your last reply was a tool call written as text, so no tool was called. " +
		"Call the tool through the tool-calling interface, or answer without it."
	textCallWarning = "the model wrote a tool call as text, so no tool was called; " +
		"check that the model supports tool calling, that its server has the matching tool-call parser, " +
		"and that the chat template renders tool calls"

	// callMarker is a regular expression for the markup with which chat templates start a tool call. It matches a tag
	// whose name refers to a call, with any namespace and attributes, as in <tool_call id="1">, <minimax:tool_call> or
	// <function=lookup>. It also matches special tokens such as <|tool_calls_begin|> and [TOOL_CALLS], a code block
	// labelled tool_call or tool_code, and "[Called the tool ", which is how earlier calls appear in a history that is
	// sent as text.
	callMarker = `<([\w-]+:)?(` + callName + attributes + `|(function|invoke|tool)(=|\s[^<>]*\bname\s*=))|<[|｜](DSML|python_tag|` + callName + `)|` +
		`\[` + callName + `\]|(<\|start\|>assistant)?<\|channel\|>\w+ to=|` + "```tool_(code|call)" + `|\[Called the tool `
	// attributes is a regular expression for the rest of a tag after its name: any attributes, and the closing ">".
	attributes = `(?:\s[^<>]*)?>`
	callName   = `(\w+_)?((tool|function).?(call|use|request)|use_\w*tool)\w*`
)

var (
	leadingCall = lazyregexp.New(`(?i)^(` + callMarker + `)`)
	// laterCall matches callMarker within a text, at the start of a line or after the end of a sentence.
	laterCall = lazyregexp.New(`(?i)(\n|[.:!] ?)(` + callMarker + `)`)
	// proseAfterCall matches the end of a call, and the first letter of a paragraph after it.
	proseAfterCall = lazyregexp.New(`(</[^<>]*>|[\]}]|` + "```" + `)[ \t\r]*\n\s*\n\pL`)
	// leadingTag matches a whole text that is one element, and captures the name and attributes of its first tag.
	leadingTag = lazyregexp.New(`(?s)^<(?:[\w-]+:)?([\w-]+)([^<>]*)(?:/>|>.*</[\w:-]+>)$`)
	// functionCall matches a whole text such as [lookup(id=7)], and captures the name.
	functionCall = lazyregexp.New(`(?s)^\[([\w-]+)\(.*\)\]$`)
)

// wroteCallAsText reports whether a.response has no real tool calls, but its text appears to be one. The Run would
// otherwise take that text for the model's final response.
func (a *attempt) wroteCallAsText() bool {
	response := &a.response
	tools := a.request.Tools
	if len(response.ToolCalls) > 0 || response.Cut != "" || response.Refusal != "" {
		return false
	}
	if len(tools) == 0 && !slices.ContainsFunc(a.request.Messages, func(m model.Message) bool { return len(m.ToolCalls) > 0 }) {
		return false
	}
	return isMarkedCall(response.Text, tools) || (a.step.Spec.OutputSchema == "" && isBareCall(strings.TrimSpace(response.Text), tools))
}

// isMarkedCall reports whether text starts or ends with a call in a chat template's markup, such as
// <tool_call>…</tool_call>. A model may also be explaining that markup to the user. Markup therefore counts only outside
// closed code, and a call after other text only if it names one of tools.
func isMarkedCall(text string, tools []model.Tool) bool {
	_, found := cutMarkedCall(text, tools)
	return found
}

// cutMarkedCall returns the text before the call that [isMarkedCall] finds, and reports whether there is such a call. If
// not, it returns "".
func cutMarkedCall(text string, tools []model.Tool) (before string, found bool) {
	text = strings.TrimRight(text, whiteSpace)
	if rest := strings.TrimLeft(text, whiteSpace); leadingCall.MatchString(rest) {
		return "", !isIndented(text[:len(text)-len(rest)]) || isOnlyMarkup(rest)
	}
	if text == "" || !strings.ContainsAny(text[len(text)-1:], ">]}`") {
		return "", false
	}
	markers := laterCall.FindAllStringSubmatchIndex(text, -1)
	if markers == nil {
		return "", false
	}
	code := closedCodeIn(text)
	for _, at := range markers {
		start := at[4] // of the second group, the markup
		if code.contains(start) {
			continue
		}
		namesTool := slices.ContainsFunc(tools, func(tool model.Tool) bool { return strings.Contains(text[start:], tool.Name) })
		if !namesTool || isIndented(text[:start]) {
			break
		}
		return strings.TrimRight(text[:start], whiteSpace), true
	}
	return "", false
}

// isOnlyMarkup reports whether a text that starts with a call has no prose after it. An indented call with an explanation
// is an example. Without one it is a call, whose indentation comes from the model's chat template.
func isOnlyMarkup(text string) bool {
	endsWithMarkup := strings.ContainsAny(text[len(text)-1:], ">]}") || strings.HasSuffix(text, "```")
	return endsWithMarkup && !proseAfterCall.MatchString(text)
}

// isBareCall reports whether text is nothing but a call of one of tools without a known marker, such as
// {"name": "lookup", "arguments": {}} or [lookup(id=7)], or an element that names the tool, such as <lookup id="7"/> or
// <action name="lookup"></action>.
func isBareCall(text string, tools []model.Tool) bool {
	var name string
	if match := functionCall.FindStringSubmatch(text); match != nil {
		name = match[1]
	} else if tag := leadingTag.FindStringSubmatch(text); tag != nil {
		return slices.ContainsFunc(tools, func(tool model.Tool) bool {
			return tag[1] == tool.Name || strings.Contains(strings.ReplaceAll(tag[2], "'", `"`), `="`+tool.Name+`"`)
		})
	} else if text != "" && strings.ContainsAny(text[:1], "{[`") && strings.ContainsAny(text[len(text)-1:], "}]`") {
		call := gjson.Parse(string(Output(text)))
		for _, wrapper := range []string{"tool_calls", "0", "function"} {
			if inner := call.Get(wrapper); inner.Type == gjson.JSON {
				call = inner
			}
		}
		// A call has a name and arguments. So does a tool's definition that the model quotes, but that also has a
		// description.
		if (call.Get("arguments").Exists() || call.Get("parameters").Exists()) && !call.Get("description").Exists() {
			name = call.Get("name").Str
		}
	}
	return name != "" && slices.ContainsFunc(tools, func(tool model.Tool) bool { return tool.Name == name })
}

// requestRealCall discards the response and requests another. The same request would often get the same response,
// so this one also has the discarded text and a correction. Neither becomes part of the conversation.
//
// If the second request fails permanently, the first response is kept, because the error would hide the cause.
func (a *attempt) requestRealCall(ctx context.Context) error {
	messages := a.request.Messages
	first := a.response
	a.request.Messages = append(slices.Clip(messages),
		model.Message{Role: model.RoleAssistant, Text: first.Text}, model.Message{Role: model.RoleUser, Text: textCallFeedback})
	a.discardResponse()
	err := a.stream(ctx)
	a.request.Messages = messages
	if err != nil {
		_, overflow := errors.AsType[*model.ContextOverflow](err)
		if overflow || provider.IsStop(err) || failure.KindOf(err) != failure.KindModelError || outageOf(err, "") != nil {
			return err
		}
		first.Usage = model.Usage{} // it was counted when the response was discarded
		warning.Add(&first, warning.CallAsText.New(a.subject()+": correction", "the request for a real tool call failed: %v", err))
		a.response = first
		a.show(first.Text)
	}
	if a.wroteCallAsText() {
		warning.Add(&a.response, warning.CallAsText.New(a.subject(), textCallWarning))
	}
	return nil
}
