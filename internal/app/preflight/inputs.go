package preflight

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/config"
	"github.com/psych-systems/psych-go/document"
	"github.com/psych-systems/psych-go/internal/app/deployment"
	"github.com/psych-systems/psych-go/internal/app/scaffold"
	"github.com/psych-systems/psych-go/schemas"
)

type kind int

const (
	specKind kind = iota
	configKind
	clientKind
	otherKind
)

// input is a file to check. It is read once, because it may be a pipe.
type input struct {
	path string
	data []byte
	err  error
	kind kind
	// listed is set for a file that was found in a directory.
	listed bool
}

func read(path string, listed bool) input {
	data, err := deployment.ReadFile(path, "the Spec")
	return input{path: path, data: data, err: err, kind: classify(data), listed: listed}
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

// classify identifies a file by its top-level keys. A malformed file counts as a Spec, so
// that its error is reported.
func classify(data []byte) kind {
	var tree any
	_, err := document.DecodeLarge("", data, &tree, nil)
	fields, _ := tree.(map[string]any)
	_, named := fields["name"]
	_, hasModel := fields["model"]
	model, _ := fields["model"].(map[string]any)
	switch {
	case !named && scaffold.IsClientFile(data):
		return clientKind
	case err != nil:
		return specKind
	case countKeys(fields, schemas.Config) > countKeys(fields, schemas.Spec):
		return configKind
	case hasModel && !named && model != nil && model["model"] == nil:
		return configKind
	case named && countKeys(fields, schemas.Spec) == 1 && len(fields) > 2: // such as package.json
		return otherKind
	case countKeys(fields, schemas.Spec) > 0:
		return specKind
	default:
		return otherKind
	}
}

// countKeys returns how many keys of the map are top-level properties of a JSON Schema.
func countKeys(fields map[string]any, schema string) (count int) {
	for key := range gjson.Get(schema, "properties").Map() {
		if _, ok := fields[key]; ok {
			count++
		}
	}
	return count
}

// supportFiles returns the other YAML files that a configuration refers to.
func supportFiles(c config.Config) []string {
	files := []string{c.Secrets.File, c.Pins}
	if c.HTTP != nil {
		files = append(files, c.HTTP.Tokens)
	}
	if c.Model != nil {
		files = append(files, c.Model.Script)
	}
	for _, model := range c.Models {
		files = append(files, model.Script)
	}
	return files
}
