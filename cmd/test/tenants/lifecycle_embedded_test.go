package tenants_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

var lifecycleAnn, bob = psych.Scope{Tenant: "acme", Principal: "ann"}, psych.Scope{Tenant: "acme", Principal: "bob"}

var finished = journal.RunFinished{State: journal.StateCompleted}

// seed writes a Run whose records all have one time.
func seed(t *testing.T, store journal.Store, id string, at time.Time, started journal.RunStarted, more ...journal.Entry) {
	t.Helper()
	version := harness.Agent(t, nil)
	started.Spec, started.Version, started.Definition = version.Name(), version.Hash(), version.Canonical()
	var records []journal.Record
	for i, entry := range append([]journal.Entry{started}, more...) {
		records = append(records, journal.Record{RunID: id, Seq: int64(i + 1), At: at, Entry: entry})
	}
	check(t, store.Append(t.Context(), id, 0, records))
}

func runIDs(t *testing.T, store journal.Store) (ids []string) {
	runs, err := store.Runs(t.Context(), journal.Query{})
	check(t, err)
	for _, run := range runs {
		ids = append(ids, run.RunID)
	}
	slices.Sort(ids)
	return ids
}

func TestSweep_ConcurrentRuntimesDeleteOnlyExpiredRuns(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	daysAgo := func(n int) time.Time { return time.Now().AddDate(0, 0, -n) }
	for i := range 20 {
		seed(t, store, fmt.Sprint("expired", i), daysAgo(31), journal.RunStarted{Scope: lifecycleAnn}, finished)
	}
	hold := psych.Scope{Tenant: "hold"}
	seed(t, store, "expired-call", daysAgo(8), journal.RunStarted{Scope: hold, Client: "c"}, finished)
	seed(t, store, "call", daysAgo(6), journal.RunStarted{Scope: hold, Client: "c"}, finished)
	seed(t, store, "held", daysAgo(99), journal.RunStarted{Scope: hold}, finished)
	seed(t, store, "unfinished", daysAgo(99), journal.RunStarted{Scope: lifecycleAnn})
	seed(t, store, "first", daysAgo(99), journal.RunStarted{Scope: lifecycleAnn}, finished)
	seed(t, store, "follow-up", daysAgo(29), journal.RunStarted{Scope: lifecycleAnn, Follows: "first", Conversation: "first"}, finished)
	var sweeps sync.WaitGroup
	var runtimes []*psych.Runtime
	for range 3 {
		rt := harness.Start(t, psych.Options{Store: store, Tenants: map[string]psych.Tenant{"hold": {Retention: journal.Retention{Runs: journal.Forever}}}})
		if deleted, err := rt.Sweep(t.Context()); deleted != 0 || err != nil {
			t.Fatalf("without retention: deleted %d, %v", deleted, err)
		}
		check(t, rt.SetRetention(journal.Retention{Runs: 30 * journal.Day, GatewayCalls: 7 * journal.Day}))
		runtimes = append(runtimes, rt)
	}
	var deleted [3]int
	var errs [3]error
	for i, rt := range runtimes {
		sweeps.Go(func() { deleted[i], errs[i] = rt.Sweep(t.Context()) })
	}
	sweeps.Wait()
	check(t, errors.Join(errs[:]...))
	if got := runIDs(t, store); deleted[0]+deleted[1]+deleted[2] != 21 || strings.Join(got, " ") != "call first follow-up held unfinished" {
		t.Errorf("deleted %v and kept %v", deleted, got)
	}
}

