package repo_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// internalNames holds the ways in which a comment can refer to internal packages: "pgdatabase.Open" for an exported name,
// and "pgdatabase" for the package itself.
type internalNames map[string]bool

// namesOfInternalPackages omits the names that a public package has too.
func namesOfInternalPackages(t *testing.T, public []listed) internalNames {
	namesOf := func(one listed) []string {
		name := path.Base(one.name())
		names := []string{name}
		for declared := range signatures(parsePackage(t, one.Dir)) {
			names = append(names, name+"."+declared)
		}
		return names
	}
	internal := internalNames{}
	for _, one := range packages(t) {
		if slices.Contains(strings.Split(one.name(), "/"), "internal") {
			for _, name := range namesOf(one) {
				internal[name] = true
			}
		}
	}
	for _, one := range public {
		for _, name := range namesOf(one) {
			delete(internal, name)
		}
	}
	return internal
}

var (
	internalPath = regexp.MustCompile(`\binternal/[a-z]\w*(?:/\w+)*`)
	// packageReference matches pkg.Name, [pkg] and "package pkg". One of its groups has the name.
	packageReference = regexp.MustCompile(`(?:^|[^\w./])([a-z]\w*\.[A-Z]\w*)|(?:^|\s)\[([a-z]\w*)\]|\b[Pp]ackage\s+([a-z]\w*)`)
)

// in returns the internal packages and names that a comment refers to.
func (names internalNames) in(comment string) []string {
	found := internalPath.FindAllString(comment, -1)
	for _, match := range packageReference.FindAllStringSubmatch(comment, -1) {
		if name := strings.Join(match[1:], ""); names[name] {
			found = append(found, name)
		}
	}
	return found
}

// exportedComments returns the doc comments of the declarations that callers can reach, by the names of those.
func exportedComments(files []*ast.File) map[string]string {
	reachable := signatures(files)
	comments := map[string]string{}
	for _, file := range files {
		for _, decl := range file.Decls {
			for _, d := range declarationsOf(decl) {
				name := strings.TrimPrefix(d.owner+"."+d.name, ".")
				if _, ok := reachable[name]; ok && ast.IsExported(d.name) {
					comments[name] += d.doc
				}
			}
		}
	}
	return comments
}

// A user can neither import an internal package, nor find it on a documentation site.
func TestExportedComments_NameNoInternalPackage(t *testing.T) {
	public := publicPackages(t)
	internal := namesOfInternalPackages(t, public)
	embedders := embedderPackages(t)
	for _, one := range public {
		files := parsePackage(t, one.Dir)
		comments := exportedComments(files)
		if embedders[one.name()] { // the package comment of plumbing is for contributors
			for _, file := range files {
				comments["package"] += file.Doc.Text()
			}
		}
		for _, name := range slices.Sorted(maps.Keys(comments)) {
			for _, mentioned := range internal.in(comments[name]) {
				t.Errorf("%s: the comment of %s refers to the internal %s; state the rule in place, or name a public form",
					path.Join("psych", one.name()), name, mentioned)
			}
		}
	}
}

func TestExportedComments_FindInternalNames(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "", `package p
		// Link is like [gate.Check].
		func Link()
		// Path is described in internal/core/gate.
		type Path struct {
			// Field is set by package gate.
			Field int
			Line  int // see [gate]
			// hidden is for gate.Check.
			hidden int
		}
		// Method calls gate.Check.
		func (Path) Method()
		// These are the results of [*gate.List].
		const (
			Grouped = 1
		)
		// Clean passes the gate. It is like [time.Now], run.gate.Check and gate.Other, and returns a map[gate]int.
		func Clean()
		// unexported calls gate.Check.
		func unexported()`, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	internal := internalNames{"gate": true, "gate.Check": true, "gate.List": true}
	comments := exportedComments([]*ast.File{file})
	maps.DeleteFunc(comments, func(_, comment string) bool { return len(internal.in(comment)) == 0 })
	const want = "Grouped Link Path Path.Field Path.Line Path.Method"
	if got := strings.Join(slices.Sorted(maps.Keys(comments)), " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
