package models_test

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/azure"
	"github.com/psych-systems/psych-go/model/bedrock"
	"github.com/psych-systems/psych-go/model/vertex"
	"github.com/psych-systems/psych-go/secret"
)

// cloudCase is an endpoint with a cloud identity, and the route on which its requests must arrive.
type cloudCase struct{ vendor, api, base, model, route string }

var cloudCases = map[string]cloudCase{
	"bedrock-claude": {"aws", "anthropic", "", "arn:aws:bedrock:us-east-1:1:inference-profile/claude-v1:0",
		"/model/arn%3Aaws%3Abedrock%3Aus-east-1%3A1%3Ainference-profile%2Fclaude-v1%3A0/invoke-with-response-stream"},
	"bedrock-messages": {"aws", "anthropic", "/anthropic", "m", "/anthropic/v1/messages"},
	"bedrock-chat":     {"aws", "openai", "/openai/v1", "m", "/openai/v1/chat/completions"},
	"vertex-claude":    {"google", "anthropic", vertexPath, "claude@1", vertexPath + "/publishers/anthropic/models/claude@1:streamRawPredict"},
	"google-claude":    {"google", "anthropic", vertexPath + "/workspaces/w/invoke", "m", vertexPath + "/workspaces/w/invoke/v1/messages"},
	"vertex-gemini":    {"google", "openai", vertexPath + "/endpoints/openapi", "google/gemini", vertexPath + "/endpoints/openapi/chat/completions"},
	"azure-responses":  {"azure", "openai-responses", "/openai/v1", "m", "/openai/v1/responses"},
}

func eachCloud(t *testing.T, test func(*testing.T, cloudCase)) {
	t.Parallel()
	for name, c := range cloudCases {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, c) })
	}
}

func (c cloudCase) options(mock *cloudMock) psych.Options {
	stored := func(context.Context) (secret.Text, error) { return secret.NewText(mock.identity()), nil }
	e := psych.Endpoint{BaseURL: mock.URL + c.base, Auth: map[string]*psych.CloudIdentity{
		"aws":    bedrock.Identity(bedrock.Options{Region: "us-east-1", Secret: stored}),
		"google": vertex.Identity(vertex.Options{Secret: stored}),
		"azure":  azure.Identity(azure.Options{Secret: stored}),
	}[c.vendor]}
	roots := x509.NewCertPool()
	roots.AddCert(mock.Certificate())
	return psych.Options{
		RootCAs: roots,
		Model:   map[string]psych.Model{"openai": e.OpenAI(), "openai-responses": e.OpenAIResponses(), "anthropic": e.Anthropic()}[c.api],
	}
}

func (c cloudCase) generate(t *testing.T, mock *cloudMock, id string) error {
	options := c.options(mock)
	out, err := egress.New(egress.Options{RootCAs: options.RootCAs})
	check(t, err)
	defer out.Close()
	port, err := options.Model(out, nil)
	check(t, err)
	_, err = port.Generate(t.Context(), model.Request{Model: id, Attempts: 1, Messages: []model.Message{{Role: model.RoleUser, Text: "Hi"}}}, nil)
	if text := fmt.Sprint(err); strings.Contains(text, "cloudToken") || strings.Contains(text, cloudSecret) {
		t.Errorf("the error contains a secret: %s", text)
	}
	return err
}

func TestCloud_ReplacesCredentialRevokedMidRun(t *testing.T) {
	eachCloud(t, func(t *testing.T, c cloudCase) {
		mock := newCloudMock(t, c.vendor, mcptest.NewModel(t, mcptest.Ask(modelCall("orders__find", "{}")), mcptest.Say("Done.")))
		orders := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", func(call mcptest.Call) mcptest.Result {
			if header := fmt.Sprint(call.Header); call.Token != "" || strings.Contains(header, "cloudToken") {
				t.Errorf("the MCP server received %s", header)
			}
			mock.locked(func() { mock.revoked = mock.issued })
			return mcptest.Text("found")
		})))
		options := c.options(mock)
		options.MCP = &psych.MCP{}
		agent := fmt.Sprintf("name: a\nmodel: {model: %q}\nmcp_servers: [{name: orders, url: %q}]", c.model, harness.ServerSpec(orders).URL)
		result, err := run(t, harness.Start(t, options), modelAcme, agent, "Find it.")
		check(t, err)
		mock.locked(func() {
			if result.Text != "Done." || mock.issued != 2 || len(mock.paths) != 3 || last(mock.paths) != c.route {
				t.Errorf("%q after %d tokens and the requests %v", result.Text, mock.issued, mock.paths)
			}
		})
	})
}

func TestCloud_RefreshesRejectedCredentialOnce(t *testing.T) {
	eachCloud(t, func(t *testing.T, c cloudCase) {
		mock := newCloudMock(t, c.vendor, nil)
		mock.locked(func() { mock.revoked = 100 })
		contains(t, fmt.Sprint(c.generate(t, mock, c.model)), "rejected the credential", "[redacted]")
		mock.locked(func() {
			if mock.issued != 2 || len(mock.paths) != 2 {
				t.Errorf("%d tokens and %d requests, want 2 of each", mock.issued, len(mock.paths))
			}
		})
	})
}

func TestCloud_ClassifiesTokenServiceErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []cloudCase{cloudCases["vertex-gemini"], cloudCases["azure-responses"]} {
		for _, status := range []int{http.StatusUnauthorized, http.StatusServiceUnavailable} {
			mock := newCloudMock(t, c.vendor, nil)
			mock.locked(func() { mock.tokenStatus = status })
			err := c.generate(t, mock, c.model)
			contains(t, fmt.Sprint(err), fmt.Sprintf("returned %d invalid_client", status))
			if _, outage := errors.AsType[*model.Unavailable](err); outage != (status == http.StatusServiceUnavailable) {
				t.Errorf("%s: outage = %v for %v", c.vendor, outage, err)
			}
		}
	}
}

func TestCloud_ModelIDCannotChangeRoute(t *testing.T) {
	t.Parallel()
	for _, c := range []cloudCase{cloudCases["bedrock-claude"], cloudCases["vertex-claude"]} {
		for _, id := range []string{"..", "a/../../b", "a?b", "a#b", "a%2Fb"} {
			contains(t, fmt.Sprint(c.generate(t, newCloudMock(t, c.vendor, nil), id)), "was not sent", "model ID")
		}
	}
}

func TestCloud_ReportsBedrockStreamException(t *testing.T) {
	t.Parallel()
	mock := newCloudMock(t, "aws", mcptest.NewModel(t))
	contains(t, fmt.Sprint(cloudCases["bedrock-claude"].generate(t, mock, "m")), "failed within the stream")
}

func TestCloud_DoctorUsesIdentityOrTenantKey(t *testing.T) {
	eachCloud(t, func(t *testing.T, c cloudCase) {
		mock := newCloudMock(t, c.vendor, mcptest.NewModel(t))
		mock.model.AnswerWith(repeatResult)
		region := map[string]string{"aws": "us-east-1"}[c.vendor]
		cli := deploy(t, fmt.Sprintf("model: {api: %s, base_url: %q, auth: %s, auth_credential: identity, region: %q}\n"+
			"egress: {ca_file: ca.pem}\ntenants: {acme: {model_credentials: {default: own-key}}}", c.api, mock.URL+c.base, c.vendor, region))
		cli.write("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: mock.Certificate().Raw})))
		cli.write("secrets.yaml", fmt.Sprintf(`{"*": {"*": {identity: %q}}, acme: {"*": {own-key: sk-acme}}}`, mock.identity()))
		cli.command(0, "doctor", "--model", c.model)
		mock.locked(func() { mock.revoked = 100 }) // only the tenant's key works now
		cli.command(0, "doctor", "--model", c.model, "--scope", "acme")
	})
}

func TestConfig_RejectsInvalidEndpointSettings(t *testing.T) {
	t.Parallel()
	const url = "base_url: https://example.com, "
	for fields, want := range map[string]string{
		url + "auth: gcp":                                        "aws, google or azure",
		"cache_ttl: 30m":                                         "5m or 1h",
		"cache_ttl: 1h, cache_markers: false":                    "no effect",
		"prices: {m: {input: 1, output: 1, cache_write_1h: -1}}": "the price of",
		"auth: azure":                                            "requires base_url",
		url + "auth: aws, credential: key":                       "cannot be combined",
		"auth_credential: key":                                   "requires auth",
		url + "auth: google, region: us-1":                       "requires auth: aws",
		url + "auth: aws, region: Virginia":                      "us-east-1",
	} {
		_, err := config.Parse("runtime.yaml", []byte("model: {"+fields+"}"))
		contains(t, fmt.Sprint(err), want)
	}
}

func TestConfig_EnablesOneHourCache(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t)
	mock.AnswerWith(repeatResult)
	text := fmt.Sprintf("model: {base_url: %q, cache_markers: true, cache_ttl: 1h, prices: {m: {input: 3, output: 15, cache_write_1h: 6}}}", mock.URL())
	deploy(t, text).command(0, "doctor", "--model", "m")
	contains(t, string(last(mock.Requests()).Body), `"ttl":"1h"`)
	parsed, err := config.Parse("runtime.yaml", []byte(text))
	check(t, err)
	if price := parsed.Prices()["default"]["m"].CacheWrite1h; price == nil || *price != 6 {
		t.Errorf("cache_write_1h = %v", price)
	}
}

func TestDoctor_AcceptsFullRouteAsBaseURL(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"/v1/chat/completions", "/v1/responses?a=b", "/v1/messages", "/gateway/messages"} {
		mock := mcptest.NewModel(t)
		mock.AnswerWith(repeatResult)
		host := newRouteHost(t, route, mock)
		deploy(t, fmt.Sprintf("model: {base_url: %q}", host+route)).command(0, "doctor", "--model", "m")
	}
}

// newRouteHost serves a model on exactly one route and returns the server's URL.
func newRouteHost(t *testing.T, route string, mock *mcptest.Model) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI != route {
			http.NotFound(w, r)
			return
		}
		r.URL.Path = strings.Replace(r.URL.Path, "/gateway", "/v1", 1)
		mock.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}
