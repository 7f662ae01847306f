package chat

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/journal"
)

// maxIgnored limits the number of names in [Request.Ignored], and maxIgnoredName the length of each in bytes.
const maxIgnored, maxIgnoredName = 32, 64

// Ignore adds a field of the request to r.Ignored, so that the client can be told that it has no effect. The names are
// sent in a response header, so each character other than a letter, digit, "-" or "." becomes an underscore: "top k" is
// reported as top_k.
func (r *Request) Ignore(field string) {
	name := strings.Map(func(c rune) rune {
		isLetter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
		isDigit := c >= '0' && c <= '9'
		if isLetter || isDigit || c == '-' || c == '.' {
			return c
		}
		return '_'
	}, field[:min(len(field), maxIgnoredName)])
	if i, found := slices.BinarySearch(r.Ignored, name); !found && name != "" && len(r.Ignored) < maxIgnored {
		r.Ignored = slices.Insert(r.Ignored, i, name)
	}
}

// ignoreTools removes the client's tools from a request if the Spec does not accept client tools, and reports them as
// ignored. That is not an error, because some clients send their tools with every message.
func (s Service) ignoreTools(r *Request) {
	if len(r.Tools) > 0 && !s.Version.Spec().ClientTools {
		r.Tools = nil
		r.Ignore("tools")
	}
}

// checkInstructions returns an error if the request has a system message and the Spec does not accept instructions.
// Unlike tools, such a message is not just ignored, because it may contain a restriction that the client relies on.
func (s Service) checkInstructions(r *Request) error {
	if len(r.Instructions) > 0 && !s.Version.Spec().AcceptInstructions {
		return agentrun.Invalid("the Spec %s accepts no system message, context or state; remove it, or set accept_instructions: true in the Spec", s.Version.Name())
	}
	return nil
}

// changedContext returns the request's instructions and client tools if they differ from the Run's, which are in
// current. Otherwise it returns nil. If the request omits the instructions or the tools, the omitted one keeps its
// current value. changedContext is called when a request returns tool results to a Run, because the client may have
// changed either since the Run started.
func (s Service) changedContext(r *Request, current journal.ClientContext) (*journal.ClientContext, error) {
	if err := s.checkInstructions(r); err != nil {
		return nil, err
	}
	next, err := admission.CheckClientContext(s.Version, journal.ClientContext{Instructions: strings.Join(r.Instructions, "\n\n"), Tools: r.Tools})
	if r.Instructions == nil {
		next.Instructions = current.Instructions
	}
	if r.Tools == nil {
		next.Tools = current.Tools
	}
	if err != nil || (next.Instructions == current.Instructions && slices.EqualFunc(next.Tools, current.Tools, sameTool)) {
		return nil, err
	}
	return &next, nil
}

// sameTool compares two tools. It ignores the formatting of their schemas, which a store does not preserve.
func sameTool(a, b journal.ClientTool) bool {
	first, _ := json.Marshal(a) // the schemas have been validated
	second, _ := json.Marshal(b)
	return bytes.Equal(first, second)
}
