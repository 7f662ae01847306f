package demo

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/model"
)

const (
	firstWordDelay = 300 * time.Millisecond
	wordDelay      = 45 * time.Millisecond
	bytesPerToken  = 4
)

const helpText = `I am a **scripted demo model** that responds to a few keywords. Try:

- Where is order 1043?
- List my orders.
- Show me a sales chart.
- Refund order 1042. *(needs approval)*`

var orderNumber = regexp.MustCompile(`\b[1-9]\d{1,5}\b`)

// keywordModel selects tools by keywords in the user's message and streams their results as
// Markdown, at about the pace of a real model.
type keywordModel struct{}

// Generate implements [model.Port].
func (keywordModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response := respond(request.Messages)
	delay := firstWordDelay
	for word := range strings.SplitAfterSeq(response.Text, " ") {
		if err := backoff.Sleep(ctx, delay); err != nil {
			return model.Response{}, err
		}
		if onText != nil {
			onText(word)
		}
		delay = wordDelay
	}
	size := len(request.System)
	for _, message := range request.Messages {
		size += len(message.Text)
	}
	for _, tool := range request.Tools {
		size += len(tool.Description) + len(tool.InputSchema)
	}
	response.Usage = model.Usage{Input: new(int64(size / bytesPerToken)), Output: new(int64(len(response.Text) / bytesPerToken))}
	return response, nil
}

// textOf returns a message's text without the placeholders for its attachments.
func textOf(message model.Message) string {
	if len(message.Parts) > 0 {
		return message.Parts[0].Text
	}
	return message.Text
}

// lastExchange returns the last user message in lower case, and the tool results that follow it.
func lastExchange(history []model.Message) (input string, results []model.Message) {
	for _, message := range history {
		if message.Role == model.RoleUser {
			input = strings.ToLower(textOf(message))
			results = nil
		}
		if message.CallID != "" {
			results = append(results, message)
		}
	}
	return input, results
}

func respond(history []model.Message) model.Response {
	input, results := lastExchange(history)
	var orders []string
	for _, number := range orderNumber.FindAllString(input, 5) {
		orders = append(orders, `{"order":`+number+`}`)
	}
	switch {
	case strings.Contains(input, "refund") && len(orders) > 0 && len(results) == len(orders) && !results[0].Failed:
		return callTool("The order qualifies for a refund, which needs **approval**.", "refund_order", orders[0])
	case len(results) > 0:
		return model.Response{Text: summarize(results)}
	case len(orders) > 0:
		return callTool("Let me look that up.", "find_order", orders...)
	case strings.Contains(input, "sales"):
		return callTool("I will chart the last seven days.", "chart_sales", "{}")
	case strings.Contains(input, "orders"):
		return callTool("I will fetch the orders.", "list_orders", "{}")
	case strings.Contains(input, "stock"):
		return model.Response{Text: "The `warehouse` server is **unavailable**, so I cannot check the stock."}
	case strings.Contains(input, "essay"):
		return model.Response{Text: "The history of the teapot begins in", Cut: "the response reached the output token limit"}
	default:
		return model.Response{Text: helpText}
	}
}

func callTool(text, tool string, arguments ...string) model.Response {
	response := model.Response{Text: text}
	for _, argument := range arguments {
		response.ToolCalls = append(response.ToolCalls, model.ToolCall{ID: "call_" + rand.Text(), Name: "desk__" + tool, Arguments: argument})
	}
	return response
}

func summarize(results []model.Message) string {
	var text strings.Builder
	text.WriteString("Here is what the **order desk** reports:\n\n")
	for _, result := range results {
		for line := range strings.Lines(textOf(result)) {
			fmt.Fprintf(&text, "- %s\n", orderNumber.ReplaceAllString(strings.TrimSpace(line), "`$0`"))
		}
	}
	return text.String() + "\nIs there anything else I can help with?"
}
