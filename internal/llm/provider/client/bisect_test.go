package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

const unknownSchema = "Unable to generate parser for this template. JSON schema conversion failed: Unrecognized schema"

// withTools has 20 tools. Those at the given indexes have a property x with the given schema.
func withTools(schema string, indexes ...int) model.Request {
	request := conversation()
	for i := range 20 {
		request.Tools = append(request.Tools, model.Tool{Name: fmt.Sprint("t", i)})
	}
	for _, i := range indexes {
		request.Tools[i].InputSchema = json.RawMessage(`{"type":"object","properties":{"x":` + schema + `}}`)
	}
	return request
}

func TestGenerate_SimplifiesRejectedSchemas(t *testing.T) {
	for api := range replies {
		for _, c := range []struct{ schema, trigger, message, want string }{
			{`true`, `"x":true`, unknownSchema, `"x":{}`},
			{`true`, `"x":true`, `invalid input_schema for tool "t3": cannot unmarshal bool`, `"x":{}`},
			{`false`, `"x":false`, "Bad request", `"properties":{}`},
			{`{"anyOf":[true],"items":true}`, `[true]`, unknownSchema, `{"anyOf":[{}],"items":{}}`},
			{`{"$ref":"#"}`, `$ref`, "JSON schema conversion failed: Unsupported ref: #", `"x":{}`},
			{`{"type":"string","maxLength":65536,"minLength":1}`, `"maxLength"`, "Failed to initialize samplers: failed to parse grammar",
				`"x":{"type":"string","minLength":1,"description":"Must have at most 65536 characters."}`},
			{`{"maxItems":50,"items":{"properties":{"maxItems":{"const":{"maxLength":99}}}}}`, `"maxItems":50`, "Bad request",
				`{"items":{"properties":{"maxItems":{"const":{"maxLength":99}}}},"description":"Must have at most 50 items."}`},
			{`{"type":"string","x-mcp-header":"X"}`, "x-mcp", `Unknown name "x-mcp-header" at 'tools[0].function_declarations[3].parameters'`, `"x":{"type":"string"}`},
			{`{"type":"string","x-mcp-header":"X"}`, "x-mcp", "Bad request", `"x":{"type":"string"}`},
			{`{"pattern":"^https://"}`, `"pattern"`, "Pattern must start with '^' and end with '$'", `regular expression ^https://"`},
		} {
			s := serve(t, api, rejects(c.trigger, c.message))
			for _, requests := range []int{2, 1} {
				if response, body := s.generate(t, withTools(c.schema, 3), requests); response.OmittedTools != nil || !strings.Contains(body, c.want) {
					t.Errorf("%s: omitted %v and sent %s", c.schema, response.OmittedTools, body)
				}
			}
		}
	}
}

func TestGenerate_FindsUnnamedToolsByHalving(t *testing.T) {
	for api := range replies {
		for _, message := range []string{unknownSchema, "Request contains an invalid argument."} {
			s, request := serve(t, api, rejects(`"strin"`, message)), withTools(`{"type":"strin"}`, 4, 17)
			request.Messages[2].Parts = []model.Part{image("one")}
			shown := ""
			response, err := s.Generate(t.Context(), request, func(text string) { shown += text })
			if got := response.OmittedTools; err != nil || shown != "ok" || len(got) != 2 || got[0].Name != "t4" || got[1].Name != "t17" ||
				!strings.Contains(got[0].Reason, message) {
				t.Fatalf("%s: shown %q, omitted %v, error %v", api, shown, got, err)
			}
			if bodies := s.received(); len(bodies) > 28 || !strings.Contains(bodies[len(bodies)-1], "b25l") {
				t.Errorf("%s: %d requests, ending with %s", api, len(bodies), bodies[len(bodies)-1])
			}
			_, body := s.generate(t, request, 1)
			wantJSON(t, body, "tools.#", "18")
		}
	}
}

func TestGenerate_KeepsToolsThatAreNotTheCause(t *testing.T) {
	for trigger, requests := range map[string]int{`"tools"`: 2, "hello": 3} {
		s := serve(t, chat, rejects(trigger, "m does not support tools"))
		_, err := s.Generate(t.Context(), withTools(""), nil)
		if err == nil || !strings.Contains(err.Error(), "does not support tools") || len(s.received()) != requests {
			t.Errorf("%s: error %v after %d requests", trigger, err, len(s.received()))
		}
	}
}

func TestGenerate_ReportsUsageAndOutageOfProbes(t *testing.T) {
	s := serve(t, chat, func(w http.ResponseWriter, r *http.Request, body string) bool {
		switch {
		case strings.Contains(body, `"echo"`):
			fmt.Fprint(w, `data: {"choices":[{"finish_reason":"length"}],"usage":{"prompt_tokens":30,"completion_tokens":16}}`+"\n\n")
		case !rejects("hello", unknownSchema)(w, r, body):
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return true
	})
	response, err := s.Generate(t.Context(), withTools(""), nil)
	if _, ok := errors.AsType[*model.Unavailable](err); !ok || response.ExtraUsage.Tokens() != 46 {
		t.Errorf("%d extra tokens, error %v", response.ExtraUsage.Tokens(), err)
	}
}

// The endpoint's first responses have the given statuses by chance. The requests are, in order: the full one, a trivial
// tool, the suspect, and then those three again.
func TestGenerate_OmitsToolOnlyAfterSecondRejections(t *testing.T) {
	for statuses, isOmitted := range map[string]bool{
		"400 200 400":             false,
		"400 200 400 400":         false,
		"400 200 400 400 400 400": false,
		"400 200 400 400 200 503": false,
		"400 200 400 400 200 400": true,
	} {
		for _, purpose := range []provider.Purpose{provider.Direct, provider.FirstTry, provider.AfterProbe} {
			next := strings.Fields(statuses)
			s := serve(t, chat, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
				if len(next) == 0 {
					return false
				}
				status, _ := strconv.Atoi(next[0])
				next = next[1:]
				w.WriteHeader(status)
				return status != http.StatusOK
			})
			request := conversation()
			request.Tools = []model.Tool{{Name: "f"}}
			_, _ = s.Generate(t.Context(), withExtras(request, provider.Extras{Purpose: purpose}), nil)
			next = nil
			if later, _ := s.generate(t, request, 1); (later.OmittedTools != nil) != isOmitted {
				t.Errorf("%s, purpose %d: a later request omits %v", statuses, purpose, later.OmittedTools)
			}
		}
	}
}

// A search that finds nothing spares only the requests with which a Run recovers from that error. The endpoint may later
// start to reject one of the same tools.
func TestGenerate_SearchesAgainOnALaterFirstTry(t *testing.T) {
	trigger := "hello"
	s := serve(t, chat, func(w http.ResponseWriter, r *http.Request, body string) bool {
		return rejects(trigger, "Bad request")(w, r, body)
	})
	request := withTools(`{"type":"strin","pattern":"^a$"}`, 4) // the client first guesses that the pattern is the cause
	request = withExtras(request, provider.Extras{Purpose: provider.FirstTry})
	if _, err := s.Generate(t.Context(), request, nil); err == nil {
		t.Fatal("the endpoint accepted the message")
	}
	trigger = `"strin"`
	response, err := s.Generate(t.Context(), request, nil)
	if omitted := response.OmittedTools; err != nil || len(omitted) != 1 || omitted[0].Name != "t4" {
		t.Errorf("omitted %v, error %v", omitted, err)
	}
}
