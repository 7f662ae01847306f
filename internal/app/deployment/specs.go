package deployment

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/psych-systems/psych-go/spec"
)

// Specs holds the Specs that are published over HTTP.
type Specs struct {
	// directory holds the Spec files. "" means that there are none.
	directory string
	current   atomic.Pointer[map[string]spec.Version]
}

// LoadSpecs reads the Specs in a directory and checks each with register.
func LoadSpecs(directory string, register func(spec.Version) error) (*Specs, error) {
	p := &Specs{directory: directory}
	specs, _, err := p.read(register)
	p.current.Store(&specs)
	return p, err
}

func (p *Specs) all() map[string]spec.Version { return *p.current.Load() }

// read loads the directory's Specs without publishing them. Even if it fails, it returns the paths of the
// sub-agents' files that it has tried to read.
func (p *Specs) read(register func(spec.Version) error) (specs map[string]spec.Version, included []string, err error) {
	specs = map[string]spec.Version{}
	include := func(path string) ([]byte, error) {
		included = append(included, path)
		return readSpecFile(path)
	}
	files, err := specFiles(p.directory)
	if err != nil {
		return nil, nil, err
	}
	for _, file := range files {
		data, err := readSpecFile(file)
		if err != nil {
			return nil, included, err
		}
		version, err := spec.ParseWithFiles(file, data, include)
		if err != nil {
			return nil, included, err
		}
		name := version.Spec().Name
		if _, twice := specs[name]; twice {
			return nil, included, invalid(fmt.Sprintf("%s: duplicate Spec name %q in this directory", file, name), nil)
		}
		if err := register(version); err != nil {
			return nil, included, invalid(fmt.Sprintf("%s: %v", file, err), err)
		}
		specs[name] = version
	}
	return specs, included, nil
}

func specFiles(directory string) (files []string, err error) {
	if directory == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(directory)
	if err != nil {
		return nil, invalid(fmt.Sprintf("the directory of Specs cannot be read: %v", err), err)
	}
	for _, entry := range entries {
		if slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(entry.Name())) {
			files = append(files, filepath.Join(directory, entry.Name()))
		}
	}
	return files, nil
}
