package repo_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sideEffect matches the qualified names that a state machine must not use.
var sideEffect = regexp.MustCompile(`protoactor|^(os|sync|syscall|context)[./]|^net(/http)?\.|` +
	`^time\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker)$`)

func TestMachines_HaveNoSideEffects(t *testing.T) {
	machines, err := filepath.Glob("*/*/machine.go")
	internal, _ := filepath.Glob("internal/*/*/machine.go")
	if machines = append(machines, internal...); err != nil || len(machines) < 9 {
		t.Fatalf("found the machines %v: %v", machines, err)
	}
	for _, path := range machines {
		for _, effect := range sideEffects(t, filepath.Dir(path)) {
			t.Error(effect)
		}
	}
}

func TestSideEffects_FollowsCallsAcrossFiles(t *testing.T) {
	dir := t.TempDir()
	for name, source := range map[string]string{
		"machine.go": `type machine struct{}`,
		"step.go":    `func (m *machine) step() { helper() }`,
		"part.go":    `import "os"; type part struct{ *machine }; func (p *part) step() { os.Exit(1) }`,
		"helper.go":  `import clock "time"; func helper() { clock.Now() }; func shell() { clock.Sleep(1) }`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("package p; "+source), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := sideEffects(t, dir); len(got) != 2 || !strings.HasSuffix(got[0], "os.Exit") || !strings.HasSuffix(got[1], "time.Now") {
		t.Errorf("got %q, want os.Exit and time.Now", got)
	}
}

// parseFiles parses the files of a package, except its tests, and returns them by name.
func parseFiles(t *testing.T, dir string) (*token.FileSet, map[string]*ast.File) {
	t.Helper()
	positions, files := token.NewFileSet(), map[string]*ast.File{}
	paths, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files[filepath.Base(path)] = file
	}
	return positions, files
}

// sideEffects inspects machine.go, every method of the machineTypes, and every function of
// the package that they reach.
func sideEffects(t *testing.T, dir string) (effects []string) {
	t.Helper()
	positions, files := parseFiles(t, dir)
	// Imports are not loaded, so type errors are expected. Local names still resolve.
	info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
	pkg, _ := (&types.Config{Error: func(error) {}}).Check(dir, positions, slices.Collect(maps.Values(files)), info)

	queue, unvisited := slices.Clone(files["machine.go"].Decls), map[token.Pos]ast.Decl{}
	delete(files, "machine.go")
	pure := machineTypes(pkg)
	for _, file := range files {
		for _, declaration := range file.Decls {
			switch function, ok := declaration.(*ast.FuncDecl); {
			case !ok:
			case function.Recv != nil && pure[strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*")]:
				queue = append(queue, function)
			default:
				unvisited[function.Name.Pos()] = function
			}
		}
	}
	report := func(node ast.Node, what string) {
		effects = append(effects, fmt.Sprintf("%s: a state machine uses %s", positions.Position(node.Pos()), what))
	}
	for ; len(queue) > 0; queue = queue[1:] {
		ast.Inspect(queue[0], func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.GoStmt, *ast.SendStmt, *ast.SelectStmt:
				report(node, "a goroutine or channel")
			case *ast.Ident:
				if used := info.Uses[node]; used != nil && unvisited[used.Pos()] != nil {
					queue = append(queue, unvisited[used.Pos()])
					delete(unvisited, used.Pos())
				}
			case *ast.SelectorExpr:
				qualifier, _ := node.X.(*ast.Ident)
				if pkg, ok := info.Uses[qualifier].(*types.PkgName); ok {
					if name := pkg.Imported().Path() + "." + node.Sel.Name; sideEffect.MatchString(name) {
						report(node, name)
					}
				}
			}
			return true
		})
	}
	return effects
}

// machineTypes returns the names of the type machine and of its components. A component embeds the machine or, in a
// Run, the interface runView.
func machineTypes(pkg *types.Package) map[string]bool {
	names := map[string]bool{"machine": true}
	for _, name := range pkg.Scope().Names() {
		if fields, ok := pkg.Scope().Lookup(name).Type().Underlying().(*types.Struct); ok {
			for field := range fields.Fields() {
				if field.Embedded() && (field.Name() == "machine" || field.Name() == "runView") {
					names[name] = true
				}
			}
		}
	}
	return names
}

