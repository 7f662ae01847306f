package mcpwire_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/messages"
)

// callInRounds calls a tool whose server gives the listed responses in order, and then repeats the last. It returns the
// state of each request.
func callInRounds(t testing.TB, call *messages.CallTool, timeout time.Duration, responses ...behaviour) (states []string, err error) {
	t.Helper()
	p := newPeer(t, modern)
	p.handle("x", func(w http.ResponseWriter, r *request) {
		responses[min(len(p.seen("x")), len(responses))-1](w, r)
	})
	s := connect(t, p, func(o *mcpwire.Options) { o.Elicits = true })
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	call.Tool = "x"
	_, err = s.CallTool(ctx, call)
	for _, r := range p.seen("x") {
		states = append(states, gjson.Get(r.Body, "params.requestState").Str)
		if gjson.Get(r.Body, "params.inputResponses").Exists() {
			t.Errorf("request %d has responses", len(states))
		}
	}
	return states, err
}

func withResult(result string) behaviour {
	return func(w http.ResponseWriter, r *request) { respond(w, r, result) }
}

func withState(state string) behaviour {
	return withResult(fmt.Sprintf(`{"resultType":"input_required","requestState":%q}`, state))
}

func withError(status int) behaviour {
	return func(w http.ResponseWriter, r *request) {
		raw(status, "application/json", errorResponse(r, -32602, "no"))(w, r)
	}
}

func withRateLimit(seconds string) behaviour {
	return func(w http.ResponseWriter, _ *request) {
		w.Header().Set("Retry-After", seconds)
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

func TestRounds_TenContinueWithTheirState(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		var responses []behaviour
		want := []string{""}
		for round := range 10 {
			state := fmt.Sprint("round ", round)
			responses = append(responses, withState(state))
			want = append(want, state)
		}
		states, err := callInRounds(t, &messages.CallTool{}, time.Minute, append(responses, withResult(okResult))...)
		if err != nil || !slices.Equal(states, want) {
			t.Errorf("got %v after the states %q", err, states)
		}
	})
}

func TestRounds_ContinueWithEmptyInputRequests(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		for _, requests := range []string{`{}`, `{ }`, `null`} {
			for _, elicits := range []bool{true, false} {
				p := newPeer(t, modern)
				p.handle("x", func(w http.ResponseWriter, r *request) {
					if gjson.Get(r.Body, "params.requestState").Str == "s" {
						respond(w, r, okResult)
						return
					}
					respond(w, r, `{"resultType":"input_required","requestState":"s","inputRequests":`+requests+`}`)
				})
				s := connect(t, p, func(o *mcpwire.Options) { o.Elicits = elicits })
				if text, err := call(t.Context(), s, "x"); err != nil || text != "ok" || len(p.seen("x")) != 2 {
					t.Errorf("%s, elicitation %t: got %q, %v after %d requests", requests, elicits, text, err, len(p.seen("x")))
				}
			}
		}
	})
}

// A durable Run's call must be sent within the Run's current lease, which ends long before the last round.
func TestRounds_LeaseLimitsOnlyTheFirst(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		responses := append(slices.Repeat([]behaviour{withState("s")}, 10), withResult(okResult))
		for _, isRead := range []bool{false, true} {
			call := &messages.CallTool{ReadOnly: isRead, SendByUnixMs: time.Now().Add(10 * time.Second).UnixMilli()}
			states, err := callInRounds(t, call, time.Minute, responses...)
			if err != nil || len(states) != len(responses) {
				t.Errorf("read-only %t: got %v after the states %q", isRead, err, states)
			}
		}
		answer := &messages.InputResponse{RequestState: []byte(`"t"`), HasState: true}
		late := &messages.CallTool{InputResponse: answer, SendByUnixMs: time.Now().UnixMilli()}
		states, err := callInRounds(t, late, time.Minute, responses...)
		if !messages.FailureOf(err).GetLeaseExpired() || len(states) != 0 {
			t.Errorf("a first round after the lease: got %v after the states %q", err, states)
		}
	})
}

