package deployment

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/cmd/internal/scaffold"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
	"github.com/psych-systems/psych-go/schemas"
)

// FileKind is what a YAML or JSON file appears to be.
type FileKind int

// The kinds of files. A ClientFile is an MCP client's list of servers, and a CaseFile an evaluation case.
const (
	SpecFile FileKind = iota
	ConfigFile
	ClientFile
	CaseFile
	OtherFile
)

// Classify identifies a file by its keys, even if the file is invalid. A file without keys counts as a Spec, so that
// its error is reported.
func Classify(data []byte) FileKind {
	var tree any
	_, err := strictyaml.DecodeLarge("", data, &tree, nil)
	if err != nil && len(data) <= strictyaml.LargeSize {
		tree = yamlinput.Outline(data)
	}
	fields, _ := tree.(map[string]any)
	_, named := fields["name"]
	model, _ := fields["model"].(map[string]any)
	specKeys := countKeys(fields, schemas.Spec)
	// Both a Spec and a configuration have the key "model", but only a Spec's contains another "model". An empty one in
	// a file that failed to parse could be either.
	hasConfigModel := model != nil && model["model"] == nil && (err == nil || len(model) > 0)
	switch {
	case isCase(fields) && countKeys(fields, schemas.Case) > max(specKeys, countKeys(fields, schemas.Config)):
		return CaseFile
	case !named && scaffold.IsClientFile(data):
		return ClientFile
	case err != nil && len(fields) == 0:
		return SpecFile
	case countKeys(fields, schemas.Config) > specKeys:
		return ConfigFile
	case !named && specKeys == 1 && hasConfigModel:
		return ConfigFile
	case named && specKeys == 1 && len(fields) > 2: // such as package.json
		return OtherFile
	case specKeys > 0:
		return SpecFile
	default:
		return OtherFile
	}
}

// isCase reports whether a file has a key that only cases use. For example, an MCP client's file also has servers.
func isCase(fields map[string]any) bool {
	return slices.ContainsFunc([]string{"input", "expect", "calls"}, func(key string) bool { _, ok := fields[key]; return ok })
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

// Files returns the configuration file and the other YAML files that it refers to, apart from Specs.
func (d *Deployment) Files() []string {
	c := d.Config
	files := []string{d.file, c.Secrets.File, c.Pins}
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
