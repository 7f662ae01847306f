package client

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/model"
)

// A message with Parts has its text twice, and a client sends that of Parts. A program's port may have changed only Text, as
// to mask a card number. It must not send the number after all because the message has an attachment.

// withEditedText returns messages with each such change applied to Parts. original holds the messages that the port received.
func withEditedText(messages, original []model.Message) []model.Message {
	isShared := true
	for i, message := range messages {
		before, isEdited := textBeforeEdit(message, original)
		if !isEdited {
			continue
		}
		if isShared {
			messages = slices.Clone(messages)
			isShared = false
		}
		messages[i].Parts = replaceText(message.Parts, before, message.Text)
	}
	return messages
}

// textBeforeEdit returns a message's original Text, if a port has changed that but none of its text parts. The port may also have
// added or removed messages, so those parts identify the original.
func textBeforeEdit(message model.Message, original []model.Message) (before string, isEdited bool) {
	if len(original) == 0 || !slices.ContainsFunc(message.Parts, isTextPart) {
		return "", false
	}
	texts := textsOf(message.Parts)
	for i := range original {
		candidate := &original[i]
		if candidate.Role != message.Role || !hasTexts(candidate.Parts, texts) {
			continue
		}
		if candidate.Text == message.Text {
			return "", false
		}
		before += candidate.Text // several may match, and each contains the parts that it renders
		isEdited = true
	}
	return before, isEdited
}

// replaceText returns parts with one text part for edited, in place of all those that the text before contains. Another text
// part, such as the start of a large file, stays, because the port has not seen it in Text.
func replaceText(parts []model.Part, before, edited string) (replaced []model.Part) {
	for _, part := range parts {
		switch {
		case !isTextPart(part) || !strings.Contains(before, part.Text):
			replaced = append(replaced, part)
		case edited != "":
			part.Text = edited
			replaced = append(replaced, part)
			edited = ""
		}
	}
	return replaced
}

func isTextPart(part model.Part) bool { return part.Type == model.PartText }

func textsOf(parts []model.Part) (texts []string) {
	for _, part := range parts {
		if isTextPart(part) {
			texts = append(texts, part.Text)
		}
	}
	return texts
}

// hasTexts reports whether texts equals the result of textsOf for parts. It allocates nothing, because it is called for each
// pair of messages.
func hasTexts(parts []model.Part, texts []string) bool {
	for i := range parts {
		if parts[i].Type != model.PartText {
			continue
		}
		if len(texts) == 0 || texts[0] != parts[i].Text {
			return false
		}
		texts = texts[1:]
	}
	return len(texts) == 0
}
