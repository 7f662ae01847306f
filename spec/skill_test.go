package spec_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/psych-systems/psych-go/internal/core/skill"
	"github.com/psych-systems/psych-go/spec"
)

func skillFile(name string) *fstest.MapFile {
	return textFile("---\nname: " + name + "\ndescription: About " + name + ".\n---\nBody\n")
}

func textFile(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }

func link(target string) *fstest.MapFile {
	return &fstest.MapFile{Data: []byte(target), Mode: fs.ModeSymlink}
}

var frontMatters = []struct{ text, want string }{
	{"---\nname: pdf\ndescription: Reads PDFs.\n---\nBody", "pdf: Reads PDFs."},
	{"---\nname: pdf\ndescription: Use when: the user asks\nargument-hint: [a] [b]\n---", "pdf: Use when: the user asks"},
	{"---\nname: pdf # short\ndescription: >-\n  Two\n  lines\nhint: a: b: c\n---\n", "pdf: Two lines"},
	{"---\nname: pdf\ndescription: First: a\n  second: b\nlicense: MIT\n---\n", "pdf: First: a second: b"},
	{"---\nname: pdf\ndescription: \"A \"quoted\" word\"\n---\n", `pdf: A "quoted" word`},
	{"---\nname: pdf\ndescription: [Beta] Reads PDFs\n---\n", "pdf: [Beta] Reads PDFs"},
	{"\ufeff\r\n---  \r\nname: 'pdf'\r\ndescription: |\r\n  One\r\n  ---\r\n  two\r\n---\r\n", "pdf: One --- two"},
	{"---\nmetadata:\n  name: inner\n  description: inner\ndescription: Outer\n---\n", "dir: Outer"},
	{"---\n{name: flow, description: Flows}\n---\n", "flow: Flows"},
	{"---\nname: 2024\ndescription: Café, 9 €\n---\n", "2024: Café, 9 €"},
	{"---\nname: pdf\ndescription: d\n---\nCaf\xe9", "save it as UTF-8"},
	{"---\nname: ../Code Review\ndescription: d\nallowed-tools: Bash\n---\n", "Code-Review: d"},
	{"---\nname: pdf\ndescription: " + strings.Repeat("x", 5000) + "\n---\n", "pdf: " + strings.Repeat("x", 4096)},
	{"---\nname: pdf\ndescription:\n---\n", "has no description"},
	{"---\nname: pdf\ndescription: d\ndisable-model-invocation: true\n---\n", "only a model can load"},
	{"# PDF\n", "does not start with front matter"},
	{"---\nname: pdf\ndescription: d\n", "does not start with front matter"},
}

func TestReadSkills_AcceptsUntidyFrontMatter(t *testing.T) {
	for _, test := range frontMatters {
		skills, _, err := spec.ReadSkills(fstest.MapFS{"dir/SKILL.md": textFile(test.text)})
		if err != nil && !strings.Contains(err.Error(), test.want) || err == nil && skills[0].Name+": "+skills[0].Description != test.want {
			t.Errorf("%.100q: got %.100v, %v; want %.100q", test.text, skills, err, test.want)
		}
	}
}

// The parser would store the long key once for each value. The test is not parallel, because it counts the allocations of
// the process.
func TestReadSkills_DoesNotParseCostlyFrontMatter(t *testing.T) {
	text := "---\nname: pdf\ndescription: d\n" + strings.Repeat("k", 30_000) + ": [" + strings.Repeat("1,", 15_000) + "1]\n---\n"
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	skills, _, err := spec.ReadSkills(fstest.MapFS{"pdf/SKILL.md": textFile(text)})
	runtime.ReadMemStats(&after)
	if err != nil || skills[0].Description != "d" {
		t.Fatalf("got %.100v, %v", skills, err)
	}
	if mib := (after.TotalAlloc - before.TotalAlloc) >> 20; mib > 64 {
		t.Errorf("allocated %d MiB, want at most 64", mib)
	}
}

func TestSkill_StoredInALegacyEncodingIsNotLoaded(t *testing.T) {
	body, err := skill.Body("---\nname: pdf\ndescription: d\n---\nCaf\xe9")
	if err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("got %q, %v", body, err)
	}
}

