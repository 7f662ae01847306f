package secretname_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/secretname"
)

func TestLooksLikeValue(t *testing.T) {
	const random = "q7Zk2Lw9XbT4mRv8"
	for _, value := range []string{
		"ghp_" + strings.Repeat("x", 36), "github_pat_11" + random + "_" + random, "sk-proj-" + random + "-" + random, "glpat-" + random[:9] + "-" + random[:10],
		"xoxb-1234567890-1234567890-" + random + "abcdefgh", "AKIA" + strings.Repeat("Q", 16), "eyJ" + random + ".eyJ" + random + "." + random,
		"9f86d081884c7d659a2feaa0c55ad015", "3f2504e0-4f89-41d3-9a0c-0305e82c3301", "acme_" + random + random,
	} {
		if !secretname.LooksLikeValue(value) || strings.Contains(secretname.Quote(value)+secretname.Hide("no "+value, value), value) {
			t.Errorf("%s is taken for a name", value)
		}
	}
	for _, name := range []string{
		"", "token", "ghp_token", "sk-production-europe-west-key", "OPENAI_API_KEY_PRODUCTION_2", "team/github.token-2026-01-15",
		"ProductionGitHubToken2024", "customersupportservicecredential", "prod/eu-west-1/k8s/oauth2-s3-v2",
	} {
		if secretname.LooksLikeValue(name) || secretname.Quote(name) != `"`+name+`"` || secretname.Hide(name, name) != name {
			t.Errorf("%s is taken for a secret", name)
		}
	}
}

func TestIsSecretSetting(t *testing.T) {
	const long = "q7Zk2Lw9XbT4mRv8"
	for _, name := range []string{
		"X-API-Key", "apikey", "GITHUB_TOKEN", "GITHUB_TOKEN_2", "PGPASSWORD", "clientSecret", "SECRET_KEY_BASE", "Cookie", "X-Auth", "MYSQL_PWD",
	} {
		if !secretname.IsSecretSetting(name, long) || !secretname.IsSecretSetting(name, "/"+long) {
			t.Errorf("%s is not taken for a secret", name)
		}
		for _, value := range []string{"", long[1:], "/run/secrets/service-account.json"} {
			if secretname.IsSecretSetting(name, value) {
				t.Errorf("%s: %s is taken for a secret", name, value)
			}
		}
	}
	for _, name := range []string{
		"X-Region", "X-Workspace-Id", "Idempotency-Key", "X-Key-Id", "TOKEN_URL", "PUBLIC_KEY", "MAX_TOKENS", "MONKEY", "X-Auth-User", "PWD", "PATH", "KEYCLOAK_REALM",
		"S3_KEY_PREFIX",
	} {
		if secretname.IsSecretSetting(name, long) {
			t.Errorf("%s is taken for a secret", name)
		}
	}
}
