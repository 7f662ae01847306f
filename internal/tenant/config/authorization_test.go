package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestAuthorization_Parameters(t *testing.T) {
	const server = "https://mcp.example.com/"
	for text, want := range map[string]string{
		`{access_type: offline, prompt: ""}`: "access_type:offline prompt:]",
		`{include_granted_scopes: "true"}`:   "include_granted_scopes:true",
		`{state: fixed}`:                     `cannot set "state"`,
	} {
		parsed, err := config.Parse("psych.yaml", []byte("authorization:\n  "+server+":\n    authorization_parameters: "+text))
		if got := fmt.Sprint(parsed.Authorization[server].AuthorizationParameters, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
