package servers_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/spec"
)

func TestConfig_RejectsUnsafeOrMistakenLaunchers(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{launchers: {a: {command: [x], mounts: [.]}}, secrets: {file: s.yaml}}`: "read s.yaml",
		`launchers: {a: {command: [x], mounts: [.]}}`:                            "read psych.db",
		`launchers: {a: {command: [x], env: {A: {credential: "${PATH}"}}}}`:      "name of a secret",
		`launchers: {a: {command: [x], args: [y]}}`:                              "arguments in command",
		`launchers: {"a b": {command: [x]}}`:                                     "launcher name",
		`tenants: {acme: {launchers: [a]}}`:                                      "unknown launcher",
	} {
		if _, err := config.Parse("runtime.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", text, err, want)
		}
	}
}

func TestSpec_CanOnlyNameLauncher(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`launcher: a, command: [sh]`:              "cannot supply a command",
		`launcher: a, credential: token`:          "only to HTTP",
		`launcher: a, headers: {X-A: b}`:          "only to HTTP",
		`launcher: a, transport: http`:            "requires transport: stdio",
		`launcher: a, url: "https://example.com"`: "not both",
		`url: "stdio:a"`:                          "https://",
	} {
		_, err := spec.Parse("spec.yaml", []byte("{name: a, model: m, mcp_servers: [{name: s, "+fields+"}]}"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", fields, err, want)
		}
	}
}
