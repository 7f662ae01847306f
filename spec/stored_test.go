package spec_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/gowebpki/jcs"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/specbridge"
	"github.com/psych-systems/psych-go/spec"
)

// checkStoredForm checks that the stored form of a Version has the same Version, whether or not the YAML parser reads it.
func checkStoredForm(t interface{ Fatalf(string, ...any) }, version spec.Version) {
	stored := rawjson.Reorder(version.Canonical(), version.OutputOrder())
	var escaped bytes.Buffer // as in a record of the journal
	json.HTMLEscape(&escaped, stored)
	asYAML := append([]byte("# a comment makes it YAML\n"), stored...)
	for _, text := range [][]byte{stored, escaped.Bytes(), asYAML} {
		again, err := spec.Parse("f", text)
		if err != nil || again.Hash() != version.Hash() || again.OutputOrder() != version.OutputOrder() {
			t.Fatalf("%s is another Spec: %v", text, err)
		}
	}
	for _, origin := range []specbridge.Origin{specbridge.Altered, specbridge.Published, specbridge.Intact} {
		var indented bytes.Buffer
		_ = json.Indent(&indented, escaped.Bytes(), "", "\t")
		for text, order := range map[string]string{string(version.Canonical()): version.OutputOrder(), indented.String(): ""} {
			decoded, _, err := specbridge.Decode([]byte(text), order, origin)
			parsed, _ := spec.Parse("f", stored)
			if err != nil || !reflect.DeepEqual(decoded, parsed) {
				t.Fatalf("%s of origin %d is another Spec: %v", text, origin, err)
			}
		}
	}
	if form, err := jcs.Transform(stored); err != nil || !bytes.Equal(form, version.Canonical()) {
		t.Fatalf("the canonical form is %s, want %s; error %v", version.Canonical(), form, err)
	}
}

// Package test/compat pins the hashes of these files for each release.
func TestParse_StoredFormOfReleasedSpecsKeepsItsHash(t *testing.T) {
	files, _ := filepath.Glob("../test/compat/testdata/specs/*.yaml")
	if len(files) == 0 {
		t.Fatal("no Specs found")
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		version, err := spec.Parse(file, data)
		if err != nil {
			t.Fatal(err)
		}
		checkStoredForm(t, version)
	}
}
