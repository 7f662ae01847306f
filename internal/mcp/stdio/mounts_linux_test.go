package stdio

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
)

func TestCheckProgram_SuggestsTheMissingMount(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"tool/bin/serve": {Data: []byte("#!" + dir + "/venv/python -u\n"), Mode: 0o700}, "python/bin/python3": {Mode: 0o700},
		"venv/python": {Data: []byte("../python/bin/python3"), Mode: fs.ModeSymlink},
	}); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+"/tool/bin")
	for _, c := range []struct{ program, mounts, want string }{
		{"serve", "", "use that path in command"},
		{dir + "/tool/bin/serve", "", "mounts: [" + dir + "/tool]"},
		{dir + "/tool/bin/serve", "tool", "mounts: [" + dir + "/venv]"},
		{dir + "/tool/bin/serve", "tool venv", "mounts: [" + dir + "/python]"},
		{dir + "/tool/bin/serve", "tool venv python", "<nil>"},
		{sandboxHome + "/serve", "", "<nil>"},
		{"sh", "", "<nil>"},
		{"sh", "typo", "the source of the mount " + dir + "/typo"},
	} {
		config := launcher.Config{Command: []string{c.program}}
		for name := range strings.FieldsSeq(c.mounts) {
			config.Mounts = append(config.Mounts, launcher.Mount{Source: dir + "/" + name, Target: dir + "/" + name})
		}
		if got := fmt.Sprint(CheckProgram(config)); !strings.Contains(got, c.want) {
			t.Errorf("%s with %q: %s, want %s", c.program, c.mounts, got, c.want)
		}
	}
}

func TestHiddenFiles_IgnoresTheScopesDirectories(t *testing.T) {
	dir := t.TempDir()
	config := launcher.Config{Mounts: []launcher.Mount{{Source: dir, Target: "/data", Writable: true}}}
	if _, err := scopeDir(dir, messages.Scope{Tenant: "acme"}); err != nil || HiddenFiles(config) != nil {
		t.Errorf("warnings = %q, %v", HiddenFiles(config), err)
	}
	if err := os.WriteFile(dir+"/notes.md", nil, 0o600); err != nil || !strings.Contains(fmt.Sprint(HiddenFiles(config)), "cannot see "+dir+"/notes.md") {
		t.Errorf("warnings = %q, %v", HiddenFiles(config), err)
	}
}
