package bubblewrap

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// maxPackages limits the package names that the model receives.
const maxPackages = 100

// Packages returns the sorted names of the packages in [Options.Venv], as they were when the sandbox was created. A
// runtime tells the model these names.
func (s *Sandbox) Packages() []string { return slices.Clone(s.packages) }

var (
	// distribution matches the directory that describes an installed package, such as python_docx-1.2.0.dist-info.
	distribution = regexp.MustCompile(`^(\w[\w.]*?)(-.*)?\.(dist|egg)-info$`)
	systemSite   = regexp.MustCompile(`(?im)^include-system-site-packages\s*=\s*true`)
)

// listPackages returns the names of the packages in a virtual environment. If there are too many, it prefers those that
// were installed by name to their dependencies.
func listPackages(venv string) []string {
	settings, err := os.ReadFile(filepath.Join(venv, "pyvenv.cfg"))
	if venv == "" || err != nil {
		return nil
	}
	var dirs, requested, others []string
	versions, _ := os.ReadDir(filepath.Join(venv, "lib")) // Findings reports a broken environment
	for _, version := range versions {
		dirs = append(dirs, filepath.Join(venv, "lib", version.Name(), "site-packages"))
		if systemSite.Match(settings) {
			dirs = append(dirs, "/usr/lib/python3/dist-packages", "/usr/lib/"+version.Name()+"/site-packages", "/usr/lib64/"+version.Name()+"/site-packages")
		}
	}
	seen := map[string]bool{"pip": true, "setuptools": true, "wheel": true} // a program cannot install anything
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			match := distribution.FindStringSubmatch(entry.Name())
			if match == nil {
				continue
			}
			name := strings.ToLower(strings.ReplaceAll(match[1], "_", "-"))
			if seen[name] {
				continue
			}
			seen[name] = true
			if _, err := os.Stat(filepath.Join(dir, entry.Name(), "REQUESTED")); err == nil {
				requested = append(requested, name)
			} else {
				others = append(others, name)
			}
		}
	}
	names := slices.Concat(requested, others)
	return slices.Sorted(slices.Values(names[:min(len(names), maxPackages)]))
}
