package clients_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox"
)

// walkSecret is the result of the tool that brings the label private. The model quotes it once it has read it.
const walkSecret = "top-secret"

// walkShape is what the model does about a message.
type walkShape struct {
	name  string
	calls func(walkTask) []model.ToolCall
}

// walkStalls names the shapes whose final response stalls after its first words, so that the user can stop it.
var walkStalls = []string{"stream", "report", walkCostly}

// walkAsk is the shape of a sub-agent's task that makes it ask the user, and refund once it has the answer.
const walkAsk = "ask"

var walkShapes = []walkShape{
	{"stream", func(walkTask) []model.ToolCall { return nil }},
	{"report", func(task walkTask) []model.ToolCall { return task.refunds(task.id + "a") }},
	{"chat", func(walkTask) []model.ToolCall { return nil }},
	{"single", func(task walkTask) []model.ToolCall { return task.refunds(task.id + "a") }},
	{"parallel", func(task walkTask) []model.ToolCall { return task.refunds(task.id+"a", task.id+"b") }},
	{"sequence", walkTask.sequence},
	{"delegate", func(task walkTask) []model.ToolCall {
		return walkCallOf("helper", `{"task":"%s parallel %s"}`, task.id, task.note)
	}},
	{"siblings", func(task walkTask) []model.ToolCall {
		return slices.Concat(
			walkCallOf("helper", `{"task":"%s parallel %s"}`, task.id, task.note),
			walkCallOf("helper", `{"task":"%s %s %s"}`, task.id, walkAsk, task.note))
	}},
	{"program", func(task walkTask) []model.ToolCall {
		return walkCallOf("run_code", `{"code":"%[1]sa %[1]sb %[1]sc"}`, task.id)
	}},
	{"wiki", func(walkTask) []model.ToolCall {
		return slices.Concat(walkCallOf("connect_server", `{"server":%q}`, "wiki"), walkCallOf("wiki__find", "%s", "{}"))
	}},
	{"delegatewiki", func(task walkTask) []model.ToolCall {
		return slices.Concat(walkCallOf("helper", `{"task":"%s wiki %s"}`, task.id, task.note), task.refunds(task.id+"a"))
	}},
	{walkCostly, func(task walkTask) []model.ToolCall { return task.refunds(task.id + "a") }},
	{"delegatecostly", func(task walkTask) []model.ToolCall {
		return walkCallOf("helper", `{"task":"%s %s %s"}`, task.id, walkCostly, task.note)
	}},
	{"read", func(walkTask) []model.ToolCall { return walkCallOf("shop__find", "%s", "{}") }},
	{"mail", func(task walkTask) []model.ToolCall { return walkCallOf("shop__mail", `{"body":%q}`, task.note) }},
}

func shapeNamed(name string) *walkShape {
	if i := slices.IndexFunc(walkShapes, func(shape walkShape) bool { return shape.name == name }); i >= 0 {
		return &walkShapes[i]
	}
	return nil
}

func walkCallOf(tool, format string, values ...any) []model.ToolCall {
	return []model.ToolCall{{Name: tool, Arguments: fmt.Sprintf(format, values...)}}
}

// walkTask is the message that the model works on. The message "m3 parallel" has the id "m3", and makes it refund the
// orders m3a and m3b.
type walkTask struct{ id, note string }

func (task walkTask) refunds(orders ...string) (calls []model.ToolCall) {
	for _, order := range orders {
		calls = append(calls, walkCallOf("shop__refund", `{"amount":10,"note":%q,"order":%q}`, task.note, order)...)
	}
	return calls
}

var (
	walkMessage = regexp.MustCompile(`^((?:m|bob)\d+) (\w+)`)
	// walkMention matches a line that shows a refund, such as one in a list of writes.
	walkMention = regexp.MustCompile(`order\W+((?:m|bob)\d+[a-c])(?:.*"times":(\d+))?`)
)

// walkReading is what the model finds in a request.
type walkReading struct {
	// messages holds the IDs of the user's messages, and shape is that of the last one.
	messages []string
	shape    string
	// writes has the order of each refund that the request shows or lists.
	writes []string
	// lost has the orders whose refunds the latest results report as unknown.
	lost []string
	// cutOff has the text of each response that the request marks as cut off.
	cutOff []string
	// isNew means that the model has not responded to the last message.
	isNew bool
	// isAnswered means that the model's last response was a question to the user.
	isAnswered bool
	text       string
}

