package bedrock

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/cloud"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

// recorder responds in place of the network, so these tests can use the vendor's host names.
type recorder struct{ sent *http.Request }

func (r *recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	r.sent = request
	return &http.Response{
		StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}},
		Body: io.NopCloser(strings.NewReader(`{"type":"message","stop_reason":"end_turn"}`)),
	}, nil
}

func TestMessages_UseRouteAndCredentialOfHost(t *testing.T) {
	const (
		runtime  = "https://bedrock-runtime.us-east-1.amazonaws.com"
		platform = "https://aws-external-anthropic.us-east-1.api.aws"
		invoke   = "/model/m/invoke-with-response-stream"
		keys     = `{"AccessKeyId":"id","SecretAccessKey":"key"}`
	)
	text := func(value string) func(context.Context) (secret.Text, error) {
		return func(context.Context) (secret.Text, error) { return secret.NewText(value), nil }
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_BEARER_TOKEN_BEDROCK", "from-env") // must not replace the chain's identity
	t.Setenv("AWS_ACCESS_KEY_ID", "chain")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	t.Setenv("AWS_PROFILE", "")
	out, err := egress.New(egress.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	for _, c := range []struct {
		base string
		// identity is nil for an endpoint with the key "plain".
		identity         *Options
		path, credential string
	}{
		{platform, &Options{Secret: text(keys)}, "/v1/messages", "/us-east-1/aws-external-anthropic/aws4_request"},
		{runtime, &Options{Secret: text(keys)}, invoke, "/us-east-1/bedrock/aws4_request"},
		{runtime, &Options{Secret: text("ABSKexample\n")}, invoke, "Authorization=Bearer ABSKexample"},
		{runtime, &Options{}, invoke, "Credential=chain/"},
		{runtime, nil, invoke, "X-Api-Key= Authorization=Bearer plain"},
		{runtime + "/anthropic", nil, "/anthropic/v1/messages", "X-Api-Key=plain"},
		{platform, nil, "/v1/messages", "X-Api-Key=plain"},
		{"https://bedrock-runtime.us-east-1.gateway.example", nil, "/v1/messages", "X-Api-Key=plain"},
	} {
		network := &recorder{}
		options := anthropic.Options{BaseURL: c.base, Client: &http.Client{Transport: network}}
		if c.identity == nil {
			options.Key = text("plain")
			cloud.AttachKey(&options)
		} else if err := cloud.Attach(Identity(*c.identity), &options, true, out); err != nil {
			t.Fatal(err)
		}
		port, err := anthropic.New(options)
		if err == nil {
			_, err = port.Generate(t.Context(), model.Request{Model: "m", Messages: []model.Message{{Role: model.RoleUser, Text: "Hi"}}}, nil)
		}
		if err != nil {
			t.Fatalf("%s: %v", c.base, err)
		}
		got := "X-Api-Key=" + network.sent.Header.Get("X-Api-Key") + " Authorization=" + network.sent.Header.Get("Authorization")
		if network.sent.URL.Path != c.path || !strings.Contains(got, c.credential) {
			t.Errorf("%s: sent %s to %s, want %s to %s", c.base, got, network.sent.URL.Path, c.credential, c.path)
		}
	}
}
