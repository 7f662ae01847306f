package config_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestParse_NamedEndpoint(t *testing.T) {
	got, err := config.Parse("f", []byte(`models:
  a.b: {api: openai-responses, headers: {X-A: b}, credential_header: api-key, first_byte_timeout: 20m, idle_timeout: 5s, images: false}`))
	want := config.Model{
		API: config.APIOpenAIResponses, BaseURL: "https://api.openai.com/v1", Headers: map[string]string{"X-A": "b"},
		CredentialHeader: "api-key", FirstByteTimeout: 20 * time.Minute, IdleTimeout: 5 * time.Second, Images: new(false),
	}
	if err != nil || !reflect.DeepEqual(got.Models["a.b"], want) {
		t.Errorf("got %+v, %v; want %+v", got.Models, err, want)
	}
}

func TestParse_RejectsInvalidEndpoint(t *testing.T) {
	for entry, want := range map[string]string{
		`default: {}`: "reserved",
		`"a b": {}`:   "endpoint name",
		`a: {base_url: "https://example.com/#x"}`:              "models.a.base_url must not have a fragment",
		`a: {base_url: "https://example.com/?api-key=SECRET"}`: "key in its query",
		`a: {headers: {Authorization: SECRET}}`:                "carries a key",
		`a: {credential_header: X-K, headers: {x-k: SECRET}}`:  "carries a key",
		`a: {headers: {X-A: "SECRET\r\nX-B: c"}}`:              "control character",
		`a: {headers: {X-A: b, x-a: c}}`:                       "set twice",
		`a: {headers: {Host: b}}`:                              "reserved",
		`a: {credential_header: "Bearer SECRET"}`:              "not a valid HTTP header name",
		`a: {idle_timeout: -1s}`:                               "idle_timeout",
		`a: {first_byte_timeout: -1s}`:                         "first_byte_timeout",
		`a: {temperature: 1}`:                                  "in the Spec",
		`a: {api: scripted, script: s, images: true}`:          "does not apply",
	} {
		_, err := config.Parse("f", []byte("models:\n  "+entry))
		if got := fmt.Sprint(err); !strings.HasPrefix(got, "f:2:") || !strings.Contains(got, want) || strings.Contains(got, "SECRET") {
			t.Errorf("%s: got %v, want %q at line 2 and no secret", entry, err, want)
		}
	}
}
