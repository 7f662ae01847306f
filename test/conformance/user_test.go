package conformance_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/journal"
)

// fakeUser consents on every authorization page and accepts every elicitation request.
type fakeUser struct{}

// Begin implements [psych.AuthorizationRedirect].
func (fakeUser) Begin(context.Context, psych.Authorization) (psych.Redirection, error) {
	return &visit{back: make(chan url.Values, 1)}, nil
}

// decide answers the elicitation request that suspended a Run.
func (fakeUser) decide(ctx context.Context, runs psych.Runs, id string, wait journal.Suspended) error {
	if wait.Reason != journal.ReasonInput {
		return fmt.Errorf("the run waits for %s: %s", wait.Reason, wait.Because)
	}
	requests, err := elicitation.Parse(wait.Input.Requests)
	if err != nil {
		return err
	}
	answer := map[string]any{}
	for _, request := range requests {
		content := map[string]any{}
		for _, field := range request.Fields {
			if field.Default != nil && !field.Required {
				continue // the runtime applies the default
			}
			if field.Type != elicitation.Boolean {
				return fmt.Errorf("the field %q is a %s, which the fake user cannot answer", field.Name, field.Type)
			}
			content[field.Name] = true
		}
		answer[request.Key] = map[string]any{"action": "accept", "content": content}
	}
	written, err := json.Marshal(answer)
	if err != nil {
		return err
	}
	return runs.Answer(ctx, id, wait.CallID, "person", written)
}

// visit is one authorization flow in the user's browser.
type visit struct{ back chan url.Values }

// RedirectURI implements [psych.Redirection]. Nothing listens there, because Visit delivers the query
// directly.
func (*visit) RedirectURI() string { return "http://127.0.0.1:3000/callback" }

// Visit implements [psych.Redirection].
func (v *visit) Visit(ctx context.Context, authorizationURL string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, authorizationURL, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		return err
	}
	_ = response.Body.Close()
	location, err := response.Location()
	if err != nil {
		return fmt.Errorf("the authorization page returned %s without a redirect", response.Status)
	}
	v.back <- location.Query()
	return nil
}

// Callback implements [psych.Redirection].
func (v *visit) Callback(ctx context.Context) (url.Values, error) {
	select {
	case query := <-v.back:
		return query, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Finish implements [psych.Redirection].
func (*visit) Finish(error) {}
