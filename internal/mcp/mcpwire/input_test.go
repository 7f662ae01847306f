package mcpwire_test

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/messages"
)

const (
	form  = `{"who":{"method":"elicitation/create","params":{"message":"Who?","requestedSchema":{"type":"object","properties":{"name":{"type":"string"}}}}}}`
	visit = `{"go":{"method":"elicitation/create","params":{"mode":"url","message":"Go","url":"https://mcp.example.com/"}}}`
)

// connectEliciting connects with elicitation enabled.
func connectEliciting(t *testing.T, p *peer) *mcpwire.Session {
	t.Helper()
	return connect(t, p, func(o *mcpwire.Options) { o.Elicits = true })
}

func TestInput_PassesRequestsAndStateVerbatim(t *testing.T) {
	for name, test := range map[string]struct{ requests, state string }{
		"a form":                    {form, `"opaque"`},
		"a form without state":      {form, ""},
		"a page and an odd state":   {visit, `"\u0041\/\ud800 \u00e9 é \"{}\\"`},
		"an empty state":            {form, `""`},
		"white space in the middle": {`{ "who" : {"method":"elicitation/create","params":{"message":"","requestedSchema":{"type":"object"}}} }`, `"x"`},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeer(t, modern)
			var mu sync.Mutex
			var bodies []string
			p.handle("x", func(w http.ResponseWriter, r *request) {
				mu.Lock()
				bodies = append(bodies, r.Body)
				mu.Unlock()
				if gjson.Get(r.Body, "params.inputResponses").Exists() {
					respond(w, r, `{"resultType":"complete","content":[{"type":"text","text":"done"}]}`)
					return
				}
				result := `{"resultType":"input_required","inputRequests":` + test.requests
				if test.state != "" {
					result += `,"requestState":` + test.state
				}
				respond(w, r, result+`}`)
			})
			s := connectEliciting(t, p)
			_, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "x", Arguments: []byte(`{"a":1}`)})
			needs, ok := errors.AsType[*messages.NeedsInput](err)
			if !ok || string(needs.GetRequests()) != test.requests || string(needs.GetRequestState()) != test.state || needs.GetHasState() != (test.state != "") {
				t.Fatalf("got %v, want NeedsInput", err)
			}
			responses := `{"who":{"action":"accept","content":{"name":"Ann"}}}`
			result, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "x", Arguments: []byte(`{"a":1}`), InputResponse: &messages.InputResponse{
				Responses: []byte(responses), RequestState: needs.GetRequestState(), HasState: needs.GetHasState(),
			}})
			if err != nil || result.GetText() != "done" {
				t.Fatalf("the second call got %v (%v)", result, err)
			}
			first, second := gjson.Parse(bodies[0]), gjson.Parse(bodies[1])
			if first.Get("id").Raw == second.Get("id").Raw {
				t.Error("both requests have one id")
			}
			if got := second.Get("params.requestState"); got.Raw != test.state {
				t.Errorf("the state went back as %s", got.Raw)
			}
			if got := second.Get("params.inputResponses").Raw; got != responses {
				t.Errorf("the responses were sent as %s", got)
			}
			if second.Get("params.arguments").Raw != `{"a":1}` || second.Get("params.name").String() != "x" {
				t.Errorf("the repeated call differs: %s", bodies[1])
			}
			declared := `_meta.io\.modelcontextprotocol/clientCapabilities`
			if got := first.Get("params." + declared).Raw; got != `{"elicitation":{"form":{},"url":{}}}` {
				t.Errorf("capabilities = %s", got)
			}
		})
	}
}

// The capability is declared only if enabled: in every modern request, or in the probe and initialize.
func TestInput_DeclaresElicitationOnlyIfEnabled(t *testing.T) {
	for _, version := range []string{modern, legacy} {
		for _, elicits := range []bool{true, false} {
			p := newPeer(t, version)
			s := connect(t, p, func(o *mcpwire.Options) { o.Elicits = elicits })
			if _, err := call(t.Context(), s, "echo"); err != nil {
				t.Fatal(err)
			}
			for i, r := range p.seen("") {
				says := strings.Contains(r.Body, `"elicitation"`)
				if want := elicits && (version == modern || i < 2); says != want {
					t.Errorf("%s, Elicits %v: request %d is %s", version, elicits, i, r.Body)
				}
			}
		}
	}
}

func TestInput_RejectsUnsupportedRequests(t *testing.T) {
	sampling := `{"a":{"method":"sampling/createMessage","params":{}}}`
	for name, test := range map[string]struct {
		elicits bool
		result  string
		kind    failure.Kind
		says    string
	}{
		"elicitation disabled":   {false, `"inputRequests":` + form, failure.KindMcpInputRequiredError, "an answer to elicitation/create"},
		"sampling":               {true, `"inputRequests":` + sampling, failure.KindMcpInputRequiredError, "an answer to sampling/createMessage"},
		"neither":                {true, `"content":[]`, failure.KindMcpProtocolError, "neither inputRequests"},
		"nothing in the request": {true, `"inputRequests":{}`, failure.KindMcpProtocolError, "there are no requests"},
		"requests in a list":     {true, `"inputRequests":[]`, failure.KindMcpProtocolError, "not an object"},
		"a list with a state":    {true, `"inputRequests":[],"requestState":"s"`, failure.KindMcpProtocolError, "not an object"},
		"an unknown kind":        {true, `"inputRequests":{"a":{"method":"x"}}`, failure.KindMcpProtocolError, "unknown method"},
		"a javascript URL":       {true, `"inputRequests":` + strings.Replace(visit, "https", "javascript", 1), failure.KindMcpProtocolError, "does not use https"},
		"a numeric state":        {true, `"inputRequests":` + form + `,"requestState":7`, failure.KindMcpProtocolError, "requestState is not a string"},
		"a state of bad bytes":   {true, `"inputRequests":` + form + `,"requestState":"` + "\xff" + `"`, failure.KindMcpProtocolError, "requestState is not a string"},
	} {
		p := newPeer(t, modern)
		p.handle("x", func(w http.ResponseWriter, r *request) {
			respond(w, r, `{"resultType":"input_required",`+test.result+`}`)
		})
		s := connect(t, p, func(o *mcpwire.Options) { o.Elicits = test.elicits })
		_, err := call(t.Context(), s, "x")
		if failure.KindOf(err) != test.kind || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: %v", name, err)
		}
		if text, err := call(t.Context(), s, "echo"); err != nil || text != "ok" {
			t.Errorf("%s: the next call got %q (%v)", name, text, err)
		}
	}
	// Before 2026-07-28, input is requested on a stream, so an input_required result cannot be answered.
	p := newPeer(t, legacy)
	p.handle("x", func(w http.ResponseWriter, r *request) {
		respond(w, r, `{"resultType":"input_required","inputRequests":`+form+`}`)
	})
	s := connectEliciting(t, p)
	if _, err := call(t.Context(), s, "x"); failure.KindOf(err) != failure.KindMcpInputRequiredError {
		t.Errorf("an older server: %v", err)
	}
	_, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "x", InputResponse: &messages.InputResponse{Responses: []byte(`{}`)}})
	if failure.KindOf(err) != failure.KindMcpInputRequiredError || !strings.Contains(err.Error(), "no longer supports") {
		t.Errorf("an answer to an older server: %v", err)
	}
}
