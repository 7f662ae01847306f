package spec_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/spec"
)

func versionWithOverrides(overrides map[string]spec.Override) (spec.Version, error) {
	server := spec.Server{Name: "crm", URL: "https://crm.example/mcp", Overrides: overrides}
	return spec.New(spec.Spec{Name: "agent", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{server}})
}

func TestOverrideFor_PrefersTheMostSpecificTextAndOmitsEverything(t *testing.T) {
	server := spec.Server{Overrides: map[string]spec.Override{
		"*":     {Description: "any", Arguments: map[string]string{"a": "any", "b": "any"}, Omit: []string{"$.z"}},
		"get*":  {Description: "prefix", Arguments: map[string]string{"a": "prefix"}},
		"get":   {Description: "exact", Omit: []string{"$.y", "$.z"}},
		"other": {Omit: []string{"$.x"}},
	}}
	want := spec.Override{Description: "exact", Arguments: map[string]string{"a": "prefix", "b": "any"}, Omit: []string{"$.y", "$.z"}}
	if got := server.OverrideFor("get"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := server.OverrideFor("get_x").Description; got != "prefix" {
		t.Errorf("get_x has the description %q", got)
	}
}

func TestOverrideFor_AcceptsTheServersPrefix(t *testing.T) {
	server := spec.Server{Name: "crm", Overrides: map[string]spec.Override{
		"crm__*":    {Description: "any"},
		"get":       {Description: "own"},
		"crm__get":  {Description: "prefixed"},
		"crm__find": {Description: "prefixed"},
		"shop__pay": {Description: "another server's"},
	}}
	for tool, want := range map[string]string{
		"get":  "own",
		"find": "prefixed",
		"pay":  "any",
		// The server is a gateway, whose tools have prefixes of their own.
		"crm__list":     "any",
		"billing__list": "",
	} {
		if got := server.OverrideFor(tool).Description; got != want {
			t.Errorf("%s has the description %q, want %q", tool, got, want)
		}
	}
}

func TestOverrides_AreValidated(t *testing.T) {
	many := map[string]spec.Override{}
	for i := range 100 {
		many[fmt.Sprint("tool", i)] = spec.Override{Omit: []string{fmt.Sprintf("$.a.b.c%d", i)}}
	}
	for want, overrides := range map[string]map[string]spec.Override{
		"must be a tool name":    {"*_x": {Description: "d"}},
		"an override needs":      {"a": {}},
		"no control characters":  {"a": {Description: "\x1b"}},
		`the description of "q"`: {"a": {Arguments: map[string]string{"q": ""}}},
		"has a filter":           {"a": {Omit: []string{"$[?@.a]"}}},
		"limit of 256 segments":  many,
	} {
		if _, err := versionWithOverrides(overrides); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestOverrides_ChangeTheVersionOnlyByTheirMeaning(t *testing.T) {
	hash := func(overrides map[string]spec.Override) string {
		version, err := versionWithOverrides(overrides)
		if err != nil {
			t.Fatal(err)
		}
		return version.Hash()
	}
	if hash(nil) != hash(map[string]spec.Override{}) {
		t.Error("an empty map changes the Version")
	}
	if hash(map[string]spec.Override{"a": {Omit: []string{"$.a", "$.b"}}}) != hash(map[string]spec.Override{"a": {Omit: []string{"$.b", "$.a", "$.b"}}}) {
		t.Error("the order of expressions changes the Version")
	}
}
