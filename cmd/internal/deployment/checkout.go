package deployment

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// IsLeftOutOfCheckout reports whether a file is missing because git ignores it, as in a clone of a project from "runtime init".
// That is so if the .gitignore in its directory lists its name. Any other missing file is a mistake, such as a misspelled
// path or a volume that is not mounted.
func IsLeftOutOfCheckout(path string) bool {
	if path == "" {
		return false
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	ignored, err := os.ReadFile(filepath.Join(filepath.Dir(path), ".gitignore"))
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(ignored)) {
		if strings.TrimPrefix(strings.TrimSpace(line), "/") == filepath.Base(path) {
			return true
		}
	}
	return false
}
