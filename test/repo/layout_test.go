package repo_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/psych-systems/psych-go"

// listed is a package as "go list" reports it.
type listed struct {
	ImportPath, Dir, Doc               string
	Imports, TestImports, XTestImports []string
}

// name is the package's path within the module.
func (p listed) name() string { return within(p.ImportPath) }

func within(path string) string {
	return strings.TrimPrefix(strings.TrimPrefix(path, module), "/")
}

func isOurs(path string) bool { return path == module || strings.HasPrefix(path, module+"/") }

var listPackages = sync.OnceValues(func() ([]byte, error) {
	// Without a list of fields, the command would also hash every dependency to see which packages are stale.
	const fields = "ImportPath,Dir,Doc,Imports,TestImports,XTestImports"
	return exec.Command("go", "list", "-e", "-tags=grpcnotrace,sdk", "-json="+fields, "./...").Output()
})

func packages(t *testing.T) []listed {
	t.Helper()
	output, err := listPackages()
	if err != nil {
		t.Fatalf("the packages cannot be listed: %v", err)
	}
	var all []listed
	for decoder := json.NewDecoder(bytes.NewReader(output)); ; {
		var one listed
		if err := decoder.Decode(&one); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, one)
	}
}

// Every dependency of the root package costs every embedder memory, so optional ones are passed in through the
// options. A template package would also stop the linker from removing any unused exported method.
func TestRoot_HasNoHeavyDependencies(t *testing.T) {
	output, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatalf("what the root imports cannot be listed: %v", err)
	}
	heavy := regexp.MustCompile(`^(google\.golang\.org/grpc|github\.com/(openai|anthropics|jackc)/.*|modernc\.org/.*|go\.etcd\.io/.*|cel\.dev/.*|(text|html)/template)$`)
	for path := range strings.Lines(string(output)) {
		if path = strings.TrimSpace(path); heavy.MatchString(path) {
			t.Errorf("the root package depends on %s", path)
		}
	}
}

// eachGoFile calls check with every hand-written Go file.
func eachGoFile(t *testing.T, check func(path string, text []byte)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "node_modules"):
			return fs.SkipDir
		case filepath.Ext(path) != ".go" || strings.HasSuffix(path, ".pb.go"):
			return nil
		}
		text, err := os.ReadFile(path)
		check(path, text)
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestFiles_HaveAtMost500Lines(t *testing.T) {
	const limit = 500
	eachGoFile(t, func(path string, text []byte) {
		if lines := bytes.Count(text, []byte("\n")); lines > limit {
			t.Errorf("%s has %d lines, want at most %d", path, lines, limit)
		}
	})
}

func TestBubbles_StartInTestenv(t *testing.T) {
	startsBubble := regexp.MustCompile(`synctest\.Test\(`)
	eachGoFile(t, func(path string, text []byte) {
		if startsBubble.Match(text) && filepath.ToSlash(path) != "internal/testutil/testenv/bubble.go" {
			t.Errorf("%s calls synctest.Test, which can crash under the race detector; call testenv.Bubble", path)
		}
	})
}

// Package lightweight turns off fsync in every binary that links it. Among helpers, only the harness may import it, because
// the benchmarks and the stores' own tests use the other helpers.
func TestLightweight_StaysOutOfBenchmarksAndTestsOfDurability(t *testing.T) {
	importsIt := regexp.MustCompile(`"` + regexp.QuoteMeta(module) + `/(internal/testutil/lightweight|internal/testutil/harness)"`)
	needsFsync := regexp.MustCompile(`^(bench|journal|tokenstore|internal/storage|test/(storage|clustertest|memory))/`)
	eachGoFile(t, func(path string, text []byte) {
		path = filepath.ToSlash(path)
		isTest := strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "internal/testutil/harness/")
		if importsIt.Match(text) && (!isTest || needsFsync.MatchString(path)) {
			t.Errorf("%s links package lightweight, which turns off fsync", path)
		}
	})
}

func TestDependencies_AreDocumented(t *testing.T) {
	text, err := os.ReadFile("docs/internals/dependencies.md")
	if err != nil {
		t.Fatal(err)
	}
	var explained []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllSubmatch(text, -1) {
		explained = append(explained, string(row[1]))
	}
	used := map[string]bool{}
	required := requirements(t)
	for _, one := range packages(t) {
		for _, path := range slices.Concat(one.Imports, one.TestImports, one.XTestImports) {
			module := "" // the longest module path that contains the import
			for _, candidate := range required {
				if len(candidate) > len(module) && (path == candidate || strings.HasPrefix(path, candidate+"/")) {
					module = candidate
				}
			}
			used[module] = true
		}
	}
	for name := range used {
		if name != "" && !slices.Contains(explained, name) {
			t.Errorf("docs/internals/dependencies.md does not say why %s is here", name)
		}
	}
	for _, name := range explained {
		if !used[name] {
			t.Errorf("docs/internals/dependencies.md explains %s, which nothing imports", name)
		}
	}
}

func requirements(t *testing.T) []string {
	t.Helper()
	output, err := exec.CommandContext(t.Context(), "go", "mod", "edit", "-json").Output()
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Require []struct{ Path string } }
	if err := json.Unmarshal(output, &file); err != nil {
		t.Fatal(err)
	}
	paths := make([]string, 0, len(file.Require))
	for _, required := range file.Require {
		paths = append(paths, required.Path)
	}
	return paths
}
