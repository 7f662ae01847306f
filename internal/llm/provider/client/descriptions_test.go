package client_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/openai"
)

var longDescription = strings.Repeat("Runs code. ", 100) + "The end."

// describedAtLength returns a request with a long description, and with contents that other changes would remove.
func describedAtLength() (model.Request, map[string]string) {
	request, contents := guessable()
	request.Tools[0].Description = longDescription
	request.ServerErrors = 2
	return request, contents
}

func hasWholeDescription(body string) bool {
	tool := gjson.Get(body, "tools.0")
	return tool.Get("description").Str == longDescription || tool.Get("function.description").Str == longDescription
}

// failsIf responds with an error to the requests whose body matches.
func failsIf(status int, message string, matches func(body string) bool) interceptor {
	return func(w http.ResponseWriter, _ *http.Request, body string) bool {
		if !matches(body) {
			return false
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error":{"message":%q}}`, message)
		return true
	}
}

func TestDescriptions_AreSentWholeAndOnce(t *testing.T) {
	request, _ := describedAtLength()
	for api := range replies {
		_, body := serve(t, api, nil).generate(t, request, 1)
		if !hasWholeDescription(body) || strings.Count(body, "Runs code.") != 100 {
			t.Errorf("%s got %s", api, body)
		}
	}
}

func TestDescriptions_UseUpNoScriptedResponse(t *testing.T) {
	request, _ := describedAtLength()
	mock := mcptest.NewModel(t, mcptest.Say("first"))
	s := serve(t, chat, nil, func(o *openai.Options) { o.BaseURL = mock.URL() })
	if response, err := s.Generate(t.Context(), request, nil); err != nil || response.Text != "first" {
		t.Errorf("got %q, %v", response.Text, err)
	}
}

func TestDescriptions_MoveIntoTheSchemaBeforeAnythingIsLost(t *testing.T) {
	request, contents := describedAtLength()
	ctx := provider.WithPurpose(t.Context(), provider.FirstTry)
	for message, status := range map[string]int{
		"Invalid 'tools[0].function.description': string too long": 400,
		"'Does not support images' is too long":                    400,
		"Invalid schema for function 't2'":                         400,
		"The request does not match the schema":                    400,
		"Invalid request parameters":                               400,
		"Bad request; see the documentation":                       400,
		"":                                                         422,
		"Internal Server Error":                                    500,
		"upstream: a description is too long":                      502,
	} {
		for _, api := range []string{chat, responses} {
			s := serve(t, api, failsIf(status, message, hasWholeDescription))
			for range 2 {
				if response, err := s.Generate(ctx, request, nil); err != nil || len(response.WarningDetails)+len(response.OmittedTools) > 0 {
					t.Fatalf("%s, %q: got %+v, %v", api, message, response, err)
				}
			}
			_, body := s.generate(t, request, 1)
			for name, text := range contents {
				if !strings.Contains(body, text) || !strings.Contains(body, longDescription) {
					t.Errorf("%s, %q: the request lacks the %s or the description: %s", api, message, name, body)
				}
			}
		}
	}
}

func TestDescriptions_StayWholeAfterAnotherRejection(t *testing.T) {
	request, _ := describedAtLength()
	for _, message := range []string{"nope", `Invalid schema: {"description":"x","example":"kept"}`} {
		s := serve(t, chat, rejects(`"example"`, message))
		s.generate(t, request, 3)
		if _, body := s.generate(t, request, 1); !hasWholeDescription(body) {
			t.Errorf("after %q, the request is %s", message, body)
		}
	}
}

// Each outage ends just before the request with short descriptions.
func TestDescriptions_StayWholeAfterOutages(t *testing.T) {
	request, _ := describedAtLength()
	received := 0
	s := serve(t, chat, failsIf(500, "down", func(string) bool {
		received++
		return received%4 == 1 || received%4 == 2
	}))
	for range 3 {
		s.generate(t, request, 3)
		if _, body := s.generate(t, request, 1); !hasWholeDescription(body) {
			t.Fatalf("after an outage, the request is %s", body)
		}
	}
}

func TestDescriptions_AddAtMostOneRequestToAnOutage(t *testing.T) {
	for _, test := range []struct {
		api, description string
		status, requests int
	}{
		{chat, longDescription, 500, 3},
		{chat, longDescription, 503, 2},
		{chat, longDescription, 429, 2},
		{chat, strings.Repeat("é", 1024), 500, 2},
		{claude, longDescription, 500, 2},
	} {
		request, _ := describedAtLength()
		request.Tools[0].Description = test.description
		request.Attempts = 2
		s := serve(t, test.api, failsIf(test.status, "down", func(string) bool { return true }))
		_, err := s.Generate(t.Context(), request, nil)
		if got := len(s.received()); got != test.requests || !strings.HasSuffix(fmt.Sprint(err), "after 2 attempts: down") {
			t.Errorf("%s, status %d: got %v after %d requests", test.api, test.status, err, got)
		}
	}
}