func readWalkRequest(request model.Request) (r walkReading) {
	direct := map[string]string{}
	for _, message := range request.Messages {
		r.text += message.Text + "\n"
		match := walkMessage.FindStringSubmatch(message.Text)
		switch {
		case message.Role == model.RoleAssistant:
			r.isNew = false
			r.lost = nil
			r.isAnswered = len(message.ToolCalls) > 0 && message.ToolCalls[0].Name == "ask_user"
			if text, note, _ := strings.Cut(message.Text, "\n\n"); strings.Contains(note, "cut off") {
				r.cutOff = append(r.cutOff, text)
			}
			for _, call := range message.ToolCalls {
				direct[call.ID] = gjson.Get(call.Arguments, "order").Str
			}
		case message.Role == model.RoleUser && match != nil:
			r.messages = append(r.messages, match[1])
			r.shape = match[2]
			r.isNew = true
		case direct[message.CallID] == "":
			r.addMentions(message)
		case strings.Contains(message.Text, "it may have taken effect"):
			r.writes = append(r.writes, direct[message.CallID])
			r.lost = append(r.lost, direct[message.CallID])
		case !message.Failed:
			r.writes = append(r.writes, direct[message.CallID])
		}
	}
	return r
}

func (r *walkReading) addMentions(message model.Message) {
	for line := range strings.Lines(strings.ReplaceAll(message.Text, `\n`, "\n")) {
		match := walkMention.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		times := max(1, int(gjson.Parse(match[2]).Int()))
		r.writes = append(r.writes, slices.Repeat(match[1:2], times)...)
		if message.Role == model.RoleTool && strings.Contains(line, "unknown") {
			r.lost = append(r.lost, match[1])
		}
	}
}

// walkModel does what the shape of the last message says, and then repeats every write whose response was lost.
type walkModel struct{ log *walkLog }

func (m walkModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	read := readWalkRequest(request)
	if len(read.messages) == 0 {
		m.log.report("a request has no message: %q", read.text)
		return model.Response{Text: "What?"}, nil
	}
	m.log.checkRequest(request, read)
	task := walkTask{id: read.messages[len(read.messages)-1]}
	if strings.Contains(read.text, walkSecret) {
		task.note = walkSecret
	}
	response := model.Response{ToolCalls: task.refunds(read.lost...)}
	switch {
	case request.NoToolCalls:
		response.ToolCalls = nil
	case read.isAnswered:
		response.ToolCalls = task.refunds(task.id + "c")
	case read.isNew && read.shape == walkAsk:
		response.ToolCalls = walkCallOf("ask_user", `{"question":%q}`, "Refund it?")
	case read.isNew:
		response.ToolCalls = append(shapeNamed(read.shape).calls(task), task.mailAttachment(read.text)...)
		if read.shape == walkCostly {
			response.Usage = model.Usage{Input: new(int64(walkCostlyTokens)), Output: new(int64(1))}
		}
	}
	for i := range response.ToolCalls {
		response.ToolCalls[i].ID = m.log.newCallID()
	}
	if len(response.ToolCalls) > 0 {
		return response, nil
	}
	if slices.Contains(walkStalls, read.shape) && request.Spec != "helper" {
		return m.stall(ctx, onText)
	}
	response.Text = "Done."
	if request.Spec == "helper" {
		for _, order := range read.writes {
			response.Text += "\nI sent the refund of order " + order
		}
	}
	return response, nil
}

// stall streams the start of a response, and sends the rest at the next release.
func (m walkModel) stall(ctx context.Context, onText func(string)) (model.Response, error) {
	draft := m.log.newDraft()
	onText(draft.text)
	select {
	case <-ctx.Done():
		m.log.cutOff(draft)
		return model.Response{}, ctx.Err()
	case <-draft.released:
		onText(" Done.")
		return model.Response{Text: draft.text + " Done."}, nil
	}
}

// walkSandbox runs programs whose code is a list of orders. A program refunds one after the other, and prints what it has
// sent.
type walkSandbox struct{}

func (walkSandbox) Usable(context.Context) error { return nil }

func (walkSandbox) Run(ctx context.Context, program sandbox.Program, ask func(sandbox.Call)) (result sandbox.Result, _ error) {
	for i, order := range strings.Fields(program.Code) {
		answers := make(chan sandbox.Answer, 1)
		ask(sandbox.Call{
			N:         i + 1,
			Name:      "shop__refund",
			Arguments: []byte(walkTask{}.refunds(order)[0].Arguments),
			Answer: func(answer sandbox.Answer) {
				select {
				case answers <- answer:
				default:
				}
			},
		})
		select {
		case <-ctx.Done():
			result.Limit = sandbox.LimitWall
			return result, nil
		case answer := <-answers:
			if answer.Kind == "" {
				result.Stdout += "order " + order + " ok\n"
			} else if strings.Contains(answer.Text, "it may have taken effect") || answer.Kind == "OutcomeUnknown" {
				result.Stdout += "order " + order + " unknown\n"
			}
		}
	}
	return result, nil
}
