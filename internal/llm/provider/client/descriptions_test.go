package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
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
	provider.SetExtras(&request, provider.Extras{Purpose: provider.FirstTry})
	for message, status := range map[string]int{
		"Invalid 'tools[0].function.description': string too long": 400,
		"'Does not support images' is too long":                    400,
		"'Sets a spending limit' is too long - 'description'":      400,
		"'Sets a spending limit' is too long":                      400,
		"At most 1024 characters: 'Sets a spending limit'":         422,
		"Invalid schema for function 't2'":                         400,
		"The request does not match the schema":                    400,
		"Invalid request parameters":                               400,
		"Bad request; see the documentation":                       400,
		"":                                                         422,
		"Internal Server Error":                                    500,
		"upstream: a description is too long":                      502,
		"Bad Gateway":                                              502,
		"All providers failed":                                     503,
		"Input is too long":                                        400,
		"Too large":                                                413,
	} {
		for _, api := range []string{chat, responses} {
			s := serve(t, api, failsIf(status, message, hasWholeDescription))
			for range 2 {
				if response, err := s.Generate(t.Context(), request, nil); err != nil || len(response.WarningDetails)+len(response.OmittedTools) > 0 {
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

// Each call has one attempt, as in a durable Run.
func TestDescriptions_StayWholeAfterOutagesAndOverflows(t *testing.T) {
	request, _ := describedAtLength()
	request.Attempts = 1
	request.ServerErrors = 1
	for message, status := range map[string]int{"down": 500, "": 502, "Input is too long": 400} {
		// In outcomes, x is a request that fails. In want, W is one with whole descriptions, and a space ends a call.
		for outcomes, want := range map[string]string{
			"x..x.x..": "Ws W W W W W W ",
			"xxxx..":   "Ws s s s W ",
			"xx.x..":   "Ws s Ws W ",
			"x.xx..":   "Ws Ws s W ",
			".xxx.":    "W W W W W ",
		} {
			received := 0
			s := serve(t, chat, failsIf(status, message, func(string) bool {
				received++
				return received <= len(outcomes) && outcomes[received-1] == 'x'
			}))
			var got strings.Builder
			for range strings.Count(want, " ") {
				got.WriteString(sentForms(t, s, request) + " ")
			}
			if got.String() != want {
				t.Errorf("status %d, outcomes %s: sent %q, want %q", status, outcomes, got.String(), want)
			}
		}
	}
}

// sentForms makes a call that may fail. It returns W for each request with whole descriptions, and s for each other.
func sentForms(t *testing.T, s *server, request model.Request) string {
	before := len(s.received())
	_, _ = s.Generate(t.Context(), request, nil)
	var forms strings.Builder
	for _, body := range s.received()[before:] {
		if hasWholeDescription(body) {
			forms.WriteString("W")
		} else {
			forms.WriteString("s")
		}
	}
	return forms.String()
}

func TestDescriptions_StayShortIfARateLimitStopsThatAttempt(t *testing.T) {
	request, _ := describedAtLength()
	request.Attempts = 1
	for want, statuses := range map[string][]int{
		"Ws s W ": {502, 429},
		"W W W ":  {429, 429},
	} {
		received := 0
		s := serve(t, chat, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
			if received == len(statuses) {
				return false
			}
			w.WriteHeader(statuses[received])
			received++
			return true
		})
		var got strings.Builder
		for range 3 {
			got.WriteString(sentForms(t, s, request) + " ")
		}
		if got.String() != want {
			t.Errorf("statuses %v: sent %q, want %q", statuses, got.String(), want)
		}
	}
}

func TestDescriptions_AreNotSuspectedOfAnUnpaidAccount(t *testing.T) {
	request, _ := describedAtLength()
	for message, status := range map[string]int{"Insufficient credits": 400, "Insufficient credits; see the plan's description": 402} {
		s := serve(t, chat, failsIf(status, message, hasWholeDescription))
		if got := sentForms(t, s, request); got != "W" {
			t.Errorf("%q: sent %q", message, got)
		}
	}
}

func TestDescriptions_AreSuspectedAgainAfterTenMinutes(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		request, _ := describedAtLength()
		request.Attempts = 1
		var isStrict atomic.Bool
		s := serve(t, chat, failsIf(502, "", func(body string) bool { return isStrict.Load() && hasWholeDescription(body) }))
		s.generate(t, request, 1)
		isStrict.Store(true)
		time.Sleep(10 * time.Minute)
		s.generate(t, request, 2)
	})
}

func TestDescriptions_DoNotHideAnOverflow(t *testing.T) {
	request, _ := describedAtLength()
	for message, requests := range map[string]int{"Input is too long": 2, "The maximum context length is 8192 tokens": 1} {
		s := serve(t, chat, rejects("Runs code.", message))
		_, err := s.Generate(t.Context(), request, nil)
		if _, ok := errors.AsType[*model.ContextOverflow](err); !ok || len(s.received()) != requests {
			t.Errorf("%q: got %v after %d requests", message, err, len(s.received()))
		}
	}
}

func TestDescriptions_AddAtMostOneRequestToAnOutage(t *testing.T) {
	for _, test := range []struct {
		api, description string
		status, requests int
	}{
		{chat, longDescription, 500, 3},
		{chat, longDescription, 502, 3},
		{chat, longDescription, 503, 3},
		{chat, longDescription, 504, 2},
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

// withPhoto returns request with a new message that has a photo, which is "cGhvdG8=" in a body.
func withPhoto(request model.Request) model.Request {
	photo := model.Message{Role: model.RoleUser, Parts: []model.Part{image("photo")}}
	request.Messages = append(slices.Clone(request.Messages), photo)
	return request
}

// The tools come first in the prompt cache, so a request with short descriptions reads nothing from it.
func TestDescriptions_StayWholeAfterARejectedPhotoIfJustAccepted(t *testing.T) {
	request, _ := describedAtLength()
	for _, message := range []string{"Could not process image", "Invalid base64 data", "You uploaded an unsupported image."} {
		for _, api := range []string{chat, responses} {
			s := serve(t, api, rejects("cGhvdG8=", message))
			s.generate(t, request, 1)
			if got := sentForms(t, s, withPhoto(request)); got != "WW" {
				t.Errorf("%s, %q: sent %q", api, message, got)
			}
		}
	}
}

// A gateway may switch to a provider that enforces the limit.
func TestDescriptions_AreStillSuspectedOfOtherErrorsIfJustAccepted(t *testing.T) {
	request, _ := describedAtLength()
	for _, message := range []string{
		"Invalid description: 'Reads an image file'",
		"'Reads an image file' is too long",
		"The request does not match the schema; see the documentation",
		"Invalid request parameters",
	} {
		var isStrict atomic.Bool
		s := serve(t, chat, failsIf(400, message, func(body string) bool { return isStrict.Load() && hasWholeDescription(body) }))
		s.generate(t, request, 1)
		isStrict.Store(true)
		if response, body := s.generate(t, withPhoto(request), 2); len(response.WarningDetails) > 0 || !strings.Contains(body, "cGhvdG8=") {
			t.Errorf("%q: got the warnings %v for %s", message, response.Warnings, body)
		}
	}
}
