package spec_test

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/spec"
)

func parseWithInstructions(text string) (spec.Version, error) {
	files := map[string]string{
		"specs/support.md": "\uFEFFBe brief.\r\n", "specs/sub/a.yaml": "{model: m, instructions_file: a.md}", "specs/sub/a.md": "Research.",
		"specs/binary.md": "a\x00b", "specs/western.md": "Gr\xf6\xdfe", "specs/utf16.md": "\xff\xfeG\x00r\x00\xf6\x00\xdf\x00e\x00",
		"specs/large.md": strings.Repeat("x", 1<<20),
	}
	return spec.ParseWithFiles("specs/s.yaml", []byte("name: s\nmodel: m\n"+text), func(path string) ([]byte, error) {
		if content, ok := files[filepath.ToSlash(path)]; ok {
			return []byte(content), nil
		}
		return nil, fs.ErrNotExist
	})
}

func TestInstructionsFile_IsEmbedded(t *testing.T) {
	got, err := parseWithInstructions(`instructions_file: support.md
agents: [{name: a, description: d, file: sub/a.yaml}, {name: b, description: d, spec: {name: b, model: m, instructions_file: sub/a.md}}]`)
	want := parse(t, `{name: s, model: m, instructions: "Be brief.\n", agents: [
{name: a, description: d, spec: {name: a, model: m, instructions: Research.}}, {name: b, description: d, spec: {name: b, model: m, instructions: Research.}}]}`)
	if err != nil || got.Hash() != want.Hash() {
		t.Errorf("got %s, %v; want %s", got.Canonical(), err, want.Canonical())
	}
}

func TestInstructionsFile_IsDecoded(t *testing.T) {
	if got, err := parseWithInstructions("instructions_file: utf16.md"); err != nil || got.Spec().Instructions != "Größe" {
		t.Errorf("got %s, %v", got.Canonical(), err)
	}
	if _, err := parseWithInstructions("instructions_file: western.md"); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("a legacy encoding got %v", err)
	}
}

func TestInstructionsFile_NeedsAnOperatorsFile(t *testing.T) {
	_, built := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, InstructionsFile: "a.md"})
	_, parsed := spec.Parse("s", []byte("{name: s, model: m, agents: [{name: a, description: d, spec: {name: a, model: m, instructions_file: a.md}}]}"))
	for _, err := range []error{built, parsed} {
		if err == nil || !strings.Contains(err.Error(), "only in the operator's Spec files") {
			t.Errorf("got %v", err)
		}
	}
}

func TestContext_RejectsInvalidFields(t *testing.T) {
	for text, want := range map[string]string{
		"instructions_file: support.md\ninstructions: a": "s.yaml:3: a Spec has either",
		"instructions_file: missing.md":                  "s.yaml:3: file does not exist",
		"instructions_file: binary.md":                   "binary.md must be UTF-8 text",
		"instructions_file: large.md":                    "s.yaml with its instructions_file",
		"context: [time, date]":                          `s.yaml:3: the context "date" must be time, user or metadata`,
		"time_zone: Europe/Atlantis":                     "s.yaml:3: unknown time zone",
		"time_zone: Local":                               "unknown time zone",
		"time_zone: localtime":                           "unknown time zone",
		"time_zone: '+02:00'":                            "unknown time zone",
	} {
		if _, err := parseWithInstructions(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestContext_IsASet(t *testing.T) {
	if a, b := parse(t, "{name: s, model: m, context: [user, time, user]}"), parse(t, "{name: s, model: m, context: [time, user]}"); a.Hash() != b.Hash() {
		t.Errorf("canonical forms differ:\n%s\n%s", a.Canonical(), b.Canonical())
	}
}
