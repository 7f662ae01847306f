package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/journal"
)

type fullWriter struct{}

func (fullWriter) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

func TestOutput_WriteErrorFailsCommand(t *testing.T) {
	spec := filepath.Join("..", "demo", "files", "support.yaml")
	for _, args := range [][]string{{"demo"}, {"demo", "--json"}, {"check", spec}} {
		var errs bytes.Buffer
		code := execute(args, strings.NewReader(""), fullWriter{}, &errs)
		said := errs.String()
		if code != exitFailed || !strings.HasSuffix(said, "runtime: cannot write to standard output\n") {
			t.Errorf("%q exits with %d and prints %q", args, code, said)
		}
	}
}

// JSON output round-trips and contains no control characters.
func TestPrintJSON_EscapesControlCharacters(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOf(rapid.OneOf(rapid.Rune(), rapid.SampledFrom([]rune("\u009b\x7f\u202e\u200b\U000e0041\ufffd\n\x1b")))).Draw(t, "text")
		var out bytes.Buffer
		p := &program{out: &output{Writer: &out}}
		if err := p.printJSON(map[string]any{"text": text, "raw": json.RawMessage(`"` + "\u009b" + `"`)}); err != nil {
			t.Fatal(err)
		}
		line, whole := strings.CutSuffix(out.String(), "\n")
		if !whole || strings.ContainsFunc(line, func(r rune) bool { return unicode.In(r, unicode.C) }) {
			t.Fatalf("%q is printed as %q", text, line)
		}
		var back map[string]string
		if err := json.Unmarshal([]byte(line), &back); err != nil || back["text"] != text || back["raw"] != "\u009b" {
			t.Fatalf("%q is read back as %q (%v)", text, back, err)
		}
	})
}

func TestListRuns_ShowsRetryTime(t *testing.T) {
	at := time.Date(2026, 8, 2, 12, 0, 0, 0, time.Local)
	var list strings.Builder
	err := (&program{out: &list}).listRuns([]journal.RunInfo{{Summary: journal.Summary{Standing: journal.Standing{WaitsFor: journal.DependencyModel, RetryAt: at}}}})
	if err != nil || !strings.Contains(list.String(), "model (retry at 2026-08-02 12:00:00)") {
		t.Errorf("got %q, %v", list.String(), err)
	}
}