// FuzzReadSkills checks that whatever the loader accepts is a valid Spec, whose canonical form has the same Version.
func FuzzReadSkills(f *testing.F) {
	for _, test := range frontMatters {
		f.Add(test.text, "notes/a.md", "../SKILL.md")
	}
	f.Add(frontMatters[0].text, "a\nb", "../../secret")
	f.Fuzz(func(t *testing.T, main, name, target string) {
		fsys := fstest.MapFS{"dir/SKILL.md": textFile(main), "secret": textFile("\x00outside")}
		if fs.ValidPath(name) && name != "." && !strings.HasPrefix(name, "SKILL.md") {
			fsys["dir/"+name] = link(target)
		}
		skills, _, err := spec.ReadSkills(fsys)
		if err != nil {
			return
		}
		for path, content := range skills[0].Content() {
			if content != main {
				t.Errorf("%q is from outside the skill", path)
			}
		}
		version, err := spec.New(spec.Spec{Name: "a", Model: spec.Model{Model: "m"}, Skills: skills})
		if err != nil {
			t.Fatal(err)
		}
		if again, err := spec.Parse("canonical", version.Canonical()); err != nil || again.Hash() != version.Hash() || again.SystemPrompt() != version.SystemPrompt() {
			t.Errorf("the canonical form %q has another Version (%v)", version.Canonical(), err)
		}
	})
}

func TestReadSkills_StaysWithinEachSkill(t *testing.T) {
	skills, warnings, err := spec.ReadSkills(fstest.MapFS{
		"secret":                       textFile("secret"),
		".agents/skills/a/SKILL.md":    skillFile("a"),
		"deep/er/b/SKILL.md":           skillFile("b"),
		"deep/er/b/docs/guide.md":      textFile("guide"),
		"deep/er/b/docs/SKILL.md":      skillFile("example"),
		"deep/er/b/docs/loop":          link(".."),
		"deep/er/b/alias.md":           link("docs/../docs/guide.md"),
		"deep/er/b/up":                 link("../../../secret"),
		"deep/er/b/through":            link("docs/loop/../b/SKILL.md"),
		"deep/er/b/absolute":           link("/secret"),
		"deep/er/b/self":               link("self"),
		"deep/er/b/.env":               textFile("secret"),
		"deep/er/b/pipe":               {Mode: fs.ModeNamedPipe},
		"deep/again":                   link("../.agents/skills/a"),
		"deep/out":                     link("../.."),
		"linked/SKILL.md":              link("../deep/er/b/SKILL.md"),
		"lower/skill.md":               skillFile("lower"),
		"node_modules/lib/SKILL.md":    skillFile("lib"),
		"without/description/SKILL.md": textFile("---\nname: c\n---\n"),
	})
	if err != nil || len(skills) != 2 {
		t.Fatalf("got %v, %v", skills, err)
	}
	want := []string{"SKILL.md", "alias.md", "docs/SKILL.md", "docs/guide.md"}
	if got := slices.Sorted(maps.Keys(maps.Collect(skills[1].Content()))); !slices.Equal(got, want) {
		t.Errorf("files = %q, want %q", got, want)
	}
	for i, warning := range warnings {
		warnings[i], _, _ = strings.Cut(filepath.ToSlash(warning), ": skipped")
	}
	want = strings.Fields(`deep/er/b/.env deep/er/b/absolute deep/er/b/docs/loop deep/er/b/pipe deep/er/b/self deep/er/b/through deep/er/b/up
		deep/out linked/SKILL.md lower/skill.md without/description`)
	if !slices.Equal(warnings, want) {
		t.Errorf("skipped %q, want %q", warnings, want)
	}
}

