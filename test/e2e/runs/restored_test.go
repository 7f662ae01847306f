package runs_test

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/restore"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

// twinRuntime returns a runtime on a SQLite file, which follows scripts and needs no approvals.
func twinRuntime(t *testing.T, path string) (*psych.Runtime, journal.Store) {
	store, err := sqlite.Open(t.Context(), path)
	check(t, err)
	t.Cleanup(func() { _ = store.Close() })
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.ScriptFollower{}), func(o *psych.Options) { o.Approvals = harness.NoApprovals })
	return runtime, store
}

// markedTwin lets fill write to a new journal, and returns the path of a marked copy of it.
func markedTwin(t *testing.T, mark storeext.CopyMark, fill func(*psych.Runtime)) string {
	original := filepath.Join(t.TempDir(), "psych.db")
	runtime, _ := twinRuntime(t, original)
	fill(runtime)
	twin := original + ".twin"
	check(t, sqliteconn.Copy(t.Context(), original, twin))
	check(t, sqliteconn.Mark(t.Context(), twin, mark))
	return twin
}

func TestRestored_GoProgramExecutesNothingUntilTheWorkIsAccepted(t *testing.T) {
	t.Parallel()
	server := newNotebook(t)
	version := server.agent(t, "")
	var pending string
	runtime, store := twinRuntime(t, markedTwin(t, storeext.MarkedAsBackup, func(original *psych.Runtime) {
		var err error
		pending, err = original.Admit(t.Context(), harness.Acme, version, harness.Steps(note("add", "a", 0)))
		check(t, err)
	}))

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // ends a Serve that wrongly starts
	defer cancel()
	errs := map[string]error{"Serve": runtime.Serve(ctx)}
	_, errs["Resume"] = runtime.Resume(t.Context(), pending)
	_, errs["Start"] = runtime.Start(t.Context(), harness.Acme, version, "hello")
	_, errs["Send"] = runtime.Send(t.Context(), harness.Acme, pending, version, "hello")
	for method, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "runtime restored") {
			t.Errorf("%s returned %v", method, err)
		}
	}
	if server.text("") != "" {
		t.Fatalf("the text is %q", server.text(""))
	}

	check(t, restore.Open(store).Accept(t.Context()))
	if result := resumeAndWait(t, runtime, pending); result.State != journal.StateCompleted || server.text("") != "a" {
		t.Errorf("the Run is %s, and the text is %q", result.State, server.text(""))
	}
}

// opaqueStore hides every optional method of a store, and has no Unwrap.
type opaqueStore struct{ journal.Store }

func TestRestored_WrapperWithoutUnwrapKeepsTheGuard(t *testing.T) {
	t.Parallel()
	server := newNotebook(t)
	version := server.agent(t, "")
	var pending string
	_, store := twinRuntime(t, markedTwin(t, storeext.MarkedAsBackup, func(original *psych.Runtime) {
		var err error
		pending, err = original.Admit(t.Context(), harness.Acme, version, harness.Steps(note("add", "a", 0)))
		check(t, err)
	}))
	wrapped := opaqueStore{opaqueStore{store}}
	runtime := newDurableRuntime(t, wrapped, psych.UseModel(harness.ScriptFollower{}), func(o *psych.Options) { o.Approvals = harness.NoApprovals })

	_, err := runtime.Resume(t.Context(), pending)
	if err == nil || !strings.Contains(err.Error(), "runtime restored") {
		t.Fatalf("Resume returned %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // ends a Serve that wrongly starts
	defer cancel()
	if err := runtime.Serve(ctx); err == nil || !strings.Contains(err.Error(), "runtime restored") {
		t.Fatalf("Serve returned %v", err)
	}

	check(t, restore.Open(store).Accept(t.Context()))
	if result := resumeAndWait(t, runtime, pending); result.State != journal.StateCompleted || server.text("") != "a" {
		t.Errorf("the Run is %s, and the text is %q", result.State, server.text(""))
	}
}

func TestRestored_LaterWorkOfAnIdleBackupIsItsOwn(t *testing.T) {
	t.Parallel()
	version := newNotebook(t).agent(t, "")
	path := markedTwin(t, storeext.MarkedAsBackup, func(*psych.Runtime) {})
	first, _ := twinRuntime(t, path)
	harness.RunAgent(t, first, version)
	pending, err := first.Admit(t.Context(), harness.Acme, version, "hello")
	check(t, err)

	restarted, _ := twinRuntime(t, path)
	if result := resumeAndWait(t, restarted, pending); result.State != journal.StateCompleted {
		t.Errorf("the Run is %s", result.State)
	}
}

// The copy in PostgreSQL has the same schedule, and will use the same times.
func TestRestored_FutureScheduleIsPendingInTheSourceOfACopy(t *testing.T) {
	t.Parallel()
	version := harness.Agent(t, nil)
	for mark, refused := range map[storeext.CopyMark]bool{storeext.MarkedAsCopied: true, storeext.MarkedAsBackup: false} {
		runtime, _ := twinRuntime(t, markedTwin(t, mark, func(original *psych.Runtime) {
			specs := map[string]psych.Version{version.Name(): version}
			original.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]psych.Version { return specs }})
			settings := journal.ScheduleSettings{Spec: version.Name(), Input: "hello", At: time.Now().Add(24 * time.Hour)}
			_, err := original.Schedules(harness.Acme).Create(t.Context(), settings)
			check(t, err)
		}))
		_, err := runtime.Start(t.Context(), harness.Acme, version, "hello")
		if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "copied to PostgreSQL")) {
			t.Errorf("with the mark %x, Start returned %v", mark, err)
		}
	}
}
