package scaffold

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func TestWrite_IgnoresFilesWithKeys(t *testing.T) {
	const (
		key     = "q7Zk2Lw9XbT4mRv8q7Zk2Lw9"
		digest  = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
		private = "secrets.yaml\ntokens.yaml\npsych.db*\n"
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
