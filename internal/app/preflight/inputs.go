package preflight

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/psych-systems/psych-go/internal/app/deployment"
)

// input is a file to check. It is read once, because it may be a pipe.
type input struct {
	path string
	data []byte
	err  error
	kind deployment.FileKind
	// listed is set for a file that was found in a directory.
	listed bool
}

func read(path string, listed bool) input {
	data, err := deployment.ReadFile(path, "the Spec")
	return input{path: path, data: data, err: err, kind: deployment.Classify(data), listed: listed}
}

// collect reads files, and the YAML and JSON files directly inside directories.
func collect(paths ...string) []input {
	var inputs []input
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			inputs = append(inputs, read(path, false))
			continue
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			inputs = append(inputs, input{path: path, err: fmt.Errorf("cannot list the directory: %w", err)})
		}
		for _, entry := range entries {
			if !entry.IsDir() && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(entry.Name())) {
				inputs = append(inputs, read(filepath.Join(path, entry.Name()), true))
			}
		}
	}
	return inputs
}
