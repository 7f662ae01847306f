package scaffold

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func TestWrite_IgnoresFilesWithKeys(t *testing.T) {
	const (
		key     = "q7Zk2Lw9XbT4mRv8q7Zk2Lw9"
		digest  = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
		private = "secrets.yaml\ntokens.yaml\npsych.db*\naudit.log*\n"
	)
	for server, ignored := range map[string]string{
		`"url": "https://example.com/s/` + key + `/mcp"`:                        "/agent.yaml\n",
		`"url": "https://example.com/mcp?api_key=abc-def-ghi-jkl-mno"`:          "/agent.yaml\n",
		`"command": "npx", "args": ["desk", "` + key + `"]`:                     "/runtime.yaml\n",
		`"command": "npx", "args": ["--api-key", "abc-def-ghi-jkl-mno"]`:        "/runtime.yaml\n",
		`"command": "npx", "args": ["--token=abc-def-ghi-jkl-mno"]`:             "/runtime.yaml\n",
		`"command": "npx", "args": ["postgres://ann:hunter2@db.example.com"]`:   "/runtime.yaml\n",
		`"url": "https://example.com/mcp?toolsets=repos,issues,pull_requests"`:  "",
		`"url": "https://example.com/mcp", "headers": {"X-Key": "` + key + `"}`: "",
		`"command": "npx", "args": ["@modelcontextprotocol/server-memory"]`:     "",
		`"command": "docker", "args": ["run", "desk@sha256:` + digest + `"]`:    "",
		`"command": "docker", "args": ["-e", "GITHUB_PERSONAL_ACCESS_TOKEN"]`:   "",
		`"command": "npx", "args": ["--token", "${env:A_LONG_VARIABLES_NAME}"]`: "",
		`"command": "uvx", "args": ["git+ssh://git@example.com/desk/desk.git"]`: "",
	} {
		for existing, start := range map[string]string{"": "", "bin\n": "bin\n", "bin": "bin\n", private: ""} {
			dir := t.TempDir()
			path := filepath.Join(dir, ".gitignore")
			if existing != "" {
				testfail.On(t, os.WriteFile(path, []byte(existing), 0o600))
			}
			p := &Project{Model: "m", Tenant: "local", Provider: providers[0]}
			testfail.On(t, p.Import(".mcp.json", []byte(`{"mcpServers": {"desk": {`+server+`}}}`)))
			testfail.On(t, p.Write(dir))
			got, err := os.ReadFile(path)
			testfail.On(t, err)
			if want := start + private + ignored; string(got) != want {
				t.Errorf("%s, after %q: got %q, want %q", server, existing, got, want)
			}
		}
	}
}

func TestImport_IgnoresASpecWhoseURLGetsAKeyFromAVariable(t *testing.T) {
	for name, value := range map[string]string{
		"SHOP_API_KEY": "hunter2",
		"SHOP_PAT":     "hunter2",
		"MCP_API_KEY":  "hunter2",
		"SHOP":         "hunter2",
		"SHOP_ACCESS":  "shop-4711-0815-live",
		"SHOP_URL":     "https://example.com/s/shop-4711-0815-live/mcp",
		"AUTH_HOST":    "auth.example.com",
		"KEYCLOAK_URL": "https://example.com",
		"REGION":       "eu-west-1",
		"NO_TOKEN":     "",
	} {
		t.Setenv(name, value)
	}
	for address, isIgnored := range map[string]bool{
		"https://example.com/${SHOP_API_KEY}/mcp":           true,
		"https://example.com/mcp?k=${env:SHOP_PAT}":         true,
		"https://example.com/${input:api-key}/mcp":          true,
		"https://example.com/mcp?region=eu&api_key=${SHOP}": true,
		"https://example.com/${SHOP_ACCESS}/mcp":            true,
		"${SHOP_URL}":                                       true,
		"https://example.com/s/Shop4711live0815/mcp":        true,

		"https://${AUTH_HOST}/mcp":                      false,
		"${KEYCLOAK_URL}/mcp":                           false,
		"https://example.com/${UNSET_PART:-oauth}/mcp":  false,
		"https://example.com/mcp?region=${REGION}":      false,
		"https://example.com/mcp?token=${NO_TOKEN}":     false,
		"https://${AUTH_HOST}/release-2026-07-28/mcp":   false,
		"https://example.com/customer-support-desk/mcp": false,
	} {
		p := &Project{Model: "m", Tenant: "local", Provider: providers[0]}
		testfail.On(t, p.Import(".mcp.json", []byte(`{"mcpServers": {"shop": {"url": "`+address+`"}}}`)))
		if slices.Contains(p.privateFiles(), "/"+SpecFile) != isIgnored {
			t.Errorf("%s: git ignores %q", address, p.privateFiles())
		}
		if notes := strings.Join(p.Notes, "\n"); strings.Contains(notes, "git will ignore") != isIgnored || strings.Contains(notes, "hunter2") {
			t.Errorf("%s: the notes are %q", address, notes)
		}
	}
}

func TestImport_NotesNoSecretInAPackageName(t *testing.T) {
	for argument, wantsNote := range map[string]bool{
		"@modelcontextprotocol/server-memory":       false,
		"@modelcontextprotocol/server-github@0.6.2": false,
		"@auth0/auth0-mcp-server@latest":            false,
		"--password=hunter2":                        true,
	} {
		p := &Project{Model: "m", Tenant: "local", Provider: providers[0]}
		testfail.On(t, p.Import(".mcp.json", []byte(`{"mcpServers": {"desk": {"command": "npx", "args": ["`+argument+`"]}}}`)))
		if notes := strings.Join(p.Notes, "\n"); strings.Contains(notes, "not redacted") != wantsNote {
			t.Errorf("%s: the notes are %q", argument, notes)
		}
	}
}
