package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// module holds the packages that another module can import.
type module struct {
	path string
	// packages is keyed by the result of [module.nameOf].
	packages map[string]*types.Package
	plumbing map[string]bool
}

// load compiles the public packages of the module in a directory, and reads their types from the build cache.
func load(directory string) (*module, error) {
	listed, err := list(directory, "./...")
	if err != nil {
		return nil, err
	}
	public := slices.DeleteFunc(listed, func(pkg listedPackage) bool { return !pkg.isPublic() })
	if len(public) == 0 {
		return nil, fmt.Errorf("%s has no public packages", directory)
	}
	args := []string{"-export", "-deps"}
	for _, pkg := range public {
		args = append(args, pkg.ImportPath)
	}
	compiled, err := list(directory, args...)
	if err != nil {
		return nil, err
	}
	exportFiles := map[string]string{}
	for _, pkg := range compiled {
		exportFiles[pkg.ImportPath] = pkg.Export
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exportFiles[path]) })
	m := &module{path: public[0].Module.Path, packages: map[string]*types.Package{}, plumbing: map[string]bool{}}
	for _, pkg := range public {
		imported, err := imports.Import(pkg.ImportPath)
		if err != nil {
			return nil, err
		}
		m.packages[m.nameOf(imported)] = imported
		m.plumbing[m.nameOf(imported)] = strings.Contains(pkg.Doc, "(plumbing)")
	}
	return m, nil
}

// nameOf returns the name of the module's root package, the path of any other of its packages within the module, or the
// import path of a dependency.
func (m *module) nameOf(pkg *types.Package) string {
	if pkg.Path() == m.path {
		return pkg.Name()
	}
	return strings.TrimPrefix(pkg.Path(), m.path+"/")
}

// listedPackage is a part of the output of "go list".
type listedPackage struct {
	ImportPath, Name, Doc, Export string
	GoFiles                       []string
	Module                        struct{ Path string }
}

func (p listedPackage) isPublic() bool {
	elements := strings.Split(strings.TrimPrefix(p.ImportPath, p.Module.Path+"/"), "/")
	isLibrary := p.Name != "main" && len(p.GoFiles) > 0 && !slices.Contains([]string{"examples", "test", "tools"}, elements[0])
	return isLibrary && !slices.Contains(elements, "internal")
}

func list(directory string, args ...string) (listed []listedPackage, err error) {
	args = append([]string{"list", "-json=ImportPath,Name,Doc,Export,GoFiles,Module"}, args...)
	command := exec.CommandContext(context.Background(), "go", args...) //nolint:gosec // the arguments are flags and import paths
	command.Dir = directory
	command.Env = append(os.Environ(), "GOOS=linux") // some packages exist only there
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("go list in %s: %w", directory, err)
	}
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var pkg listedPackage
		if err := decoder.Decode(&pkg); err != nil {
			return nil, err
		}
		listed = append(listed, pkg)
	}
	return listed, nil
}
