package mcpwire

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/elicitation"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// mostRounds is how often a call is made that its server wants to be made again at
	// once.
	mostRounds = 8
	// roundPause is the first pause between two of them, which doubles.
	roundPause = 50 * time.Millisecond
)

// comeAgain is a server that wants to be asked again, with its state and without any
// input.
type comeAgain struct{ state []byte }

func (*comeAgain) Error() string { return "the server requested a retry" }

// wants reads what a server wants before it carries a call out (2026-07-28, Multi
// Round-Trip Requests): raw requests and its raw state. It is [*messages.NeedsInput]
// where somebody answers, [*comeAgain] where nothing is asked, and else a [Fault].
func (s *Session) wants(requests, state []byte) error {
	if rawjson.Absent(state) {
		state = nil
	} else if _, isText := rawjson.String(state); !isText || !utf8.Valid(state) {
		return s.senseless("but its requestState is not a string", nil)
	}
	switch {
	case !s.modern:
		return s.unanswered(wanted(requests))
	case rawjson.Absent(requests) && state == nil:
		return s.senseless("but sent neither inputRequests nor requestState", nil)
	case rawjson.Absent(requests):
		return &comeAgain{bytes.Clone(state)}
	case !s.options.Elicits:
		return s.unanswered(wanted(requests))
	}
	_, err := elicitation.Parse(requests)
	if unsupported, ok := errors.AsType[*elicitation.Unsupported](err); ok {
		return s.unanswered("an answer to " + strings.Join(unsupported.Methods, ", "))
	}
	if err != nil {
		return s.senseless("but the request is invalid: "+excerpt(err.Error()), err)
	}
	return &messages.NeedsInput{InputRequired: &messages.InputRequired{
		Requests: bytes.Clone(requests), RequestState: bytes.Clone(state), HasState: state != nil,
	}}
}

// senseless is a server that wants what cannot be told to anybody. It says itself that it
// has not carried the call out.
func (s *Session) senseless(why string, cause error) error {
	return s.options.fault(ClassMalformed, failure.KindMcpProtocolError, "requested input, "+why, false, cause)
}

// unanswered is a call that waits for what nobody gives.
func (s *Session) unanswered(what string) error {
	return s.options.fault(ClassRefused, failure.KindMcpInputRequiredError,
		"requires "+what+", which this client does not provide", false, nil)
}

// wanted names what a server asks for.
func wanted(raw []byte) string {
	var requests map[string]struct {
		Method string `json:"method"`
	}
	if json.Unmarshal(raw, &requests) != nil || len(requests) == 0 {
		return "further retries"
	}
	methods := make(map[string]bool)
	for _, request := range requests {
		methods[cmp.Or(excerpt(request.Method), "input")] = true
	}
	return "an answer to " + excerpt(strings.Join(slices.Sorted(maps.Keys(methods)), ", "))
}

// rounds makes a call, again while its server wants that and nothing else.
func (s *Session) rounds(ctx context.Context, answer *messages.InputResponse, once func(*messages.InputResponse) (*messages.ToolResult, error)) (*messages.ToolResult, error) {
	pause := roundPause
	for round := 1; ; round++ {
		result, err := once(answer)
		again, ok := errors.AsType[*comeAgain](err)
		if !ok {
			return result, err
		}
		if round == mostRounds {
			return nil, s.unanswered("further retries")
		}
		select {
		case <-ctx.Done():
			return nil, s.options.ended(context.Cause(ctx), false)
		case <-time.After(pause):
		}
		answer = &messages.InputResponse{RequestState: again.state, HasState: true}
		pause *= 2
	}
}
