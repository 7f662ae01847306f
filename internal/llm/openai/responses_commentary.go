package openai

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// commentary holds the text of a response in which a call starts before any answer. GPT marks such text as commentary, but it
// is a message to the user, like the text that other models write before a call. Commentary would spoil an answer, so it is
// held back until the call starts.
type commentary struct {
	// paused holds the commentary of the paused responses that this one continues.
	paused []string
	// isText is set once the call has started. From then on, text collects what onText receives.
	isText bool
	text   strings.Builder
	// latest is the message that was last added to text.
	latest *outputItem
}

// pausedComments returns the texts of the responses at the end of messages that have only commentary.
func pausedComments(messages []model.Message) (comments []string) {
	for _, message := range slices.Backward(messages) {
		if message.Role != model.RoleAssistant || message.Text != "" {
			break
		}
		comments = slices.Insert(comments, 0, client.Text(message))
	}
	return comments
}

// add delivers a part of a message. Each message starts a paragraph.
func (c *commentary) add(message *outputItem, text string, onText func(string)) {
	if text == "" {
		return
	}
	if c.latest != nil && c.latest != message {
		text = "\n\n" + text
	}
	c.latest = message
	c.text.WriteString(text)
	onText(text)
}

// showComments delivers the commentary so far, if item is the first call of a response without an answer.
func (d *responseDecoder) showComments(item *outputItem, onText func(string)) {
	if item.kind != "function_call" || d.comments.isText || slices.ContainsFunc(d.items, (*outputItem).isAnswer) {
		return
	}
	d.comments.isText = true
	if d.answering { // the phase arrived only after the text, which has therefore been delivered
		onText = func(string) {}
	}
	for _, text := range d.comments.paused {
		d.comments.add(&outputItem{}, text, onText)
	}
	for _, earlier := range d.items {
		if earlier.hasText() {
			d.comments.add(earlier, earlier.streamed.String(), onText)
		}
	}
}

// onlyComments reports whether the response has commentary, but neither an answer nor a call.
func (d *responseDecoder) onlyComments() (comments bool) {
	for _, item := range d.items {
		if item.kind == "function_call" || item.isAnswer() {
			return false
		}
		comments = comments || item.hasText()
	}
	return comments
}

// isCommentary reports whether a message is a remark that the model makes while it works, such as "I have the data
// now." Such a message is sent back to the model in later requests, but is never part of an answer.
func (i *outputItem) isCommentary() bool { return i.phase == "commentary" && !i.refused }

func (i *outputItem) hasText() bool { return i.kind == "message" && i.streamed.Len() > 0 }

func (i *outputItem) isAnswer() bool { return i.hasText() && !i.isCommentary() }