func TestRounds_WriteContinuesOrIsUnknown(t *testing.T) {
	const unknown = failure.KindOutcomeUnknown
	ok := withResult(okResult)
	sampling := withResult(`{"resultType":"input_required","inputRequests":{"a":{"method":"sampling/createMessage","params":{}}}}`)
	for name, test := range map[string]struct {
		// later holds the responses after the first, which has only a state.
		later  []behaviour
		isRead bool
		// want is the kind of the error, and continued is the number of requests with the state.
		want      failure.Kind
		continued int
	}{
		"429":                         {later: []behaviour{withRateLimit("20"), ok}, continued: 2},
		"429 with a JSON-RPC error":   {later: []behaviour{withError(429), ok}, continued: 2},
		"429 for ever":                {later: []behaviour{withRateLimit("1")}, want: unknown, continued: 6},
		"429 until after the timeout": {later: []behaviour{withRateLimit("600"), ok}, want: unknown, continued: 1},
		"401":                         {later: []behaviour{raw(401, "text/plain", ""), ok}, want: unknown, continued: 1},
		"401 with a JSON-RPC error":   {later: []behaviour{withError(401), ok}, want: unknown, continued: 1},
		"endless rounds":              {later: []behaviour{withState("s")}, want: unknown, continued: 10},
		"ended by the server":         {later: []behaviour{withError(200)}, want: failure.KindMcpProtocolError, continued: 1},
		"input that no user can give": {later: []behaviour{sampling}, want: failure.KindMcpInputRequiredError, continued: 1},
		"a read gets 429":             {later: []behaviour{withRateLimit("1")}, isRead: true, want: failure.KindMcpServerUnreachable, continued: 1},
		"a read has endless rounds":   {later: []behaviour{withState("s")}, isRead: true, want: failure.KindMcpInputRequiredError, continued: 10},
	} {
		t.Run(name, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				responses := append([]behaviour{withState("s")}, test.later...)
				states, err := callInRounds(t, &messages.CallTool{ReadOnly: test.isRead}, time.Minute, responses...)
				if strings.Join(states, ",") != strings.Repeat(",s", test.continued) {
					t.Errorf("the requests had the states %q", states)
				}
				if test.want == "" && err == nil {
					return
				}
				fault, isFault := errors.AsType[*mcpwire.Fault](err)
				if !isFault || failure.KindOf(err) != test.want || fault.Sent() != (test.want == unknown) {
					t.Fatalf("got %v, want the kind %q", err, test.want)
				}
				if _, _, _, refused := fault.Refusal(); refused {
					t.Error("the connection would start the call again with a new token")
				}
			})
		})
	}
}

func TestRounds_TimeoutBetweenRounds(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		for isRead, want := range map[bool]failure.Kind{true: failure.KindDeadlineExceeded, false: failure.KindOutcomeUnknown} {
			_, err := callInRounds(t, &messages.CallTool{ReadOnly: isRead}, 100*time.Millisecond, withState("s"))
			if failure.KindOf(err) != want {
				t.Errorf("got %v, want the kind %s", err, want)
			}
		}
	})
}

// The user's part in a write does not make its outcome unknown.
func TestRounds_WithInputHaveNotRun(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		question := withResult(`{"resultType":"input_required","requestState":"t","inputRequests":` + form + `}`)
		_, err := callInRounds(t, &messages.CallTool{}, time.Minute, withState("s"), question)
		if needs, ok := errors.AsType[*messages.NeedsInput](err); !ok || string(needs.GetRequestState()) != `"t"` {
			t.Errorf("a question in the second round: %v", err)
		}
		p := newPeer(t, modern)
		s := connect(t, p)
		answer := &messages.InputResponse{Responses: []byte(`{"who":{"action":"accept"}}`), RequestState: []byte(`"t"`), HasState: true}
		for _, status := range []int{429, 401} {
			p.handle("x", raw(status, "text/plain", ""))
			_, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "x", InputResponse: answer})
			if fault, ok := errors.AsType[*mcpwire.Fault](err); !ok || fault.Sent() || fault.Status != status {
				t.Errorf("the answer got status %d: %v", status, err)
			}
		}
	})
}
