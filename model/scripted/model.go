package scripted

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/model"
)

// Model plays a script. It is safe for concurrent use. The zero value has no turns.
type Model struct {
	next func(request model.Request, turn int) (Turn, error)
}

var _ model.Port = (*Model)(nil)

// New returns a model that plays turns. A request after the last turn fails with
// failure.ModelError.
func New(turns ...Turn) *Model {
	return Func(func(_ model.Request, turn int) (Turn, error) { return pick("the script", turns, turn) })
}

// pick returns the turn with the given number. If there is none, the error refers to the turns as subject.
func pick(subject string, turns []Turn, number int) (Turn, error) {
	if number > len(turns) {
		return Turn{}, failure.New(failure.KindModelError,
			fmt.Sprintf("%s has %s and the conversation asks for turn %d", subject, formatTurns(len(turns)), number), nil)
	}
	return turns[number-1], nil
}

func formatTurns(turns int) string {
	if turns == 1 {
		return "1 turn"
	}
	return fmt.Sprintf("%d turns", turns)
}

// Func returns a model that computes each response from the request; turn counts from 1. The
// function must be safe for concurrent use. Generate wraps its error in a failure.ModelError
// unless it is already a failure.
func Func(next func(request model.Request, turn int) (Turn, error)) *Model { return &Model{next: next} }

// Generate implements [model.Port]. It streams the text word by word, gives calls IDs of the form
// call_TURN_NUMBER, and reports no usage.
func (m *Model) Generate(ctx context.Context, request model.Request, onText func(delta string)) (model.Response, error) {
	if err := contextError(ctx); err != nil {
		return model.Response{}, err
	}
	size, err := json.Marshal(request)
	if err != nil {
		return model.Response{}, failure.New(failure.KindModelError, "the request to the model cannot be written as JSON", err)
	}
	number := 1
	for _, message := range request.Messages {
		if message.Role == model.RoleAssistant {
			number++
		}
	}
	turn, err := m.turn(request, number)
	if err != nil {
		return model.Response{}, err
	}
	response := model.Response{Text: turn.Text, RequestBytes: int64(len(size))}
	for i, call := range turn.ToolCalls {
		arguments, err := call.text()
		if err != nil {
			return model.Response{}, err
		}
		response.ToolCalls = append(response.ToolCalls, model.ToolCall{
			ID:        fmt.Sprintf("call_%d_%d", number, i+1),
			Name:      call.Name,
			Arguments: arguments,
		})
	}
	for delta := range strings.SplitAfterSeq(turn.Text, " ") {
		if err := contextError(ctx); err != nil {
			return model.Response{}, err
		}
		if onText != nil && delta != "" {
			onText(delta)
		}
	}
	return response, nil
}

func (m *Model) turn(request model.Request, number int) (Turn, error) {
	if m.next == nil {
		return New().turn(request, number)
	}
	turn, err := m.next(request, number)
	if err == nil {
		return turn, turn.checkExpect(number, request)
	}
	if _, known := errors.AsType[failure.Failure](err); !known {
		err = failure.New(failure.KindModelError, fmt.Sprintf("the scripted model failed in turn %d", number), err)
	}
	return Turn{}, err
}

// contextError returns ctx's error as a failure, or nil if ctx is not done.
func contextError(ctx context.Context) error {
	switch {
	case ctx.Err() == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return failure.New(failure.KindDeadlineExceeded, "the model did not respond before the deadline", context.Cause(ctx))
	default:
		return failure.New(failure.KindCancelled, "the request to the model was cancelled", context.Cause(ctx))
	}
}
