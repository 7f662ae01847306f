package scripted

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/model"
)

// Turn is one response.
type Turn struct {
	// Text is the response text.
	Text string `yaml:"text"`
	// ToolCalls lists the calls that the response requests.
	ToolCalls []Call `yaml:"tool_calls"`
	// Expect is text that the latest message must contain, or the turn fails; "" matches any
	// message.
	Expect string `yaml:"expect"`
}

// Call is a tool call in a response.
type Call struct {
	// Name is the tool's public name.
	Name string `yaml:"name"`
	// Arguments is encoded as JSON, except that a string is sent unchanged and nil is sent as
	// {}.
	Arguments any `yaml:"arguments"`
}

func (t Turn) check(path string, problems *strictyaml.Problems) {
	if t.Text == "" && len(t.ToolCalls) == 0 {
		problems.Add(path, "a turn needs a text or tool calls")
	}
	for i, call := range t.ToolCalls {
		at := strictyaml.Index(strictyaml.Join(path, "tool_calls"), i)
		if call.Name == "" {
			problems.Add(strictyaml.Join(at, "name"), "a tool call needs a name")
		}
		switch call.Arguments.(type) {
		case nil, map[string]any, string:
		default:
			problems.Add(strictyaml.Join(at, "arguments"), "arguments must be a mapping, or a text that is sent as it is")
		}
	}
}

// checkExpect returns an error unless the request's last message contains t.Expect.
func (t Turn) checkExpect(turn int, request model.Request) error {
	newest := ""
	if n := len(request.Messages); n > 0 {
		newest = request.Messages[n-1].Text
	}
	if strings.Contains(newest, t.Expect) {
		return nil
	}
	return failure.New(failure.KindModelError,
		fmt.Sprintf("turn %d of the script expected %q in the newest message, which is %q", turn, truncate.Marked(t.Expect, 100), truncate.Marked(newest, 100)), nil)
}

func (c Call) text() (string, error) {
	switch arguments := c.Arguments.(type) {
	case nil:
		return "{}", nil
	case string:
		return arguments, nil
	default:
		encoded, err := json.Marshal(arguments)
		if err != nil {
			return "", failure.New(failure.KindModelError, fmt.Sprintf("the script's arguments for %s cannot be encoded as JSON", c.Name), err)
		}
		return string(encoded), nil
	}
}
