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
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/storetest"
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

func TestShowRun_GivesSeenWhileTheRunIsSuspended(t *testing.T) {
	steered := []journal.Entry{
		journal.RunStarted{Spec: "support"},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "c"},
		journal.MessageReceived{Input: "Wait."},
		journal.Resumed{CallID: "c"},
	}
	for count, want := range map[int]string{1: "", 2: "2", 3: "3", 4: ""} {
		store := memory.New(0)
		if err := store.Append(t.Context(), "run", 0, storetest.Numbered("run", 0, steered[:count]...)); err != nil {
			t.Fatal(err)
		}
		var shown strings.Builder
		if err := (&program{out: &shown, width: func() int { return 80 }}).showRun(t.Context(), store, "run"); err != nil {
			t.Fatal(err)
		}
		_, hint, _ := strings.Cut(shown.String(), "--seen ")
		if seen, _, _ := strings.Cut(hint, " "); seen != want {
			t.Errorf("after %d records, --seen is %q, want %q", count, seen, want)
		}
	}
}
