package secret

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"

	"github.com/psych-systems/psych-go/internal/base/envref"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

// reference loads a secret that is stored outside the secrets file.
type reference func() (string, error)

// referringSecret is an entry of the secrets file whose value is a reference.
type referringSecret struct {
	tenant, name string
	load         reference
	// describe adds the entry's file and line to an error of load.
	describe func(error) error
}

// shellVariable matches $VAR and %VAR%, the variable syntax of sh and cmd.exe. These forms are not expanded
// and cause a warning.
var shellVariable = regexp.MustCompile(`^(\$[A-Z_][A-Z0-9_]*|%[A-Z_][A-Z0-9_]*%)$`)

// readSecret converts the value of one secret.
func (r *fileReader) readSecret(node ast.Node) entry {
	value := text(node)
	load := r.referenceOf(node)
	switch {
	case load != nil:
		r.references = append(r.references, referringSecret{
			tenant:   r.keys[0],
			name:     r.keys[fileLevels-1],
			load:     load,
			describe: func(err error) error { return r.at(node.GetToken(), err.Error()) },
		})
		return entry{load: load}
	case trimLine(value) == "":
		return r.reject(node, "a secret must be a non-empty string, {env: VAR}, {file: PATH} or {template: TEXT}; quote a number")
	case strings.Contains(value, "${") || shellVariable.MatchString(value):
		r.warnings = append(r.warnings, r.at(node.GetToken(),
			`the secret is used literally; to read a variable, write exactly ${VAR}, or {template: "text ${VAR}"}`).Error())
	}
	return entry{value: value}
}

// referenceOf returns nil if node is not a valid reference.
func (r *fileReader) referenceOf(node ast.Node) reference {
	if value := text(node); envref.IsReference(strings.TrimSpace(value)) {
		return fromTemplate(strings.TrimSpace(value))
	}
	mapping, ok := node.(*ast.MappingNode)
	if !ok || len(mapping.Values) != 1 {
		return nil
	}
	kind := text(mapping.Values[0].Key)
	switch value := text(mapping.Values[0].Value); {
	case value == "":
		return nil
	case kind == "env" && envref.IsName(value):
		return fromTemplate("${" + value + "}")
	case kind == "template":
		return fromTemplate(value)
	case kind == "file":
		dir := filepath.Dir(r.path)
		if path, err := referencedPath(dir, value); err == nil { // otherwise the lookup of the secret reports it
			r.files = append(r.files, path)
		}
		return func() (string, error) { return readReferencedFile(dir, value) }
	default:
		return nil
	}
}

// lookupNonEmpty treats an empty variable as unset.
func lookupNonEmpty(name string) (string, bool) {
	value := trimLine(os.Getenv(name))
	return value, value != ""
}

func fromTemplate(template string) reference {
	return func() (string, error) {
		value, err := envref.Expand(template, lookupNonEmpty)
		value = trimLine(value)
		if err == nil && value == "" {
			err = errors.New("the reference expands to an empty string")
		}
		return value, err
	}
}

// referencedPath returns the path of a {file: PATH} reference in a secrets file in dir.
func referencedPath(dir, written string) (string, error) {
	path, err := envref.Expand(written, lookupNonEmpty)
	if err != nil || filepath.IsAbs(path) {
		return path, err
	}
	return filepath.Join(dir, path), nil
}

// readReferencedFile reads the file of a {file: PATH} reference. Its errors omit the path, because tenants can
// see them. A file may be missing or incomplete while it is rotated, so those errors wrap [ErrUnavailable].
func readReferencedFile(dir, path string) (string, error) {
	path, err := referencedPath(dir, path)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe would block
		return "", errors.New("the referenced file is not a regular file")
	}
	value, err := strictyaml.NewFile(path, "", func(_ string, data []byte) (string, error) {
		return trimLine(string(yamlinput.Text(data))), nil
	}).Read()
	for _, cause := range []error{fs.ErrNotExist, fs.ErrPermission} {
		if errors.Is(err, cause) {
			return "", unavailable(fmt.Errorf("cannot read the referenced file: %w", cause))
		}
	}
	if err != nil || value == "" || !utf8.ValidString(value) {
		return "", unavailable(errors.New("the referenced file must contain from 1 byte to 1 MiB of text"))
	}
	return value, nil
}

// trimLine removes the line breaks after a one-line value, which editors and YAML block
// scalars add. A value of several lines, such as a PEM key, is unchanged.
func trimLine(value string) string {
	if line := strings.TrimRight(value, "\r\n"); !strings.Contains(line, "\n") {
		return line
	}
	return value
}
