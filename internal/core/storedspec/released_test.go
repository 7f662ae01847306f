package storedspec_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/journal"
)

// The releases' own binaries wrote these exports, which have their published Specs and those of their Runs.
func TestDecode_SpecsOfEveryReleaseKeepTheirVersion(t *testing.T) {
	files, _ := filepath.Glob("../../../test/compat/testdata/*/sqlite.export.jsonl.gz")
	count := 0
	for _, file := range files {
		compressed, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		export, err := gzip.NewReader(bytes.NewReader(compressed))
		if err != nil {
			t.Fatal(err)
		}
		for lines := json.NewDecoder(export); lines.More(); {
			var line struct {
				Data struct{ Version, Definition json.RawMessage }
			}
			if err := lines.Decode(&line); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			if !bytes.HasPrefix(line.Data.Definition, []byte("{")) {
				continue
			}
			count++
			run := &journal.RunStarted{Definition: []byte(line.Data.Definition), Version: string(bytes.Trim(line.Data.Version, `"`))}
			read(t, nil, run)
			published, err := storedspec.Published(t.Context(), "acme", "s", run.Definition, "")
			if err != nil || published.Hash() != run.Version {
				t.Errorf("%s: got the Version %q, want %s; error %v", file, published.Hash(), run.Version, err)
			}
		}
	}
	if count < 100 {
		t.Errorf("found only %d Specs in %d exports", count, len(files))
	}
	t.Logf("%d Specs in %d exports", count, len(files))
}
