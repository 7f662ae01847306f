package config_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestParse_EquivalentForms(t *testing.T) {
	for name, value := range map[string]string{"N": "12", "EMPTY": "", "YAML": "a\nstore: ${N} # b", "DB": "postgresql://u@h/d"} {
		t.Setenv(name, value)
	}
	for written, plain := range map[string]string{
		"store: ${DB} # ${UNSET}": "store: postgres://u@h/d",
		"specs: ${N}":             "specs: '12'",
		"specs: ${env:N}-${EMPTY}-${EMPTY:-a}-${UNSET:-${N}}": "specs: 12--a-12",
		"specs: ${YAML}":                                                     `specs: "a\nstore: $${N} # b"`,
		"serve: {runs: '${N}', drain: '${N}s'}":                              "serve: {runs: 12, drain: 12s}",
		"telemetry: {sample: '0.${N}'}":                                      "telemetry: {sample: 0.12}",
		"catalogue: {max_response_bytes: '${N}KiB'}":                         "catalogue: {max_response_bytes: 12288}",
		"trust_annotations: ${UNSET:-true}":                                  "trust_annotations: true",
		"store: sqlite://a.db":                                               "store: sqlite:a.db",
		"store: sqlite:///./a.db":                                            "store: sqlite:a.db",
		"store: sqlite3:///var/a.db":                                         "store: sqlite:/var/a.db",
		"store: SQLite:////var/a.db":                                         "store: sqlite:/var/a.db",
		"http: {listen: 'localhost:1', tokens: t, public_url: 'https://h/'}": "http: {listen: 'localhost:1', tokens: t, public_url: 'https://h'}",
	} {
		got, err := config.Parse("f", []byte(written))
		want, _ := config.Parse("f", []byte(plain))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q = %+v, %v", written, got, err)
		}
	}
	if got, err := config.Parse("f", []byte("specs: $N $$ ${1} $${N}")); got.Specs != "$N $$ ${1} ${N}" {
		t.Errorf("literal dollars = %q, %v", got.Specs, err)
	}
}

func TestParse_ReferenceErrorsHideValues(t *testing.T) {
	t.Setenv("KEY", "hunter2")
	for written, want := range map[string]string{
		"\nstore: ${UNSET}":                                      "f:2: store: environment variable UNSET is not set",
		"store: ${KEY}":                                          "store is invalid",
		"specs: ${KEY:+x}":                                       "unsupported operator",
		"model: {credential: '${KEY}'}":                          "name of a secret",
		"secrets: {former_token_keys: ['${KEY}']}":               "name of a secret",
		"tenants: {a: {model_credentials: {default: '${KEY}'}}}": "name of a secret",
		"store: sqlite:///${KEY}":                                "relative in some tools",
	} {
		if _, err := config.Parse("f", []byte(written)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v; want %q", written, err, want)
		}
	}
}

func TestParse_InvalidExpandedValueIsRedacted(t *testing.T) {
	for _, value := range []string{"hunter!", "hunter \"2\"\n", strings.Repeat("Hunter!", 40)} {
		t.Setenv("KEY", value)
		for _, written := range []string{
			"serve: {drain: '${KEY}s'}", "model: {api: '${KEY}'}", "model: {api: openai, base_url: '${KEY}'}",
			"egress: {allow_cidrs: ['${KEY}']}", "tenants: {a: {launchers: ['${KEY}']}}",
			"approvals: {selectors: ['@${KEY}']}", "http: {listen: '${KEY}', tokens: t}",
		} {
			if _, err := config.Parse("f", []byte(written)); err == nil || strings.Contains(err.Error(), "unter") {
				t.Errorf("%s: %v", written, err)
			}
		}
	}
}

func TestParse_RejectsUnexpandedPaths(t *testing.T) {
	for written, want := range map[string]string{
		"store: sqlite:${DB": "no closing", "specs: ${A/${B:-b}": "no closing",
		"store: sqlite:~/a.db": "${HOME}", "secrets: {file: ~/s}": "${HOME}", "specs: ${UNSET:-~/s}": "${HOME}",
	} {
		if _, err := config.Parse("f", []byte(written)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", written, err, want)
		}
	}
	for _, written := range []string{"specs: ./~/s", "specs: $${A", "launchers: {a: {command: [node, ~/docs]}}"} {
		if _, err := config.Parse("f", []byte(written)); err != nil {
			t.Errorf("%s: %v", written, err)
		}
	}
}

func TestParse_EmptyVariableDoesNotSelectTheVendor(t *testing.T) {
	t.Setenv("EMPTY", "")
	for _, text := range []string{"model: {base_url: '${EMPTY}'}", "model: {base_url: '${UNSET:-}'}", "models: {a.b: {base_url: '${EMPTY}'}}"} {
		if _, err := config.Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), "base_url: the variable is empty; set it") {
			t.Errorf("%s: error = %v", text, err)
		}
	}
	for _, text := range []string{
		"model: {base_url: '${EMPTY:-https://api.openai.com/v1}'}",
		"{model: {credential: key}, launchers: {a: {command: [x], env: {base_url: '${EMPTY}'}}}}",
	} {
		if got, err := config.Parse("f", []byte(text)); err != nil || got.Model.BaseURL != "https://api.openai.com/v1" {
			t.Errorf("%s: got %+v, %v", text, got.Model, err)
		}
	}
}
