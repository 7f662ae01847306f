package config

import (
	"reflect"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/fileschema"
)

func TestSchema_IsCurrent(t *testing.T) {
	fileschema.File{Title: "Psych configuration", Root: reflect.TypeFor[Config](), Sources: []string{"../../../launcher", "../../../model", "../../../journal", "../../../approval"}, Expands: true, Extra: map[string]fileschema.Keywords{
		"Config.Store": {"examples": []string{"memory", "sqlite:psych.db", "postgres://USER@HOST/DATABASE"}},
		"Model.API":    {"examples": []string{APIOpenAI, APIOpenAIResponses, APIAnthropic, APIScripted}},
		"Rule":         {"required": []string{"name", "then"}},
		"Rule.Then":    {"enum": []string{"allow", "ask", "deny"}},
		"Binding":      {"required": []string{"tools", "arguments"}},
		"Tenant.Bind":  {"deprecated": true},
		"Total":        {"required": []string{"max", "per", "period"}},
		"Total.Of":     {"type": []string{"string", "number"}},
		"Total.Per":    {"examples": []string{"user", "tenant"}},
		"Total.Period": {"examples": []string{"day", "month"}},
		"Price":        {"required": []string{"input", "output"}},
		"Webhook":      {"required": []string{"url", "credential"}},
		"Audit":        {"required": []string{"file"}},
		"HTTP":         {"required": []string{"listen"}},
		"OIDC":         {"required": []string{"issuer", "audiences"}},
		"Cluster":      {"required": []string{"listen", "tls"}},
	}}.Verify(t, "../../../schemas/config.schema.json")
}
