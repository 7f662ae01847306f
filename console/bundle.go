package console

import (
	"bytes"
	"fmt"
	"path"
	"regexp"
	"strings"
)

// Over HTTP/1.1, a browser loads six files at a time, and learns of a module only from the one that imports it. With over a
// hundred modules, that takes dozens of round trips. So this file joins them into one script, which needs no build step.
//
// It is not a general bundler. It supports the forms of import and export below, each at the start of a line, and no cycles.
// A module that is loaded with import() stays a separate file, so it must not import one of the bundle's modules.
var (
	importStatement = regexp.MustCompile(`(?m)^import (\{[^}]*\}|\* as \w+|\w+) from "([^"]+)";`)
	exportedName    = regexp.MustCompile(`(?m)^export ((?:const|class|function|async function) (\w+))`)
	exportedDefault = regexp.MustCompile(`(?m)^export default `)
	// A minified library has one list of exports, which ends a line.
	exportList    = regexp.MustCompile(`(?m)\bexport\{([^}]*)\};$`)
	dynamicImport = regexp.MustCompile(`\bimport\("(\.[^"]+)"\)`)
	unsupported   = regexp.MustCompile(`(?m)^(?:import|export)\b.*`)
)

// bundler writes each module after those that it imports.
type bundler struct {
	sources map[string][]byte
	// isWritten is false for a module whose imports are being written.
	isWritten map[string]bool
	out       bytes.Buffer
}

// bundle returns a script that behaves like the module entry, which must be in the root directory of sources.
func bundle(sources map[string][]byte, entry string) ([]byte, error) {
	b := &bundler{sources: sources, isWritten: map[string]bool{entry: false}}
	b.out.WriteString("const $modules = {};\n")
	body, _, err := b.translate(entry)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(&b.out, "{ // %s\n%s}\n", entry, body) // unlike a function, a block permits a top-level await
	return b.out.Bytes(), nil
}

// require writes a module, unless that has already happened.
func (b *bundler) require(name string) error {
	isWritten, isStarted := b.isWritten[name]
	if isWritten {
		return nil
	}
	if isStarted {
		return fmt.Errorf("the imports of %s form a cycle", name)
	}
	b.isWritten[name] = false
	body, exports, err := b.translate(name)
	if err != nil {
		return err
	}
	fmt.Fprintf(&b.out, "$modules[%q] = (() => {\n%s\nreturn { %s };\n})();\n", name, body, strings.Join(exports, ", "))
	b.isWritten[name] = true
	return nil
}

// translate writes the modules that a module imports. It returns that module's code without imports and exports, and the
// properties of the object that holds its exports.
func (b *bundler) translate(name string) (body string, exports []string, _ error) {
	source, found := b.sources[name]
	if !found {
		return "", nil, fmt.Errorf("the module %s does not exist", name)
	}
	resolve := func(specifier string) string { return path.Join(path.Dir(name), specifier) }
	for _, match := range importStatement.FindAllSubmatch(source, -1) {
		if err := b.require(resolve(string(match[2]))); err != nil {
			return "", nil, err
		}
	}
	body = replaceMatches(importStatement, string(source), func(match []string) string {
		return fmt.Sprintf("const %s = $modules[%q];", bindingOf(match[1]), resolve(match[2]))
	})
	body = replaceMatches(dynamicImport, body, func(match []string) string { return fmt.Sprintf("import(%q)", "./"+resolve(match[1])) })
	body = strings.ReplaceAll(body, "import.meta.url", fmt.Sprintf("new URL(%q, import.meta.url).href", name))
	body, exports = removeExports(body)
	if statement := unsupported.FindString(body); statement != "" {
		return "", nil, fmt.Errorf("%s has a statement that cannot be bundled: %.80s", name, statement)
	}
	return body, exports, nil
}

// bindingOf returns the pattern that binds the same names as the clause of an import statement.
func bindingOf(clause string) string {
	if namespace, ok := strings.CutPrefix(clause, "* as "); ok {
		return namespace
	}
	if strings.HasPrefix(clause, "{") {
		return strings.ReplaceAll(clause, " as ", ": ")
	}
	return "{ default: " + clause + " }"
}

func removeExports(source string) (body string, exports []string) {
	body = replaceMatches(exportedName, source, func(match []string) string {
		exports = append(exports, match[2])
		return match[1]
	})
	body = replaceMatches(exportedDefault, body, func([]string) string {
		exports = append(exports, "default: $default")
		return "const $default = "
	})
	body = replaceMatches(exportList, body, func(match []string) string {
		for item := range strings.SplitSeq(match[1], ",") {
			if local, exported, isRenamed := strings.Cut(item, " as "); isRenamed {
				item = exported + ": " + local
			}
			exports = append(exports, item)
		}
		return ";"
	})
	return body, exports
}

// replaceMatches is like [regexp.Regexp.ReplaceAllStringFunc], but passes the submatches too.
func replaceMatches(pattern *regexp.Regexp, text string, replace func(match []string) string) string {
	return pattern.ReplaceAllStringFunc(text, func(found string) string { return replace(pattern.FindStringSubmatch(found)) })
}
