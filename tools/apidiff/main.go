// Apidiff reports incompatible changes to a module's exported API.
//
// Usage:
//
//	apidiff BASELINE... MODULE_DIRECTORY
//	apidiff -write BASELINE MODULE_DIRECTORY
//
// It uses the rules of golang.org/x/exp/apidiff. The baseline is a gzipped txtar archive
// of declarations. That project's own command stores export data, which takes megabytes,
// contains file paths and depends on the toolchain.
//
// It accepts the incompatible changes that intended.txt lists.
package main

import (
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"go/token"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	update := flag.Bool("write", false, "write the baseline instead of comparing with it")
	flag.Parse()
	if flag.NArg() < 2 || (*update && flag.NArg() != 2) {
		fmt.Fprintln(os.Stderr, "usage: apidiff BASELINE... MODULE_DIRECTORY\n       apidiff -write BASELINE MODULE_DIRECTORY")
		os.Exit(2)
	}
	baselines := flag.Args()[:flag.NArg()-1]
	directory := flag.Arg(flag.NArg() - 1)
	var err error
	if *update {
		err = write(baselines[0], directory)
	} else {
		err = compareAll(baselines, directory)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
}

// load returns the module's packages, except commands.
func load(directory string, mode packages.LoadMode) ([]*packages.Package, error) {
	loaded, err := packages.Load(&packages.Config{
		Dir:  directory,
		Mode: packages.NeedName | packages.NeedFiles | mode | packages.NeedModule,
		Env:  append(os.Environ(), "GOOS=linux"),
	}, "./...")
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(loaded) > 0 || len(loaded) == 0 {
		return nil, fmt.Errorf("cannot load the packages in %s", directory)
	}
	return slices.DeleteFunc(loaded, func(pkg *packages.Package) bool { return pkg.Name == "main" }), nil
}

func compareAll(baselines []string, directory string) error {
	loaded, err := load(directory, packages.NeedTypes|packages.NeedImports|packages.NeedDeps)
	if err != nil {
		return err
	}
	for _, baseline := range baselines {
		err = errors.Join(err, compare(baseline, loaded))
	}
	return err
}

func compare(baseline string, loaded []*packages.Package) error {
	released, err := read(baseline, loaded)
	if err != nil {
		return err
	}
	before := &apidiff.Module{Path: loaded[0].Module.Path}
	after := &apidiff.Module{Path: loaded[0].Module.Path}
	for path := range released.files {
		if strings.Contains(path+"/", "/internal/") {
			continue
		}
		// A package that exported nothing held only tests and may move.
		if pkg := released.check(path); slices.ContainsFunc(pkg.Scope().Names(), token.IsExported) {
			before.Packages = append(before.Packages, pkg)
		}
	}
	for _, pkg := range loaded {
		after.Packages = append(after.Packages, pkg.Types)
	}
	var incompatible []string
	for _, change := range apidiff.ModuleChanges(before, after).Changes {
		breaksNothing := change.Compatible || onlyMovesInternalTypes(change.Message) || changesStartOptions(change.Message)
		if !breaksNothing && !isIntended(change.Message) {
			incompatible = append(incompatible, change.Message)
		}
	}
	if len(incompatible) > 0 {
		slices.Sort(incompatible)
		return fmt.Errorf("incompatible changes since %s; undo each, or copy its line to tools/apidiff/intended.txt:\n%s",
			baseline, strings.Join(incompatible, "\n"))
	}
	fmt.Printf("%d packages are compatible with %s\n", len(before.Packages), baseline)
	return nil
}

//go:embed intended.txt
var intended string

// isIntended reports whether intended.txt has the message of a change as one of its lines.
func isIntended(message string) bool {
	for line := range strings.Lines(intended) {
		if strings.TrimSpace(line) == message {
			return true
		}
	}
	return false
}

var (
	typeChange     = regexp.MustCompile(`: changed from (.*) to (.*)$`)
	internalPrefix = regexp.MustCompile(`/internal/(\w+/)*`)
)

// onlyMovesInternalTypes reports whether two types differ only in the directories of internal packages.
// No other module can name those, so moving them breaks no program.
func onlyMovesInternalTypes(message string) bool {
	types := typeChange.FindStringSubmatch(message)
	return types != nil && types[1] != types[2] &&
		internalPrefix.ReplaceAllString(types[1], "/internal/") == internalPrefix.ReplaceAllString(types[2], "/internal/")
}

// changesStartOptions reports whether a change concerns a field of psych.startOptions. That type is the parameter of
// psych.StartOption, so the comparison visits it. But no other module can name it, and no function returns one or
// passes one to a caller's code, so its fields are not part of the API.
func changesStartOptions(message string) bool {
	return strings.HasPrefix(message, "startOptions.")
}
