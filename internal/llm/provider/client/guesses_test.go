package client_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// guessable returns a request from which each of the client's guesses removes one of the texts in the second result.
func guessable() (model.Request, map[string]string) {
	request := withTools(`{"example":"kept"}`, 3)
	request.Tools = request.Tools[2:5]
	request.Messages[1].Text = "I will look."
	request.Messages[2].Parts = []model.Part{image("one")}
	return request, map[string]string{"schema": `"example"`, "image": "b25l", "text beside calls": "I will look.", "tool": `"t4"`}
}

// A guess is kept only if the full request failed twice, and then succeeded without that content.
func TestGenerate_KeepsOnlyGuessesThatWereNeededAndWorked(t *testing.T) {
	request, contents := guessable()
	for name, content := range contents {
		for _, test := range []struct {
			name string
			// rejects decides on a request, given the number of earlier rejections.
			rejects func(body string, earlier int) bool
			kept    bool
		}{
			{"it is rejected once", func(body string, earlier int) bool { return strings.Contains(body, content) && earlier == 0 }, false},
			{"nothing helps", func(body string, _ int) bool {
				return strings.Contains(body, content) || strings.Contains(body, "hello")
			}, false},
			{"it is the cause", func(body string, _ int) bool { return strings.Contains(body, content) }, true},
		} {
			rejections := 0
			recovered := false
			s := serve(t, chat, func(w http.ResponseWriter, _ *http.Request, body string) bool {
				if recovered || !test.rejects(body, rejections) {
					return false
				}
				rejections++
				w.WriteHeader(http.StatusUnprocessableEntity)
				return true
			})
			if _, err := s.Generate(t.Context(), withExtras(request, provider.Extras{Purpose: provider.FirstTry}), nil); test.kept && err != nil {
				t.Errorf("%s, %s: %v", name, test.name, err)
			}
			s.mu.Lock()
			recovered = true
			s.mu.Unlock()
			_, body := s.generate(t, request, 1)
			for other, text := range contents {
				// Media that an error does not mention is omitted from that one request.
				if lost := test.kept && other == name && name != "image"; strings.Contains(body, text) == lost {
					t.Errorf("%s, %s: the next request lacks the %s: %t", name, test.name, other, !lost)
				}
			}
		}
	}
}

// A gateway may say "parameters" of any field. Only an error that names a tool or a schema is trusted the first time.
func TestGenerate_ConfirmsVagueErrorBeforeSimplifyingSchemas(t *testing.T) {
	for message, isTrusted := range map[string]bool{
		"Invalid request parameters":                              false,
		"Invalid parameters. Please try again.":                   false,
		"Invalid parameters for a function":                       true,
		"Unknown name in 'declarations.parameters'":               true,
		"Unknown name at 'function_declarations[1].parameters'":   true,
		"parameters.properties[x]: the keyword is not recognized": true,
		unknownSchema: true,
	} {
		for _, isPermanent := range []bool{false, true} {
			request, _ := guessable()
			rejected := false
			s := serve(t, chat, func(w http.ResponseWriter, r *http.Request, body string) bool {
				if rejected && !isPermanent {
					return false
				}
				rejected = true
				return rejects(`"example"`, message)(w, r, body)
			})
			if _, err := s.Generate(t.Context(), withExtras(request, provider.Extras{Purpose: provider.FirstTry}), nil); err != nil {
				t.Errorf("%s: %v", message, err)
			}
			response, body := s.generate(t, request, 1)
			if isSimplified := !strings.Contains(body, `"example"`); isSimplified != (isTrusted || isPermanent) || response.OmittedTools != nil {
				t.Errorf("%s, permanent %t: the next request is %s", message, isPermanent, body)
			}
		}
	}
}

