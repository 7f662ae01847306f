package repo_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// publicPackages returns the packages that another module can import as a library.
func publicPackages(t *testing.T) []listed {
	return slices.DeleteFunc(packages(t), func(p listed) bool {
		parts := strings.Split(p.name(), "/")
		return p.name() == "cmd/runtime" || strings.HasPrefix(p.name(), "cmd/test/") || slices.Contains([]string{"examples", "test", "tools"}, parts[0]) || slices.Contains(parts, "internal")
	})
}

// parsePackage parses a directory's Go files for every platform, except its tests.
func parsePackage(t *testing.T, dir string) (files []*ast.File) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, name := range paths {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

func contentOf(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// embedderPackages returns the packages in the table "Packages" of architecture.md, in which "a/{b,c}" means a/b and a/c.
func embedderPackages(t *testing.T) map[string]bool {
	_, table, _ := strings.Cut(contentOf(t, "docs/internals/architecture.md"), "| You want to |")
	table, _, _ = strings.Cut(table, "\n\n")
	names := map[string]bool{"": true}
	for _, match := range regexp.MustCompile("`([a-z/]+)(?:{([a-z,]+)})?`").FindAllStringSubmatch(table, -1) {
		for suffix := range strings.SplitSeq(match[2], ",") {
			names[match[1]+suffix] = true
		}
	}
	return names
}

func firstParagraph(files []*ast.File) string {
	for _, file := range files {
		if paragraph, _, _ := strings.Cut(file.Doc.Text(), "\n\n"); strings.HasPrefix(paragraph, "Package ") {
			return strings.Join(strings.Fields(paragraph), " ")
		}
	}
	return ""
}

func TestPackageComments_TellEmbeddersWhatToUse(t *testing.T) {
	const signpost = "Embedders do not need this package: use "
	needed, root := embedderPackages(t), signatures(parsePackage(t, "."))
	reference := regexp.MustCompile(`\bpsych\.(\w+(?:\.\w+)?)|\bpackage ([a-z/]+)`)
	for _, one := range publicPackages(t) {
		paragraph := firstParagraph(parsePackage(t, one.Dir))
		// The index of a documentation site shows only each package's first sentence, so the mark must be in that.
		marked := strings.HasPrefix(paragraph, "Package "+path.Base(one.name())+" (plumbing) ")
		if marked == needed[one.name()] {
			t.Errorf("%s: a package has \"(plumbing)\" after its name if and only if architecture.md does not list it for embedders", one.name())
		}
		_, advice, found := strings.Cut(paragraph, signpost)
		references := reference.FindAllStringSubmatch(advice, -1)
		switch {
		case needed[one.name()] && found:
			t.Errorf("%s says that embedders do not need it, but architecture.md lists it for them", one.name())
		case !needed[one.name()] && len(references) == 0:
			t.Errorf("%s: list it in architecture.md, or end its first paragraph with %q and psych.NAME or package PATH", one.name(), signpost)
		}
		for _, match := range references {
			if _, exists := root[match[1]]; !exists && (match[2] == "" || !needed[match[2]]) {
				t.Errorf("%s refers to %s, which does not exist or is not for embedders", one.name(), match[0])
			}
		}
	}
}

func TestRootComment_ShowsOneWay(t *testing.T) {
	want := []string{"Runtime.As", "Runtime.AsApprover", "Runtime.Close", "Runtime.Serve", "User.Stream"}
	var shown []string
	for _, link := range regexp.MustCompile(`\[((?:Runtime|Runs|Run|User|Approver)\.\w+)\]`).FindAllStringSubmatch(contentOf(t, "doc.go"), -1) {
		shown = append(shown, link[1])
	}
	slices.Sort(shown)
	if shown = slices.Compact(shown); !slices.Equal(shown, want) {
		t.Errorf("doc.go shows %q, want %q; document any other method where it is declared", shown, want)
	}
}

func TestRootMethods_WithABareIDSayThatTheyDoNotCheckTheOwner(t *testing.T) {
	takesID := func(field *ast.Field) bool { return len(field.Names) > 0 && field.Names[0].Name == "id" }
	warning := regexp.MustCompile(`It does not check the owner[^.]*\[(User|Approver)\.`)
	methods := 0
	for _, file := range parsePackage(t, ".") {
		for _, decl := range file.Decls {
			method, ok := decl.(*ast.FuncDecl)
			if !ok || method.Recv == nil || !method.Name.IsExported() || !slices.ContainsFunc(method.Type.Params.List, takesID) {
				continue
			}
			if receiver := types.ExprString(method.Recv.List[0].Type); receiver != "Runs" && receiver != "*Runtime" {
				continue
			}
			methods++
			lines := strings.Split(method.Doc.Text(), "\n")
			if !warning.MatchString(strings.Join(lines[:min(3, len(lines))], " ")) {
				t.Errorf("the first lines of %s must say that it does not check the owner, and name a handle's method", method.Name)
			}
		}
	}
	if methods == 0 {
		t.Error("no method with an ID was found")
	}
}

func TestTopLevel_HasNoNewDirectories(t *testing.T) {
	output, err := exec.CommandContext(t.Context(), "git", "ls-files", "-z").Output()
	if err != nil {
		t.Skipf("NOT TESTED: this is not a git checkout: %v", err)
	}
	known := strings.Fields(contentOf(t, "test/repo/testdata/top-level.txt"))
	for name := range strings.SplitSeq(string(output), "\x00") {
		if top, _, isDirectory := strings.Cut(name, "/"); isDirectory && !slices.Contains(known, top) {
			t.Errorf("%s is a new top-level directory: put implementation under internal/, and exported API in an existing package", top)
			known = append(known, top)
		}
	}
}

// The exceptions are opaque values that a program only passes on, and the dependencies of actors, which only the engine provides.
func TestExportedAPI_MentionsNoInternalTypes(t *testing.T) {
	exceptions := strings.Fields(contentOf(t, "test/repo/testdata/internal-types.txt"))
	if !hasExportedMembers(parsePackage(t, "internal/core/storeext"), "Provider") {
		exceptions = append(exceptions, "psych/journal/memory.provider") // a store embeds it, but callers can reach nothing through it
	}
	for _, one := range publicPackages(t) {
		found := signatures(parsePackage(t, one.Dir))
		for _, name := range slices.Sorted(maps.Keys(found)) {
			if qualified := path.Join("psych", one.name()) + "." + name; found[name] != "" && !slices.Contains(exceptions, qualified) {
				t.Errorf("%s mentions the internal %s, which callers cannot name: unexport it, or use a public type", qualified, found[name])
			}
		}
	}
}

// hasExportedMembers reports whether a type has an exported field or method, or embeds a type that may have one.
func hasExportedMembers(files []*ast.File, typeName string) bool {
	for name := range signatures(files) {
		if strings.HasPrefix(name, typeName+".") {
			return true
		}
	}
	return false
}

func TestSignatures_FindInternalTypes(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "", `package p
		import ("time"; in "`+module+`/internal/core/kind")
		type Alias = in.T
		type Defined []in.T
		type Generic[T in.C] struct{}
		type Struct struct { Field map[string]*in.T; Clean time.Time; hidden in.T; in.Embedded; promoted; Self *Struct }
		type Interface interface { Method(in.T); hidden(in.T) }
		type promoted struct { Inner in.T }
		type local = in.T
		type opaque struct { hidden in.T; Next *opaque }
		type unused struct { Field in.T }
		func (*promoted) Lifted() in.T
		func (*Struct) Method(func(in.T))
		func (Struct) hidden(in.T)
		func (unused) Method(in.T)
		func Function() (x in.T)
		func ViaAlias(local)
		func Clean(opaque) { _ = in.T{} }
		var Typed, Inferred, hidden in.T
		var Initialized = in.New()
		var Declared error = in.Err
		const Constant = in.Limit`, 0)
	if err != nil {
		t.Fatal(err)
	}
	found := signatures([]*ast.File{file})
	maps.DeleteFunc(found, func(_, internal string) bool { return internal == "" })
	const want = "Alias Defined Function Generic Inferred Initialized Interface.Method Struct.Embedded Struct.Field Struct.Method Typed " +
		"local promoted.Inner promoted.Lifted"
	if got := strings.Join(slices.Sorted(maps.Keys(found)), " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
