package models_test

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// annsHash is the hash of acme/ann under the key of identifying. Providers remember it, so it must not change.
const annsHash = "1db2e6fabb01a8db2c8205938628d387"

// identifying returns a runtime whose endpoint sends the user's hash.
func (d dialect) identifying(t *testing.T, mock *mcptest.Model) *psych.Runtime {
	e := psych.Endpoint{
		BaseURL:          mock.URL(),
		CredentialHeader: d.credentialHeader(),
		Key:              func(context.Context) (secret.Text, error) { return secret.NewText(operatorKey), nil },
		UserKey:          secret.NewText("an-identity-key"),
	}
	models := map[string]psych.Model{"openai": e.OpenAI(), "openai-responses": e.OpenAIResponses(), "anthropic": e.Anthropic()}
	return harness.Start(t, psych.Options{Model: models[d.api]})
}

func runFor(t *testing.T, runtime *psych.Runtime, scope psych.Scope, model string) error {
	version, err := spec.Parse("agent.yaml", []byte("{name: agent, model: "+model+"}"))
	check(t, err)
	run, err := runtime.Start(t.Context(), scope, version, "Hello")
	check(t, err)
	_, err = run.Wait(t.Context())
	return err
}

func TestSendUser_UsesTheFieldOfEachAPI(t *testing.T) {
	eachDialect(t, func(t *testing.T, d dialect) {
		field := map[string]string{"openai": "user", "openai-responses": "safety_identifier", "anthropic": "metadata.user_id"}[d.api]
		own := map[string]string{"openai": "{user: own}", "openai-responses": "{safety_identifier: own}", "anthropic": "{metadata: {user_id: own}}"}[d.api]
		mock := d.start(t)
		mock.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("Hi") })
		runtime := d.identifying(t, mock)
		sent := func() string { return gjson.GetBytes(last(accepted(mock)).Body, field).Str }
		check(t, runFor(t, runtime, harness.Acme, "m"))
		if d.name == "mistral" { // it rejects the field, which is remembered
			before := len(mock.Requests())
			check(t, runFor(t, runtime, harness.Acme, "m"))
			if sent() != "" || len(mock.Requests()) != before+1 {
				t.Errorf("sent %q, and %d requests", sent(), len(mock.Requests()))
			}
			return
		}
		got := []string{sent()}
		for _, scope := range []psych.Scope{{Tenant: "acmea", Principal: "nn"}, {Tenant: "acme"}} {
			check(t, runFor(t, runtime, scope, "m"))
			if slices.Contains(got, sent()) || len(sent()) != len(annsHash) {
				t.Errorf("%s has the hash %q, after %q", scope, sent(), got)
			}
			got = append(got, sent())
		}
		check(t, runFor(t, runtime, harness.Acme, "{model: m, extra_body: "+own+"}"))
		if got[0] != annsHash || sent() != "own" {
			t.Errorf("sent %q for ann, and %q with extra_body", got[0], sent())
		}
	})
}

func TestSendUser_IsDroppedOnlyIfTheFieldIsRejected(t *testing.T) {
	for message, dropped := range map[string]bool{
		"Unrecognized request argument supplied: user": true,
		"Bad request": true,
		"This user's access has been temporarily limited for potentially suspicious activity": false,
		"The request is not allowed, because its user is blocked":                             false,
	} {
		d := dialect{api: "openai"}
		mock := mcptest.NewModel(t)
		mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			if gjson.GetBytes(request.Body, "user").Exists() {
				return mcptest.ModelFailure(http.StatusBadRequest, message)
			}
			return mcptest.Say("Hi")
		})
		if err := runFor(t, d.identifying(t, mock), harness.Acme, "m"); (err == nil) != dropped {
			t.Errorf("%s: the Run ended with %v", message, err)
		}
	}
}
