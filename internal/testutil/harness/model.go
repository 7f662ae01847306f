package harness

import (
	"context"
	"fmt"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// Model returns one prepared response per turn and then blocks. It records its requests.
type Model struct {
	responses []model.Response
	Requests  chan model.Request
	// Before is called before each response, with the turn's number from 0.
	Before func(turn int)
}

// Play returns a model with the given responses.
func Play(responses ...model.Response) *Model {
	return &Model{responses: responses, Requests: make(chan model.Request, 1000)}
}

// Generate implements [model.Port].
func (p *Model) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	turn := 0
	for _, message := range request.Messages {
		if message.Role == model.RoleAssistant {
			turn++
		}
	}
	p.Requests <- request
	if p.Before != nil {
		p.Before(turn)
	}
	if turn >= len(p.responses) {
		<-ctx.Done()
	}
	if err := ctx.Err(); err != nil {
		return model.Response{}, err
	}
	if onText != nil && p.responses[turn].Text != "" {
		onText(p.responses[turn].Text)
	}
	return p.responses[turn], nil
}

// Ask returns a response that requests tool calls.
func Ask(calls ...model.ToolCall) model.Response { return model.Response{ToolCalls: calls} }

// Call returns a tool call.
func Call(id, name, arguments string) model.ToolCall {
	return model.ToolCall{ID: id, Name: name, Arguments: arguments}
}

// Say returns a text response.
func Say(text string) model.Response { return model.Response{Text: text} }

// NoApprovals lets every call run without approval, unless it may repeat a write whose outcome is unknown.
var NoApprovals = approval.Rules{Selectors: []string{}}

// NoHolds is like [NoApprovals], but lets such a call run too. It is for tests that lose several writes of one tool.
var NoHolds = approval.Rules{Selectors: []string{}, Custom: []approval.Rule{{Name: "after-unknown", Then: journal.VerdictAllow}}}

// RunAgent runs a Version as [Acme] and waits until it finishes.
func RunAgent(t testing.TB, runtime *psych.Runtime, version spec.Version) Transcript {
	t.Helper()
	run, err := runtime.Start(t.Context(), Acme, version, "go")
	testfail.On(t, err)
	return Follow(t, run)
}

// ToolCaller returns a model that requests the calls for its input in one turn, then finishes.
func ToolCaller(calls func(input string) []string) *scripted.Model {
	return scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		if turn > 1 {
			return scripted.Turn{Text: "done"}, nil
		}
		var next scripted.Turn
		for i, name := range calls(request.Messages[0].Text) {
			next.ToolCalls = append(next.ToolCalls, scripted.Call{Name: name, Arguments: fmt.Sprintf(`{"q":"%d"}`, i)})
		}
		return next, nil
	})
}
