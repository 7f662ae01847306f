package fileschema

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"
)

// Verify fails the test unless the file at path is the current schema. The test must be in
// the package that declares f.Root. If UPDATE_SCHEMAS is set, Verify rewrites the file.
func (f File) Verify(tb testing.TB, path string) {
	tb.Helper()
	comments, err := readComments(append([]string{"."}, f.Sources...))
	if err != nil {
		tb.Fatal(err)
	}
	want, err := json.MarshalIndent(generator{f, comments}.root(), "", "  ")
	if err != nil {
		tb.Fatal(err)
	}
	want = append(want, '\n')
	if os.Getenv("UPDATE_SCHEMAS") != "" {
		if err := os.WriteFile(path, want, 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		tb.Errorf("%s is missing or out of date; run: go generate ./schemas", path)
	}
}
