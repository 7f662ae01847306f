// The race detector makes sync.Pool discard objects, which changes what is allocated.
//go:build !race

package spec_test

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/spec"
)

// joined formats an item for each number below count, and separates the items with commas.
func joined(count int, item string) string {
	items := make([]string, count)
	for i := range items {
		items[i] = strings.ReplaceAll(item, "#", fmt.Sprint(i))
	}
	return strings.Join(items, ",")
}

// allocatedBy returns the bytes that f allocates. A garbage collection or a move to another processor would make f miss a
// pooled buffer that it has just returned, so both are prevented.
func allocatedBy(f func()) int {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// The YAML parser would allocate hundreds or thousands of times the size of these Specs, outside the memory budget. The
// totals include garbage, and the validation and hashing that follow the decoding.
func TestParse_StoredSpecAllocatesInProportionToItsSize(t *testing.T) {
	const head = `{"name":"s","model":{"model":"m"},`
	withExtraBody := func(value string) string {
		return `{"name":"s","model":{"model":"m","extra_body":{"x":` + value + `}}}`
	}
	withProperties := func(list string) string {
		return head + `"output_schema":{"type":"object","properties":{` + list + `}}}`
	}
	longKey := `{"` + strings.Repeat("k", 250) + `":`
	for _, test := range []struct {
		name, text string
		maxPerByte int
	}{
		{"small", sampleSpec, 80},
		{"instructions", head + `"instructions":"` + strings.Repeat(`Be brief.\n`, 90_000) + `"}`, 25},
		{"tools", head + `"tools":[` + joined(90_000, `"t#"`) + `]}`, 35},
		{"servers", head + `"mcp_servers":[` + joined(5_000, `{"name":"s#","url":"https://example.com/#"}`) + `]}`, 130},
		{"numbers", withExtraBody(`[` + joined(99_000, `1`) + `]`), 30},
		{"fractions", withExtraBody(`[` + joined(99_000, `0.5`) + `]`), 150},
		{"long keys", withExtraBody(strings.Repeat(longKey, 90) + `[` + joined(2_000, `1`) + `]` + strings.Repeat("}", 90)), 90},
		{"enum", withProperties(`"a":{"enum":[` + joined(5_000, `"v#"`) + `]}`), 70},
		{"properties", withProperties(joined(900, `"p#":{"type":"string"}`)), 550},
	} {
		version, err := spec.Parse("f", []byte(test.text))
		if err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}
		stored := version.Canonical()
		allocated := allocatedBy(func() { _, err = spec.Parse("f", stored) })
		if err != nil || allocated > test.maxPerByte*len(stored) {
			t.Errorf("%s: %d bytes allocate %d, which is %d times as much; error %v", test.name, len(stored), allocated, allocated/len(stored), err)
		}
	}
}

func TestNew_FrontMatterIsCheapToParse(t *testing.T) {
	aliases := "a0: &a0 [" + joined(10, "{}") + "]\n"
	for i := range 4 {
		aliases += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, joined(10, fmt.Sprint("*a", i)))
	}
	for name, extra := range map[string]string{
		"a long list":             "x: [" + joined(30_000, "1") + "]\n",
		"a list under a long key": strings.Repeat("k", 30_000) + ": [" + joined(1_000, "1") + "]\n",
		"aliases":                 aliases,
	} {
		main := "---\nname: s\ndescription: \"Says \\\"hello\\\".\"\n" + extra + "---\nSay hello."
		written := spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, Skills: []spec.Skill{{Files: map[string]spec.SkillFile{"SKILL.md": {Text: main}}}}}
		var version spec.Version
		var err error
		allocated := allocatedBy(func() { version, err = spec.New(written) })
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := version.Spec().Skills[0].Description; got != `Says "hello".` || allocated > 8<<20 {
			t.Errorf("%s: the description is %q, after allocating %d bytes", name, got, allocated)
		}
	}
}

func TestNew_NeverTakesAnAliasForASkillsDescription(t *testing.T) {
	manyAliases := "more: [" + joined(12, "*d") + "]\n"
	for fields, isRejected := range map[string]bool{
		"description: *d\n":                        false,
		"description: Says hello.\n" + manyAliases: false,
		"description: *d\n" + manyAliases:          true,
		"description: Says hello.\nhidden: &h {disable-model-invocation: true}\n<<: *h\n" + manyAliases: true,
	} {
		main := "---\nname: s\nx: &d Says hello.\n" + fields + "---\nSay hello."
		version, err := spec.New(spec.Spec{
			Name:   "s",
			Model:  spec.Model{Model: "m"},
			Skills: []spec.Skill{{Files: map[string]spec.SkillFile{"SKILL.md": {Text: main}}}},
		})
		if isRejected {
			if err == nil || !strings.Contains(err.Error(), "without aliases") {
				t.Errorf("%q: got the error %v", fields, err)
			}
		} else if err != nil || version.Spec().Skills[0].Description != "Says hello." {
			t.Errorf("%q: got %s, %v", fields, version.Canonical(), err)
		}
	}
}

func TestNew_TakesAnAsteriskWithoutAnAnchorForText(t *testing.T) {
	globs := "paths: [" + joined(12, "*.go") + "]\n"
	for _, description := range []string{
		"**Always** use this for R&D.",
		"*Always* use this.",
		joined(12, "*.go") + " files",
		"Runs cat\n<<EOF",
	} {
		main := "---\nname: s\ndescription: " + description + "\n" + globs + "---\nSay hello."
		version, err := spec.New(spec.Spec{
			Name:   "s",
			Model:  spec.Model{Model: "m"},
			Skills: []spec.Skill{{Files: map[string]spec.SkillFile{"SKILL.md": {Text: main}}}},
		})
		if err != nil {
			t.Errorf("%q: %v", description, err)
			continue
		}
		want := strings.ReplaceAll(description, "\n", " ")
		if got := version.Spec().Skills[0].Description; got != want {
			t.Errorf("got the description %q, want %q", got, want)
		}
	}
}
