package strictyaml

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestFile_DetectsChangeWithSameSizeAndModTime(t *testing.T) {
	t.Parallel()
	modified := time.Unix(1e9, 0)
	write := func(path, text string) error {
		return errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, modified, modified))
	}
	dir := t.TempDir()
	changes := map[string]func(path string) error{
		"rewritten": func(path string) error { return write(path, "new") },
		"replaced":  func(path string) error { return os.Rename(path+".next", path) },
		"relinked":  func(path string) error { return errors.Join(os.Remove(path), os.Symlink(path+".next", path)) },
		"removed":   os.Remove,
	}
	for name := range changes {
		path := filepath.Join(dir, name)
		if err := errors.Join(write(path, "old"), write(path+".next", "new")); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(timestampResolution + 50*time.Millisecond) // the kernel sets the change time from the real clock
	for name, change := range changes {
		path := filepath.Join(dir, name)
		file := NewFile(path, "the file", func(_ string, data []byte) (string, error) { return string(data), nil })
		for range 2 {
			if got, err := file.Read(); got != "old" {
				t.Fatalf("%s: got %q, %v before the change", name, got, err)
			}
		}
		if err := change(path); err != nil {
			t.Fatal(err)
		}
		if got, err := file.Read(); got != "new" && (name != "removed" || !errors.Is(err, os.ErrNotExist)) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