func TestGenerate_WarnsIfSimplifiedSchemaTellsLess(t *testing.T) {
	for schema, want := range map[string]string{
		`{"pattern":"^a$","example":"a","x-enum-descriptions":["A"]}`: "t3 lacks example, x-enum-descriptions",
		`{"pattern":"^a$","x-mcp-header":"X","maxLength":999}`:        "",
	} {
		s := serve(t, chat, rejects(`"pattern"`, unknownSchema))
		for _, requests := range []int{2, 1} {
			response, _ := s.generate(t, withTools(schema, 3), requests)
			if got := strings.Join(response.Warnings, ""); !strings.HasSuffix(got, want) || (got == "") != (want == "") {
				t.Errorf("%s: got the warning %q", schema, got)
			}
		}
	}
}

func TestGenerate_WarnsOfDiscardedContent(t *testing.T) {
	const stop = `{"choices":[{"delta":{"content":"ok"},"finish_reason":"stop"}]}`
	for _, test := range []struct {
		api, want string
		events    []string
	}{
		{chat, "", []string{`{"citations":[],"choices":[{"delta":{"annotations":[ ],"images":null,"audio":null}}]}`, stop}},
		{chat, "images", []string{`{"choices":[{"delta":{"images":[{"type":"image_url"}]}}]}`, stop}},
		{chat, "images", []string{`{"choices":[{"delta":{"content":[{"type":"image_url"}]}}]}`, stop}},
		{chat, "audio", []string{`{"choices":[{"delta":{"audio":{"data":"AA"}}}]}`, stop}},
		{chat, "citations", []string{`{"choices":[{"delta":{"annotations":[{"type":"url_citation"}]}}]}`, stop}},
		{chat, "citations", []string{`{"citations":["https://a.example"],` + stop[1:]}},
		{responses, "", []string{`{"output":[{"type":"message","content":[{"text":"ok","annotations":[]}]}]}`}},
		{responses, "citations", []string{`{"output":[{"type":"message","content":[{"text":"ok","annotations":[{"type":"file_citation"}]}]}]}`}},
		{responses, "", []string{`{"output":[{"type":"message","content":[{"text":"ok","annotations":[{"type":"file"}]}]}]}`}},
		{responses, "", []string{`{"type":"response.output_text.annotation.added","annotation":{"type":"file"}}`, `{"output":[]}`}},
		{responses, "citations", []string{`{"type":"response.output_text.annotation.added","annotation":{"type":"url_citation"}}`, `{"output":[]}`}},
		{chat, "", []string{`{"choices":[{"delta":{"annotations":[{"type":"file","file":{"name":"url_citation"}}]}}]}`, stop}},
		{chat, "", []string{`{"choices":[{"message":{"content":"ok","annotations":[{"type":"file"}]},"finish_reason":"stop"}]}`}},
		{chat, "citations", []string{`{"choices":[{"message":{"annotations":[{"type":"file"},{"type":"url_citation"}]},"finish_reason":"stop"}]}`}},
		{chat, "citations", []string{`{"citations":["https://a.example"],"choices":[{"delta":{}}]}`, stop}},
		{responses, "images", []string{`{"output":[{"type":"image_generation_call","result":"AA"}]}`}},
		{claude, "", []string{`{"type":"message","content":[{"type":"text","text":"ok","citations":[]}],"stop_reason":"end_turn"}`}},
		{claude, "citations", []string{`{"type":"message","content":[{"type":"text","text":"ok","citations":[{}]}],"stop_reason":"end_turn"}`}},
		{claude, "citations", []string{
			`{"type":"content_block_delta","index":0,"delta":{"type":"citations_delta","citation":{"url":"a"}}}`,
			`{"type":"message_delta","delta":{"stop_reason":"end_turn"}}`,
		}},
	} {
		response, _ := serve(t, test.api, streamsOnce(test.events...)).generate(t, conversation(), 1)
		var want []model.Warning
		if test.want != "" {
			want = append(want, warning.ResponseIncomplete.New("default/m: "+test.want, ""))
		}
		if !slices.EqualFunc(response.WarningDetails, want, func(a, b model.Warning) bool { return a.Code == b.Code && a.Subject == b.Subject }) {
			t.Errorf("%s: got the warnings %v", test.events[0], response.WarningDetails)
		}
	}
}