func TestReadSkills_EnforcesLimits(t *testing.T) {
	with := func(files, lastSize int) fstest.MapFS {
		fsys := fstest.MapFS{"SKILL.md": skillFile("a")}
		for i := range files - 2 {
			fsys[fmt.Sprint(i)] = textFile("")
		}
		fsys["last"] = &fstest.MapFile{Data: make([]byte, lastSize)}
		return fsys
	}
	room := 16<<20 - len(skillFile("a").Data)
	if _, _, err := spec.ReadSkills(with(512, room)); err != nil {
		t.Errorf("a skill at both limits: %v", err)
	}
	for want, fsys := range map[string]fstest.MapFS{
		"more than 512 files":               with(513, 0),
		"more than 16 MiB":                  with(2, room+1),
		"SKILL.md exceeds 1 MiB":            {"SKILL.md": {Data: append(skillFile("a").Data, make([]byte, 1<<20)...)}},
		`two skills are named "a": x and y`: {"x/SKILL.md": skillFile("a"), "y/SKILL.md": skillFile("a")},
		"there is no usable skill":          {"README.md": textFile("")},
	} {
		if _, _, err := spec.ReadSkills(fsys); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestVersion_PinsEveryByteOfItsSkills(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"sub/skills/a/SKILL.md": skillFile("a"), "sub/skills/b/SKILL.md": skillFile("b"), "sub/skills/b/data": {Data: bytes.Repeat([]byte{1}, 2<<20)},
		"sub/child.yaml": textFile("{model: m, skills: [skills/b, skills, skills/a/SKILL.md]}"),
	}); err != nil {
		t.Fatal(err)
	}
	parse := func() spec.Version {
		version, err := spec.ParseWithFiles(filepath.Join(dir, "root.yaml"), []byte("{name: root, model: m, agents: [{name: c, description: d, file: sub/child.yaml}]}"), os.ReadFile)
		if err != nil {
			t.Fatal(err)
		}
		return version
	}
	before := parse()
	if child, _ := before.Agent("c"); !strings.HasSuffix(child.SystemPrompt(), "\n\n- a: About a.\n- b: About b.") || len(before.Canonical()) > 1000 || !before.HasSkills() {
		t.Errorf("the prompt is %q and the canonical form %s", child.SystemPrompt(), before.Canonical())
	}
	if err := os.Rename(filepath.Join(dir, "sub/skills/b/data"), filepath.Join(dir, "sub/skills/b/moved")); err != nil {
		t.Fatal(err)
	}
	renamed := parse()
	if err := os.WriteFile(filepath.Join(dir, "sub/skills/b/moved"), bytes.Repeat([]byte{2}, 2<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if before.Hash() == renamed.Hash() || renamed.Hash() == parse().Hash() {
		t.Error("a change to a file kept the Version")
	}
}

func TestParse_TakesSkillsByContent(t *testing.T) {
	const main = `SKILL.md: "---\nname: a\ndescription: d\n---\n"`
	version, err := spec.Parse("s", []byte(`{name: s, model: m, skills: [{files: {`+main+`, a/b: {base64: AAE=}, empty: ""}}]}`))
	// Stored Versions depend on this digest.
	if want := `{"model":{"model":"m"},"name":"s","skills":[{"description":"d","digest":"58293883ffd649f229631bb15adc008935db3587aadf5561082a37b9cbc56a69","name":"a"}]}`; string(version.Canonical()) != want {
		t.Errorf("got %s, %v", version.Canonical(), err)
	}
	for skills, want := range map[string]string{
		`[skills/a]`:                                         "only in the operator's Spec files",
		`[{name: a}]`:                                        "needs a path, files, or the digest",
		`[{files: {a.md: x}}]`:                               "has no file SKILL.md",
		`[{files: {SKILL.md: x}}]`:                           "front matter",
		`[{files: {` + main + `, ../x: y}}]`:                 "is not a relative path",
		`[{files: {` + main + `, x: y, x/z: y}}]`:            "both a file and a directory",
		`[{files: {` + main + `, x: {base64: "!"}}}]`:        "valid base64",
		`[{files: {` + main + `}, name: b}]`:                 "has no other field",
		`[{files: {` + main + `}}, {files: {` + main + `}}]`: `two skills are named "a"`,
		`[{name: a/b, description: d, digest: ` + strings.Repeat("a", 64) + `}]`: "the skill's name",
	} {
		if _, err := spec.Parse("s", []byte(`{name: s, model: m, skills: `+skills+`}`)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", skills, err, want)
		}
	}
}

func TestReadSkills_LoadsPublishedSkills(t *testing.T) {
	root := os.Getenv("PSYCH_TESTDATA")
	if root == "" {
		t.Skip("PSYCH_TESTDATA is not set")
	}
	skills, warnings, err := spec.ReadSkills(os.DirFS(filepath.Join(root, "skills")))
	if all := strings.Join(warnings, "\n"); err != nil || len(skills) != 37 || strings.Contains(all, "skipped") {
		t.Errorf("got %d skills, %v, with the warnings\n%s", len(skills), err, all)
	}
}

func TestSkills_DirectoryMayLinkToASkillElsewhere(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"library/pdf/SKILL.md": skillFile("pdf"), "library/pdf/leak": link("../secret"), "library/secret": textFile("key"), "library/other/SKILL.md": skillFile("other"),
		"skills/pdf": link("../library/pdf"), "skills/again": link(filepath.Join(dir, "library/pdf")), "skills/all": link("../library"), "skills/gone": link("/nonexistent"),
	}); err != nil {
		t.Fatal(err)
	}
	version, err := spec.ParseWithFiles(filepath.Join(dir, "agent.yaml"), []byte("{name: a, model: m, skills: [skills]}"), os.ReadFile)
	if err != nil {
		t.Fatal(err)
	}
	skills, warnings := version.Spec().Skills, strings.Join(version.Warnings(), "\n")
	if len(skills) != 1 || !slices.Equal(slices.Collect(maps.Keys(maps.Collect(skills[0].Content()))), []string{"SKILL.md"}) {
		t.Errorf("skills = %+v", skills)
	}
	for _, want := range []string{"leak: skipped", "all: skipped", "gone: skipped: the link is broken"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("want %q in the warnings:\n%s", want, warnings)
		}
	}
}
