//testenv:gate This package costs more to link than to run.

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// releasedFiles is a small module.
var releasedFiles = map[string]string{
	"go.mod": "module example.com/shop-go\n\ngo 1.27\n",
	"shop.go": `package shop
import "example.com/shop-go/parts"
const Limit = 5
type Store interface{ Get(id string) Item }
type Item struct{ Name string; base }
type base struct{ ID int }
func (*Item) Size() parts.Size { return parts.Size{} }
type Option func(*options)
type options struct{}
func Open(name string, with ...Option) Store { return nil }
`,
	"parts/parts.go": `// Package parts (plumbing) has parts.
package parts
type Size struct{ Width int }
type Unit int
const Inch Unit = 1
func (Size) Unit() Unit { return 1 }
func Helper() {}
`,
	"internal/moved/moved.go": "package moved\n",
}

// loadChanged loads releasedFiles after replacing pairs of old and new texts.
func loadChanged(t *testing.T, pairs ...string) *module {
	t.Helper()
	directory := t.TempDir()
	for name, content := range releasedFiles {
		file := filepath.Join(directory, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(strings.NewReplacer(pairs...).Replace(content)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	loaded, err := load(directory)
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

func TestCompare(t *testing.T) {
	released := parseAPI(baselineHeader + loadChanged(t).publicAPI().String())
	for name, test := range map[string]struct {
		changes        []string
		intended, want string
	}{
		"compatible changes": {changes: []string{
			"Name string;", "Name, Color string;",
			"(*Item)", "(Item)",
			"id string", "key string",
			"options", "settings",
			"func Helper() {}", "",
		}},
		"a type moves and leaves an alias": {changes: []string{
			"package parts", `package parts; import "example.com/shop-go/internal/moved"`,
			"type Unit int", "type Unit = moved.Measure",
			"package moved", "package moved; type Measure int",
		}},
		"a function is removed":       {changes: []string{"Open", "New"}, want: "shop.Open: removed"},
		"a promoted field is removed": {changes: []string{"; base", ""}, want: "shop.Item.ID: removed"},
		"a constant changes":          {changes: []string{"= 5", "= 6"}, want: "shop.Limit: changed from const untyped int = 5 to const untyped int = 6"},
		"a mentioned type changes":    {changes: []string{"Width int", "Width uint"}, want: "parts.Size.Width: changed from field int to field uint"},
		"its constant is removed":     {changes: []string{"Inch", "Foot"}, want: "parts.Inch: removed"},
		"a struct becomes incomparable": {
			changes: []string{"ID int", "ID int; tags []string"},
			want:    "shop.Item: changed from type struct, comparable to type struct",
		},
		"a parameter changes": {
			changes: []string{"...Option", "[]Option"},
			want:    "shop.Open: changed from func(string, ...shop.Option) (shop.Store) to func(string, []shop.Option) (shop.Store)",
		},
		"an interface gains a method": {
			changes: []string{"Item }", "Item; Close() }"},
			want:    "shop.Store: changed from type interface{Get} to type interface{Close, Get}",
		},
		"an intended change": {changes: []string{"Store", "Shelf"}, intended: "# why\nshop.Store\nshop.Open\n"},
		"an intended change to a type does not cover its members": {
			changes:  []string{"ID int", "tags []string"},
			intended: "shop.Item\n",
			want:     "shop.Item.ID: removed",
		},
		"an intention is not met": {intended: "shop.Open\n", want: "shop.Open: is listed as intended, but has not changed"},
	} {
		t.Run(name, func(t *testing.T) {
			current := loadChanged(t, test.changes...).describeAgain(released)
			if got := strings.Join(compare(released, current, parseAPI(test.intended)), "\n"); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
