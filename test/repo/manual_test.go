package repo_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// constants returns the sorted values of a package's string constants of one type.
func constants(t *testing.T, dir, typeName string) []string {
	t.Helper()
	var values []string
	names, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, name := range names {
		parsed, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(parsed) {
			declared, ok := node.(*ast.ValueSpec)
			if !ok || len(declared.Values) != 1 {
				continue
			}
			kind, _ := declared.Type.(*ast.Ident)
			if literal, ok := declared.Values[0].(*ast.BasicLit); ok && kind != nil && kind.Name == typeName {
				value, _ := strconv.Unquote(literal.Value)
				values = append(values, value)
			}
		}
	}
	if len(values) == 0 {
		t.Fatalf("%s has no constants of type %s", dir, typeName)
	}
	slices.Sort(values)
	return values
}

// rows returns the table rows of a text whose first cell is one name in code font, by that name.
// It fails the test unless the names are exactly those in want.
func rows(t *testing.T, page, text string, want []string) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\|(.*)").FindAllStringSubmatch(text, -1) {
		found[row[1]] = row[2]
	}
	if got := slices.Sorted(maps.Keys(found)); !slices.Equal(got, want) {
		t.Fatalf("%s needs exactly one row for each of\n%v\nbut has\n%v", page, want, got)
	}
	return found
}

func TestDocs_ListEveryErrorKind(t *testing.T) {
	const page = "docs/reference/errors.md"
	rows(t, page, harness.ReadFile(t, page), constants(t, "failure", "Kind"))
}

func TestDocs_ListEveryRecord(t *testing.T) {
	const page = "docs/reference/api.md"
	_, section, _ := strings.Cut(harness.ReadFile(t, page), "\n## Records\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for kind, row := range rows(t, page, section, constants(t, "journal", "Type")) {
		var record journal.Record
		if err := record.UnmarshalJSON([]byte(`{"type": "` + kind + `"}`)); err != nil {
			t.Fatal(err)
		}
		var keys []string
		for _, field := range reflect.VisibleFields(reflect.TypeOf(record.Entry)) {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			keys = append(keys, key)
		}
		_, fields, _ := strings.Cut(row, "|")
		for _, field := range regexp.MustCompile("`(\\w+)`").FindAllStringSubmatch(fields, -1) {
			if !slices.Contains(keys, field[1]) {
				t.Errorf("%s: %s has no field %s", page, kind, field[1])
			}
		}
	}
	_, prose, _ := strings.Cut(section, "\n### ")
	for _, typeName := range []string{"Outcome", "Status", "RunState", "Reason", "Dependency"} {
		for _, value := range constants(t, "journal", typeName) {
			if !strings.Contains(prose, "`"+value+"`") {
				t.Errorf("%s does not explain the journal.%s %s", page, typeName, value)
			}
		}
	}
}

// anchorsOf returns the sections of the pages, such as "docs/guides/policy.md#rules".
func anchorsOf(all map[string]string) map[string]bool {
	anchors := map[string]bool{}
	headings, punctuation := regexp.MustCompile(`(?m)^#+ (.*)`), regexp.MustCompile(`[^\w -]`)
	for path, text := range all {
		for _, heading := range headings.FindAllStringSubmatch(text, -1) {
			anchors[path+"#"+strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-")] = true
		}
	}
	return anchors
}

func TestDocs_AnchorsExist(t *testing.T) {
	all := pages(t)
	anchors := anchorsOf(all)
	links := regexp.MustCompile(`\]\(([^):#]*)(#[^)]*)\)`)
	for path, text := range all {
		for _, link := range links.FindAllStringSubmatch(text, -1) {
			target := path
			if link[1] != "" {
				target = filepath.Join(filepath.Dir(path), link[1])
			}
			if !anchors[target+link[2]] {
				t.Errorf("%s: %s has no section %s", path, target, link[2])
			}
		}
	}
}

// Error messages, help texts, schemas and comments name pages, and sometimes their sections.
func TestDocs_PathsInSourceFilesExist(t *testing.T) {
	mention := regexp.MustCompile(`\bdocs/((?:guides|reference|internals|images)/[\w-]+\.\w+|concepts\.md|README\.md)(#[\w-]+)?`)
	anchors, found := anchorsOf(pages(t)), 0
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", ".cache", "bin", "dist"}, path), entry.IsDir() && entry.Name() == "node_modules":
			return fs.SkipDir
		case !entry.Type().IsRegular():
			return nil
		}
		text := contentOf(t, path)
		if !strings.Contains(text, "docs/") { // much faster than the pattern
			return nil
		}
		for _, match := range mention.FindAllStringSubmatch(text, -1) {
			found++
			if _, err := os.Stat("docs/" + match[1]); err != nil || match[2] != "" && !anchors[match[0]] {
				t.Errorf("%s names %s, which does not exist", path, match[0])
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Errorf("found %d paths: %v", found, err)
	}
}