// A component of the Run's machine may assign its own fields. It changes the machine or another component through a
// method.
func TestRunComponents_WriteOnlyTheirOwnFields(t *testing.T) {
	positions, files := parseFiles(t, "actors/run")
	info := &types.Info{Selections: map[*ast.SelectorExpr]*types.Selection{}}
	pkg, _ := (&types.Config{Error: func(error) {}}).Check("run", positions, slices.Collect(maps.Values(files)), info)
	owners := map[types.Object]string{}
	for name := range machineTypes(pkg) {
		for field := range pkg.Scope().Lookup(name).Type().Underlying().(*types.Struct).Fields() {
			owners[field] = name
		}
	}
	writes := 0
	for _, file := range files {
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if !ok {
				continue
			}
			writer := ""
			if function.Recv != nil {
				writer = strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*")
			}
			// The constructor and the actor set the machine up.
			if function.Name.Name == "newMachine" || writer == "run" {
				continue
			}
			for _, target := range assignedIn(function) {
				owner := ownerOf(target, info, owners)
				if owner == "" {
					continue
				}
				writes++
				if owner != writer {
					t.Errorf("%s: %s belongs to %s; call a method of that type", positions.Position(target.Pos()), types.ExprString(target), owner)
				}
			}
		}
	}
	if writes == 0 {
		t.Fatal("found no assignment to a field of a component")
	}
}

// The actor of a connection or a grant may read its machine, but changes it only through a method.
func TestActors_DoNotAssignFieldsOfTheirMachines(t *testing.T) {
	for name, owned := range map[string][]string{"connection": {"machine", "slot", "call"}, "tokenrefresh": {"machine", "flight"}} {
		positions, files := parseFiles(t, "actors/"+name)
		info := &types.Info{Selections: map[*ast.SelectorExpr]*types.Selection{}}
		pkg, _ := (&types.Config{Error: func(error) {}}).Check(name, positions, slices.Collect(maps.Values(files)), info)
		owners := map[types.Object]string{}
		for _, owner := range owned {
			for field := range pkg.Scope().Lookup(owner).Type().Underlying().(*types.Struct).Fields() {
				owners[field] = owner
			}
		}
		for _, method := range methodsOf(t, name, files) {
			for _, target := range assignedIn(method) {
				if ownerOf(target, info, owners) != "" {
					t.Errorf("%s: the actor assigns %s; call a method of the machine", positions.Position(target.Pos()), types.ExprString(target))
				}
			}
		}
	}
}

func TestCallRunner_FileNamesShowTheComponent(t *testing.T) {
	positions, files := parseFiles(t, "actors/run")
	for _, method := range methodsOf(t, "callRunner", files) {
		name := filepath.Base(positions.Position(method.Pos()).Filename)
		if !strings.HasPrefix(name, "call") && !strings.HasPrefix(name, "tool") {
			t.Errorf("callRunner.%s is in %s; move it to call*.go or tool*.go", method.Name, name)
		}
	}
}

// methodsOf returns the methods of the named type. It fails if there are none.
func methodsOf(t *testing.T, receiver string, files map[string]*ast.File) (methods []*ast.FuncDecl) {
	t.Helper()
	for _, file := range files {
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if ok && function.Recv != nil && strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*") == receiver {
				methods = append(methods, function)
			}
		}
	}
	if len(methods) == 0 {
		t.Fatalf("found no method of %s", receiver)
	}
	return methods
}

// assignedIn returns the expressions that a function assigns to, increments or decrements.
func assignedIn(function *ast.FuncDecl) (targets []ast.Expr) {
	ast.Inspect(function, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.AssignStmt:
			targets = append(targets, node.Lhs...)
		case *ast.IncDecStmt:
			targets = append(targets, node.X)
		}
		return true
	})
	return targets
}

// ownerOf returns the type that owns the last field in a chain such as w.turn.listings[i].done, or "". The Run's log is
// shared, so it has no owner.
func ownerOf(target ast.Expr, info *types.Info, owners map[types.Object]string) string {
	switch target := target.(type) {
	case *ast.IndexExpr:
		return ownerOf(target.X, info, owners)
	case *ast.SelectorExpr:
		if target.Sel.Name == "log" {
			return ""
		}
		if selection := info.Selections[target]; selection != nil && owners[selection.Obj()] != "" {
			return owners[selection.Obj()]
		}
		return ownerOf(target.X, info, owners)
	}
	return ""
}
