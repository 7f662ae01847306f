// Package effectcheck fails a state machine's random test if that never produces one of the machine's effects.
//
// An effect is a type that declares the method isEffect. The list comes from the package's source, so a new effect
// fails the test until the test reaches it.
package effectcheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// Tally tracks the effects that a test has yet to produce. It is safe for concurrent use.
type Tally struct {
	mu      sync.Mutex
	missing map[string]bool
}

// New returns a Tally for the package under test, whose directory is the working directory.
func New(tb testing.TB) *Tally {
	tb.Helper()
	paths, err := filepath.Glob("*.go")
	testfail.On(tb, err)
	missing := map[string]bool{}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		testfail.On(tb, err)
		for _, declaration := range file.Decls {
			method, ok := declaration.(*ast.FuncDecl)
			if ok && method.Recv != nil && method.Name.Name == "isEffect" {
				receiver := types.ExprString(method.Recv.List[0].Type)
				missing[strings.TrimPrefix(receiver, "*")] = true
			}
		}
	}
	if len(missing) == 0 {
		tb.Fatal("no type of this package declares the method isEffect")
	}
	return &Tally{missing: missing}
}

// Add records that the machine has produced an effect.
func (t *Tally) Add(effect any) {
	produced := reflect.TypeOf(effect)
	if produced.Kind() == reflect.Pointer {
		produced = produced.Elem()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.missing, produced.Name())
}

// Missing returns the sorted names of the effects that have not been produced.
func (t *Tally) Missing() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.missing))
}

// Require fails the test if an effect cannot be produced. The test's own cases may have missed one by chance, if they
// were few or their seed was unlucky. So while an effect is missing, Require calls runCase with the seeds from 1 to
// maxCases.
func (t *Tally) Require(tb testing.TB, maxCases int, runCase func(seed int)) {
	tb.Helper()
	for seed := 1; seed <= maxCases && len(t.Missing()) > 0; seed++ {
		runCase(seed)
	}
	if missing := t.Missing(); len(missing) > 0 {
		tb.Errorf("no case produced these effects: %s; add the events that lead to them", strings.Join(missing, ", "))
	}
}

// Check is [rapid.Check], followed by [Tally.Require]. The property must add each effect to the Tally.
func Check(t *testing.T, property func(*rapid.T, *Tally)) {
	t.Helper()
	const maxCases = 2000
	tally := New(t)
	rapid.Check(t, func(t *rapid.T) { property(t, tally) })
	// Only a generator can be run with a given seed.
	cases := rapid.Custom(func(t *rapid.T) struct{} {
		property(t, tally)
		return struct{}{}
	})
	tally.Require(t, maxCases, func(seed int) { cases.Example(seed) })
}
