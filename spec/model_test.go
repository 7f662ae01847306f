package spec_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/spec"
)

func TestModel_SettingsSurviveCanonicalForm(t *testing.T) {
	first, err := spec.Parse("a.yaml", []byte(`
name: a
model:
  model: m
  endpoint: eu
  temperature: 0
  top_p: 0.9
  max_output_tokens: 100
  context_tokens: 8000
  reasoning_effort: low
  extra_body: {seed: 7, provider: {order: ["<a>"], sort: null}, min_p: 1e-7}
  fallback: [{model: small}, {endpoint: default}]
output_schema: {type: object, properties: {id: {$ref: "#/$defs/id"}}, $defs: {id: {type: integer}}}
mcp_servers: [{name: s, url: "https://example.com/", timeout: 90s}]
`))
	if err != nil {
		t.Fatal(err)
	}
	second, err := spec.Parse("journal", rawjson.Reorder(first.Canonical(), first.OutputOrder()))
	if err != nil || second.Hash() != first.Hash() {
		t.Fatalf("canonical form %s does not round-trip: %v", first.Canonical(), err)
	}
	want := []spec.Fallback{{Endpoint: "eu", Model: "m"}, {Endpoint: "eu", Model: "small"}, {Model: "m"}}
	a, b := first.Spec(), second.Spec()
	if !reflect.DeepEqual(a.Model.Candidates(), want) || !reflect.DeepEqual(b.Model.Candidates(), want) {
		t.Errorf("candidates = %v and %v, want %v", a.Model.Candidates(), b.Model.Candidates(), want)
	}
	a.Model.Fallback, b.Model.Fallback = nil, nil
	if !reflect.DeepEqual(a, b) || b.Model.Temperature == nil || b.Model.ExtraBody != `{"min_p":1e-7,"provider":{"order":["<a>"],"sort":null},"seed":7}` {
		t.Errorf("read back %+v, want %+v", b, a)
	}
}

func TestModel_DefaultsDoNotChangeVersion(t *testing.T) {
	version, err := spec.Parse("a.yaml", []byte("name: a\nmodel: {model: m, endpoint: default, extra_body: {}, fallback: [], temperature: null}"))
	if want := `{"model":{"model":"m"},"name":"a"}`; err != nil || string(version.Canonical()) != want {
		t.Errorf("canonical form = %s, %v; want %s", version.Canonical(), err, want)
	}
}

func TestModel_RejectsInvalidSettings(t *testing.T) {
	for text, want := range map[string]string{
		"  temperature: 2.5":     "from 0 to 2",
		"  top_p: -1":            "from 0 to 1",
		"  max_output_tokens: 0": "from 1 to",
		"  max_tokens: 5":        "use max_output_tokens",
		"  context_tokens: 5\n  max_output_tokens: 5":                         "greater than",
		"  reasoning_effort: lots":                                            "one of none",
		"  endpoint: https://example.com":                                     "not a URL",
		"  fallback: [{}]":                                                    "must name",
		"  extra_body: [1]":                                                   "mapping",
		"  extra_body: {seed: 9007199254740993}":                              "rounded",
		"  extra_body: {Model: x}":                                            "controls the model",
		"  extra_body: {previous_response_id: x}":                             "history",
		"  extra_body: {mcp_servers: []}":                                     "MCP",
		"  extra_body: {ſtore: true}":                                         "stores",
		"  extra_body: {extra_body: {maxTokens: 1}}":                          "token limits",
		"output_schema: {items: {type: int}}":                                 "not a JSON Schema type",
		"output_schema: {$ref: '#'}":                                          "loop",
		"output_schema: {$ref: 'https://example.com/'}":                       "not a usable",
		"output_schema: {$schema: 'http://json-schema.org/draft-04/schema#'}": "draft-07",
	} {
		_, err := spec.Parse("a.yaml", []byte("name: a\nmodel:\n  model: m\n"+text))
		if err == nil || !strings.HasPrefix(err.Error(), "a.yaml:4: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q at line 4", text, err, want)
		}
	}
}