func TestLifecycle_RejectsInvalidSettings(t *testing.T) {
	t.Parallel()
	custom, month := struct{ journal.Store }{memory.New(0)}, journal.Retention{Runs: 30 * journal.Day}
	rt := harness.Start(t, psych.Options{Store: custom})
	_, err := psych.New(psych.Options{Store: custom, Retention: month})
	for i, err := range []error{
		err, rt.SetTenants(map[string]psych.Tenant{"acme": {Retention: month}}), rt.Runs().Delete(t.Context(), "id", "ann"),
		rt.Admin().Erase(t.Context(), lifecycleAnn), rt.Admin().Export(t.Context(), lifecycleAnn, t.Output()),
	} {
		if !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("operation %d: %v", i, err)
		}
	}
	if _, err := psych.New(psych.Options{Retention: journal.Retention{Runs: 30}}); err == nil {
		t.Error("a period of 30 nanoseconds was accepted")
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestExport_IsCompleteWhileRunsAreDeleted(t *testing.T) {
	t.Parallel()
	store, at := memory.New(0), time.Now()
	const runs = 350
	for i := range runs { // more than a page of Runs have the same time
		seed(t, store, fmt.Sprint("run", i), at.Add(time.Duration(i/150)), journal.RunStarted{Scope: lifecycleAnn}, finished)
	}
	rt := harness.Start(t, psych.Options{Store: store, AdminStore: harness.NewStore(t)})
	for _, deleting := range []bool{false, true} {
		var out strings.Builder
		check(t, rt.Admin().Export(t.Context(), lifecycleAnn, writerFunc(func(line []byte) (int, error) {
			if deleting && gjson.GetBytes(line, "type").Str == "run" {
				check(t, rt.Runs().Delete(t.Context(), gjson.GetBytes(line, "data.run_id").Str, "test"))
			}
			return out.Write(line)
		})))
		if got := exportLines(t, out.String())["run"]; len(got) != runs || len(slices.Compact(slices.Sorted(slices.Values(got)))) != runs {
			t.Errorf("deleting = %t: exported %d Runs, want %d different ones", deleting, len(got), runs)
		}
	}
}

// seedFiles returns launchers whose directories contain files of ann and bob.
func seedFiles(t *testing.T) map[string]launcher.Config {
	launchers := map[string]launcher.Config{"files": {
		Command: []string{"true"}, Home: t.TempDir(), Mounts: []launcher.Mount{{Source: t.TempDir(), Target: "/data", Writable: true}},
	}}
	for i, own := range stdio.Directories(launchers, lifecycleAnn) {
		other := filepath.Join(stdio.Directories(launchers, bob)[i].Path, "file")
		writeFile(t, other, "bob's file")
		writeFile(t, filepath.Join(own.Path, "cache", "file"), "in "+own.Mount)
		check(t, os.Symlink(filepath.Dir(other), filepath.Join(own.Path, "link")))
		check(t, os.Chmod(filepath.Join(own.Path, "cache"), 0o500))
	}
	return launchers
}

func TestPrincipal_ExportAndErase(t *testing.T) {
	t.Parallel()
	ctx, store, tokens, launchers := harness.Timeout(t, 3*time.Minute), harness.NewStore(t), &harness.FlakyTokenStore{Store: tokenmemory.New()}, seedFiles(t)
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.Tools(harness.Tool("find", nil), mcptest.Tool{Name: "write"}, mcptest.Tool{
		Name: "hang", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result { <-ctx.Done(); return mcptest.Text("") },
	}))
	rt := harness.Start(t, psych.Options{Store: store, Model: harness.ByInput(), MCP: &psych.MCP{TokenStore: tokens}, Launchers: launchers, Lease: 5 * time.Minute})
	version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), OAuth: &spec.OAuth{}})
	run := func(scope psych.Scope, input string, options ...psych.StartOption) string {
		started, err := rt.Start(ctx, scope, version, input, options...)
		check(t, err)
		_, _ = started.Wait(ctx) // one Run suspends
		return started.ID()
	}
	const gif = "R0lGODlhAQABAAAAACwAAAAAAQABAAACAkQBADs="
	image, _ := base64.StdEncoding.DecodeString(gif)
	kept, first := run(bob, "s__find"), run(lifecycleAnn, "s__find", psych.Attach(model.Part{Type: model.PartImage, MediaType: "image/gif", Data: image}))
	run(lifecycleAnn, "s__find", psych.Following(first))
	check(t, rt.Runs().Delete(ctx, first, "ann"))
	if err := rt.Runs().Delete(ctx, run(lifecycleAnn, "s__write"), "ann"); !errors.Is(err, journal.ErrUnfinished) {
		t.Errorf("deleting a suspended Run: %v", err)
	}
	seed(t, store, "orphan", time.Now(), journal.RunStarted{Scope: lifecycleAnn, Owner: "dead"})
	_, err := rt.Start(ctx, lifecycleAnn, version, "s__hang")
	check(t, err)
	harness.WaitFor(t, func() bool { return len(server.Requests(mcptest.CallOf("hang"))) > 0 })
	notes := store.(journal.NoteStore)
	for _, scope := range []psych.Scope{lifecycleAnn, bob} {
		_, err := tokens.Swap(ctx, tokenstore.Key{Owner: tokenstore.Owner{Tenant: "acme", Principal: scope.Principal}, Name: "session/saved"}, 0, []byte("id"))
		check(t, errors.Join(err, notes.PutNote(ctx, scope, "answer", []byte("yes"), time.Hour)))
	}

	var out strings.Builder
	check(t, rt.Admin().Export(ctx, lifecycleAnn, &out))
	lines := exportLines(t, out.String())
	for kind, want := range map[string]int{"run": 4, "history": 1, "content": 1, "grant": 1, "file": 2, "file_chunk": 1, "usage": 0} {
		if len(lines[kind]) != want {
			t.Errorf("want %d of %s: %v", want, kind, lines[kind])
		}
	}
	if text := out.String(); strings.Contains(text, `"bob"`) || !strings.Contains(text, gif) || !strings.Contains(text, base64.StdEncoding.EncodeToString([]byte("in /data"))) {
		t.Errorf("wrong content: %s", text)
	}

	check(t, rt.Admin().StartErasure(ctx, lifecycleAnn))
	tokens.Away.Store(true)
	if err := rt.Admin().FinishErasure(ctx, lifecycleAnn); err == nil {
		t.Error("the erasure finished without the token store")
	}
	tokens.Away.Store(false)
	if _, err := rt.Start(ctx, lifecycleAnn, version, "s__find"); failure.KindOf(err) != failure.KindBusy {
		t.Errorf("starting a Run during the erasure: %v", err)
	}
	if _, err := rt.Runs().SetFeedback(ctx, kept, lifecycleAnn, -1, "late"); failure.KindOf(err) != failure.KindBusy {
		t.Errorf("rating another user's Run during the erasure: %v", err)
	}
	check(t, rt.Admin().FinishErasure(ctx, lifecycleAnn))

	if got := runIDs(t, store); !slices.Equal(got, []string{kept}) {
		t.Errorf("kept %v, want %s", got, kept)
	}
	for scope, remains := range map[psych.Scope]bool{lifecycleAnn: false, bob: true} {
		keys, keysErr := tokens.List(ctx, tokenstore.Owner{Tenant: "acme", Principal: scope.Principal})
		note, noteErr := notes.Note(ctx, scope, "answer")
		connections, err := rt.Connections(ctx, "acme")
		check(t, errors.Join(keysErr, noteErr, err))
		found := []bool{len(keys) > 0, note != nil, slices.ContainsFunc(connections, func(c psych.Connection) bool { return c.Scope == scope })}
		for _, directory := range stdio.Directories(launchers, scope) {
			files, _ := os.ReadDir(directory.Path)
			found = append(found, len(files) > 0)
		}
		if slices.Contains(found, !remains) {
			t.Errorf("%s has token records, notes, connections and directories: %v", scope, found)
		}
	}
	run(lifecycleAnn, "s__find")
}

func TestErase_ServeRemovesFilesOfStoppedNode(t *testing.T) {
	t.Parallel()
	store, launchers, acme := harness.NewStore(t), seedFiles(t), psych.Scope{Tenant: "acme"}
	check(t, harness.Start(t, psych.Options{Store: store}).Admin().EraseTenant(t.Context(), acme.Tenant))
	seed(t, store, "late", time.Now(), journal.RunStarted{Scope: lifecycleAnn}, finished)
	rt := harness.Start(t, psych.Options{Store: store, Model: harness.ByInput(), Launchers: launchers})
	var serving sync.WaitGroup
	serving.Go(func() { _ = rt.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	harness.Eventually(t, "the Run and the files are deleted", func() bool {
		_, err := os.Stat(stdio.Directories(launchers, acme)[1].Path)
		return errors.Is(err, os.ErrNotExist) && len(runIDs(t, store)) == 0
	})
}
