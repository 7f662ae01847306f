package telemetry_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/telemetry"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestAround_ForwardsOptionalInterfaces(t *testing.T) {
	store, err := sqlite.Open(t.Context(), database(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	for want, options := range map[error]psych.Options{
		nil:                   {Store: store, MCP: &psych.MCP{TokenStore: memory.New()}},
		errors.ErrUnsupported: {Store: struct{ journal.Store }{store}, MCP: &psych.MCP{TokenStore: struct{ tokenstore.Store }{memory.New()}}},
	} {
		observer, err := telemetry.New(telemetry.Options{})
		if err != nil {
			t.Fatal(err)
		}
		options = observer.Around(options)
		if found := storeext.Resolve(options.Store).Has.OwnedLister; found != (want == nil) {
			t.Errorf("Owned found = %v, want %v", found, !found)
		}
		if checked := storeext.Resolve(options.Store).Notes.AreCheckedByAppends(); checked != (want == nil) {
			t.Errorf("AreCheckedByAppends = %v, want %v", checked, !checked)
		}
		if _, err := tokenstore.Tenants(t.Context(), options.MCP.TokenStore); !errors.Is(err, want) {
			t.Errorf("Tenants: got %v, want %v", err, want)
		}
	}
}

func TestAround_CountsNoFailureIfAnAppendFindsANote(t *testing.T) {
	store, err := sqlite.Open(t.Context(), database(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	observer, err := telemetry.New(telemetry.Options{})
	if err != nil {
		t.Fatal(err)
	}
	note := journal.Note{Scope: psych.Scope{Tenant: "acme", Principal: "ann"}, Name: "lost"}
	if err := store.PutNote(t.Context(), note.Scope, note.Name, []byte("{}"), time.Hour); err != nil {
		t.Fatal(err)
	}

	ctx := storeext.WithAbsentNotes(t.Context(), []journal.Note{note})
	started := journal.Record{RunID: "run_a", Seq: 1, At: time.Now(), Entry: journal.RunStarted{Scope: note.Scope}}
	observed := observer.Around(psych.Options{Store: store}).Store
	if err := observed.Append(ctx, started.RunID, 0, []journal.Record{started}); !errors.Is(err, storeext.ErrNoteExists) {
		t.Fatalf("got %v, want %v", err, storeext.ErrNoteExists)
	}

	runtime, err := psych.New(psych.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = runtime.Close(context.Background()) })
	metrics := httptest.NewRecorder()
	observer.Handler(runtime).ServeHTTP(metrics, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	if !strings.Contains(metrics.Body.String(), "psych_journal_append_failures_total 0\n") {
		t.Error("the append counts as a failure")
	}
}
