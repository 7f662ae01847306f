package stdio

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func TestWriteCopy_RejectsTheServersLinks(t *testing.T) {
	scratch := t.TempDir()
	outside := t.TempDir()
	relative, err := filepath.Rel(scratch, outside)
	testfail.On(t, err)
	for name, target := range map[string]string{
		"absolute":    outside,
		"relative":    relative,
		"outside.csv": filepath.Join(outside, "a.csv"),
		"inside.csv":  "other.csv",
	} {
		testfail.On(t, os.Symlink(target, filepath.Join(scratch, name)))
	}
	root, err := os.OpenRoot(scratch)
	testfail.On(t, err)
	defer func() { _ = root.Close() }()

	testfail.On(t, writeCopy(root, "plain.csv", []byte("sent")))
	for _, name := range []string{"absolute/a.csv", "relative/a.csv", "outside.csv", "inside.csv"} {
		if err := writeCopy(root, name, []byte("sent")); err == nil {
			t.Errorf("%s was written through a link", name)
		}
	}
	if entries, err := os.ReadDir(outside); err != nil || len(entries) > 0 {
		t.Errorf("the directory outside has %v, error = %v", entries, err)
	}
}

func TestReleaseFiles_RemovesALinkButNotItsTarget(t *testing.T) {
	for name, replaced := range map[string]string{"directory": ".", "file": "a.csv"} {
		t.Run(name, func(t *testing.T) {
			outside := t.TempDir()
			hostFile := filepath.Join(outside, "a.csv")
			testfail.On(t, os.WriteFile(hostFile, []byte("host"), 0o600))
			sandbox := t.TempDir()
			home := filepath.Join(sandbox, sandboxHome)
			testfail.On(t, os.MkdirAll(home, 0o700))
			p := &Process{manager: &Manager{logger: zap.NewNop()}, sandboxRoot: func() string { return sandbox }}
			placed, err := p.PlaceFile("call", "a.csv", []byte("sent"))
			testfail.On(t, err)

			link := filepath.Join(sandbox, filepath.Dir(placed), replaced)
			testfail.On(t, os.RemoveAll(link))
			testfail.On(t, os.Symlink(filepath.Join(outside, replaced), link))
			p.ReleaseFiles("call", false)

			if data, err := os.ReadFile(hostFile); err != nil || string(data) != "host" {
				t.Errorf("the link's target has %q, error = %v", data, err)
			}
			if entries, err := os.ReadDir(home); err != nil || len(entries) > 0 {
				t.Errorf("the sandbox still has %v, error = %v", entries, err)
			}
		})
	}
}
