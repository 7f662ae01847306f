package scaffold

import (
	"fmt"
	"strings"
	"testing"
)

func TestImport_ServersAtTheTopLevel(t *testing.T) {
	const (
		remote    = `{"type": "http", "url": "https://example.com/mcp"}`
		noServers = `has no servers under "mcpServers" or "servers"`
	)
	for name, test := range map[string]struct {
		file string
		// want is the imported aliases, or the end of the error.
		want string
	}{
		"a remote server":         {`{"desk": ` + remote + `}`, "desk"},
		"a local server":          {`{"desk": {"command": "npx", "args": ["desk"]}}`, "desk"},
		"a schema and a comment":  {`{"$schema": "s.json", /* a */ "desk": ` + remote + `,}`, "desk"},
		"a broken server too":     {`{"desk": ` + remote + `, "typo": {"ulr": "x"}}`, "desk"},
		"a server named mcp":      {`{"mcp": ` + remote + `}`, "mcp"},
		"beside mcpServers":       {`{"mcpServers": {"desk": ` + remote + `}, "author": ` + remote + `}`, "desk"},
		"beside empty mcpServers": {`{"mcpServers": {}, "author": ` + remote + `}`, noServers},
		"beside empty servers":    {`{"servers": {}, "author": ` + remote + `}`, noServers},
		"mcpServer":               {`{"mcpServer": {"desk": ` + remote + `}}`, noServers},
		"mcp_servers":             {`{"mcp_servers": {"url": ` + remote + `}}`, noServers},
		"a server without a name": {remote, noServers},
		"a package.json":          {`{"name": "desk", "bugs": {"url": "https://example.com/issues"}}`, noServers},
		"Claude Code's settings":  {`{"statusLine": {"type": "command", "command": "status.sh"}, "permissions": {}}`, noServers},
		"nothing":                 {`{}`, noServers},
		"null":                    {`null`, noServers},
	} {
		for _, path := range []string{".mcp.json", "desk.json"} {
			p := &Project{Model: "m", Tenant: "local"}
			err := p.Import(path, []byte(test.file))
			got := strings.Join(p.Servers(), " ")
			if err != nil {
				got = strings.TrimPrefix(err.Error(), path+" ")
			}
			if got != test.want {
				t.Errorf("%s, in %s: got %q, want %q", name, path, got, test.want)
			}
		}
	}
}

func TestImport_HeaderWithAnEmptyDefault(t *testing.T) {
	t.Setenv("KEY", "hunter2")
	t.Setenv("EMPTY", "")
	for _, test := range []struct {
		header, value string
		// secret is what the secrets file gets, or "" if the header is omitted.
		secret string
	}{
		{"Authorization", "${UNSET_KEY:-}", ""},
		{"authorization", "Bearer ${UNSET_KEY:-}", ""},
		{"X-API-Key", "${env:UNSET_KEY:-}", ""},
		{"X-API-Key", "${EMPTY:-}", ""},
		{"X-API-Key", "${UNSET_KEY:-}${EMPTY:-}", ""},
		{"Authorization", "Bearer ${UNSET_KEY:-}${env:EMPTY:-}", ""},
		{"X-API-Key", "${UNSET_KEY:-}${KEY:-}", "${UNSET_KEY:-}${KEY:-}"},
		{"Authorization", "${KEY:-}", "${KEY}"},
		{"Authorization", "Bearer ${KEY:-}", "${KEY}"},
		{"X-API-Key", "${env:KEY:-}", "${KEY}"},
		// These are never empty, or are reported when the agent runs.
		{"X-Client", "psych ${UNSET_KEY:-}", "psych ${UNSET_KEY:-}"},
		{"X-API-Key", "${UNSET_KEY:-demo}", "${UNSET_KEY:-demo}"},
		{"X-API-Key", "${UNSET_KEY}", "${UNSET_KEY}"},
	} {
		p := &Project{Model: "m", Tenant: "local"}
		file := fmt.Sprintf(`{"mcpServers": {"desk": {"url": "https://example.com", "headers": {%q: %q}}}}`, test.header, test.value)
		if err := p.Import("mcp.json", []byte(file)); err != nil {
			t.Fatal(err)
		}
		spec := string(p.spec())
		secrets := string(p.secrets())
		notes := strings.Join(p.Notes, "\n")
		isOmitted := test.secret == ""
		hasNote := strings.Contains(notes, fmt.Sprintf("header %q was not imported because environment variable", test.header))
		if hasNote != isOmitted || strings.Contains(spec, "credential") == isOmitted || !strings.Contains(secrets, test.secret) {
			t.Errorf("%+v: the notes are %q, and the files:\n%s%s", test, notes, spec, secrets)
		}
		if strings.Contains(spec, "oauth") != isOmitted {
			t.Errorf("%+v: only a server without a key should use OAuth:\n%s", test, spec)
		}
	}
}

func TestImport_AnySpaceFollowsTheScheme(t *testing.T) {
	for _, space := range []string{" ", "\t", "\u00a0", " \u00a0", "\u202f"} {
		p := &Project{Model: "m", Tenant: "local"}
		file := fmt.Sprintf(`{"desk": {"url": "https://example.com", "headers": {"Authorization": %q}}}`, "Bearer"+space+"hunter2")
		if err := p.Import("mcp.json", []byte(file)); err != nil {
			t.Fatal(err)
		}
		if secrets := string(p.secrets()); !strings.Contains(secrets, "desk.token: hunter2\n") {
			t.Errorf("after %q, the secrets are:\n%s", space, secrets)
		}
	}
}
