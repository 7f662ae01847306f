package harness

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/model"
)

// Script returns an input for [ScriptFollower]. Each argument is one turn, and lists that turn's parallel calls. A call is
// a tool's name, a space and its JSON arguments.
//
//	Script([]string{`read_file {"path":"/files/a"}`})   One call.
//	Script([]string{"a {}", "b {}"})                    One turn that calls a and b.
//	Script([]string{"a {}"}, []string{"b {}"})          The model calls a, and in its next turn b.
//
// The input is the turns as one line of JSON, such as [["a {}"],["b {}"]]. The model ignores any further lines.
func Script(turns ...[]string) string {
	encoded, _ := json.Marshal(turns) // strings always encode
	return string(encoded)
}

// Steps returns a [Script] that makes one call in each turn.
func Steps(calls ...string) string {
	turns := [][]string{}
	for _, call := range calls {
		turns = append(turns, []string{call})
	}
	return Script(turns...)
}

// ScriptFollower is a model that makes the calls of the latest [Script] in its conversation. It then responds with
// the results of all those calls, one per line.
type ScriptFollower struct{}

// Generate implements [model.Port].
func (ScriptFollower) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	var turns [][]string
	var results []string
	for _, message := range request.Messages {
		var script [][]string
		switch line, _, _ := strings.Cut(message.Text, "\n"); {
		case message.Role == model.RoleUser && json.Unmarshal([]byte(line), &script) == nil:
			turns = script
			results = nil
		case message.Role == model.RoleTool:
			results = append(results, message.Text)
		case len(message.ToolCalls) > 0 && len(turns) > 0:
			turns = turns[1:]
		}
	}
	if len(turns) == 0 {
		return Say(cmp.Or(strings.Join(results, "\n"), "done")), nil
	}
	var response model.Response
	for i, call := range turns[0] {
		name, arguments, _ := strings.Cut(call, " ")
		response.ToolCalls = append(response.ToolCalls, Call(fmt.Sprintf("call_%d_%d", len(request.Messages), i), name, arguments))
	}
	return response, nil
}

// WriteFile returns a call of write_file for a [Script].
func WriteFile(path, content string) string {
	return fmt.Sprintf(`write_file {"path":%q,"content":%q}`, path, content)
}

// EditFile returns a call of edit_file for a [Script].
func EditFile(path, old, replacement string) string {
	return fmt.Sprintf(`edit_file {"path":%q,"old":%q,"new":%q}`, path, old, replacement)
}

// OnPath returns a call of a tool that takes only a path, such as read_file, for a [Script].
func OnPath(tool, path string) string { return fmt.Sprintf(`%s {"path":%q}`, tool, path) }
