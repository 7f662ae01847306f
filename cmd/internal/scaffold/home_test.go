package scaffold

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestImport_ExpandsHomeDirectory(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	p := &Project{Model: "m", Tenant: "local"}
	if err := p.Import("mcp.json", []byte(`{"servers": {"a": {"command": "~/bin/server", "cwd": "~"}}}`)); err != nil {
		t.Fatal(err)
	}
	got := string(p.config())
	for _, want := range []string{"command: [" + scalar(filepath.Join(home, "bin", "server")), "dir: " + scalar(home)} {
		if !strings.Contains(got, want) {
			t.Errorf("configuration lacks %s:\n%s", want, got)
		}
	}
}
