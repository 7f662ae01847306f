package scaffold

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/envref"
)

// workspaceOf returns the project directory if path is a project-level client file, such as .vscode/mcp.json.
// For any other file it returns the current directory.
func workspaceOf(path, current string) string {
	if !filepath.IsAbs(path) {
		path = filepath.Join(current, path)
	}
	dir := filepath.Dir(path)
	home, _ := os.UserHomeDir()
	switch folder := filepath.Base(dir); {
	case (folder == ".vscode" || folder == ".cursor") && filepath.Dir(dir) != home:
		return filepath.Dir(dir)
	case filepath.Base(path) == ".mcp.json":
		return dir
	default:
		return current
	}
}

var clientVariable = regexp.MustCompile(`\$\{[^{}]*\}`)

// template translates a client's variables into the syntax of package envref. It records
// an error in s.err.
func (s *server) template(value string) string {
	return clientVariable.ReplaceAllStringFunc(value, func(match string) string {
		name := match[2 : len(match)-1]
		if fixed := s.predefined(name); fixed != "" {
			return envref.Escape(fixed)
		}
		if id, ok := strings.CutPrefix(name, "input:"); ok {
			name = s.inputVariable(id)
		}
		reference := "${" + strings.TrimPrefix(name, "env:") + "}"
		if !envref.IsReference(reference) {
			s.err = fmt.Errorf("the variable %.40q is not supported", match)
		} else if _, err := envref.Expand(reference, os.LookupEnv); err != nil {
			s.note("%v; until you set it, the agent runs without this server", err)
		}
		return reference
	})
}

// optionalVariable matches a variable with an empty default, such as "${KEY:-}".
var optionalVariable = regexp.MustCompile(`^\$\{(?:env:)?(\w+):-\}$`)

// requireVariable prepares a value for the secrets file. Clients use "${KEY:-}" for a key that the user may lack, but an
// empty secret would fail every Run. So requireVariable returns "${KEY}" if the variable has a value now, and otherwise
// an error. It returns any other value unchanged, unless that expands to nothing now, as "${A:-}${B:-}" may.
func requireVariable(value string) (string, error) {
	parts := optionalVariable.FindStringSubmatch(value)
	if parts == nil {
		expanded, err := envref.Expand(value, os.LookupEnv)
		if err == nil && strings.TrimSpace(expanded) == "" {
			return "", errors.New("environment variables make up its whole value, and none of them is set")
		}
		return value, nil
	}
	required := "${" + parts[1] + "}"
	_, err := envref.Expand(required, func(name string) (string, bool) {
		current := strings.TrimSpace(os.Getenv(name))
		return current, current != ""
	})
	return required, err
}

// resolved expands the variables in value now. It is for fields that do not support variables in the generated
// files.
func (s *server) resolved(field, value string) string {
	value, err := envref.Expand(s.template(value), os.LookupEnv)
	if err != nil {
		s.err = fmt.Errorf("%s: %w; set it when you run init", field, err)
	}
	return value
}

func (s *server) predefined(name string) string {
	switch name {
	case "workspaceFolder", "workspaceRoot", "cwd":
		return s.workspace
	case "workspaceFolderBasename":
		return filepath.Base(s.workspace)
	case "pathSeparator", "/":
		return string(filepath.Separator)
	case "userHome":
		home, _ := os.UserHomeDir()
		return home
	default:
		return ""
	}
}

// inputVariable returns the name of the environment variable that replaces a VS Code input prompt, followed by
// ":-" and the default if there is one. The prefix MCP_ keeps an input such as "token" from picking up an
// unrelated secret.
func (s *server) inputVariable(id string) string {
	name := "MCP_" + strings.ToUpper(strings.ReplaceAll(aliasOf(id), "-", "_"))
	s.note("input %q is read from the environment variable %s", id, name)
	if i := slices.IndexFunc(s.inputs, func(in input) bool { return in.ID == id }); i >= 0 && s.inputs[i].Default != "" {
		return name + ":-" + s.inputs[i].Default
	}
	return name
}
