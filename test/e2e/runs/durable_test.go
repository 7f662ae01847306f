package runs_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// newDurableRuntime starts a runtime on store, which other runtimes may share.
func newDurableRuntime(t testing.TB, store journal.Store, model psych.Model, change func(*psych.Options)) *psych.Runtime {
	t.Helper()
	options := psych.Options{Store: store, Model: model, MCP: &psych.MCP{}}
	if nettest.NetworkOf(t) != nil {
		options.Lease = 5 * time.Second // in virtual time, no pause can expire it
	}
	if change != nil {
		change(&options)
	}
	return harness.Start(t, options)
}

// startSuspended starts a Run, waits until it suspends, and returns what it waits for.
func startSuspended(t testing.TB, runtime *psych.Runtime, version spec.Version) (id string, waits []journal.Suspended) {
	t.Helper()
	run, err := runtime.Start(t.Context(), harness.Acme, version, "go")
	if err != nil {
		t.Fatal(err)
	}
	return run.ID(), waitsOf(t, run)
}

func waitsOf(t testing.TB, run *psych.Run) []journal.Suspended {
	t.Helper()
	result, err := run.Wait(t.Context())
	if err != nil || result.State != psych.StateSuspended {
		t.Fatalf("the run is %q (%v), want it suspended", result.State, err)
	}
	return result.Waits
}

func resumeAndWait(t testing.TB, runtime *psych.Runtime, id string) psych.Result {
	t.Helper()
	run, err := runtime.Resume(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	result, err := run.Wait(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// recordsOf returns a Run's records and checks that they form a valid log.
func recordsOf(t testing.TB, store journal.Store, id string) []journal.Record {
	t.Helper()
	records, err := store.Read(t.Context(), id, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := journal.Fold(slices.Values(records)); err != nil {
		t.Fatal(err)
	}
	return records
}

func outcomesOf(t testing.TB, store journal.Store, id string) map[string]journal.ToolCallFinished {
	t.Helper()
	finished := map[string]journal.ToolCallFinished{}
	for _, record := range recordsOf(t, store, id) {
		if entry, ok := record.Entry.(journal.ToolCallFinished); ok {
			finished[entry.CallID] = entry
		}
	}
	return finished
}

// The recovered Run continues from its last turn, and the call that was in flight is unknown.
func TestServe_RecoversRunOfDeadProcess(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
	model := harness.Play(harness.Ask(harness.Call("a", "crm__write", `{}`)), harness.Say("done"))
	// The records of a process that was killed during a call.
	left := []journal.Entry{
		journal.RunStarted{
			Spec: "agent", Version: version.Hash(), Scope: harness.Acme, Input: "go", Owner: "owner_gone", Definition: version.Canonical(),
		},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "crm__write", Arguments: `{}`}}},
		journal.ToolCallStarted{CallID: "a", Name: "crm__write", Server: "crm", Tool: "write", Arguments: []byte(`{}`)},
	}
	for i, entry := range left {
		record := journal.Record{RunID: "run_left", Seq: int64(i) + 1, At: time.Now(), Entry: entry}
		if err := store.Append(t.Context(), "run_left", int64(i), []journal.Record{record}); err != nil {
			t.Fatal(err)
		}
	}
	core, logs := observer.New(zap.InfoLevel)
	runtime := newDurableRuntime(t, store, psych.UseModel(model), func(o *psych.Options) { o.Approvals, o.Logger = harness.NoApprovals, zap.New(core) })
	startServing(t, runtime)
	harness.Eventually(t, "the run ends", func() bool { return statusOf(t, runtime, "run_left") == "completed" })
	harness.Eventually(t, "the release is logged", func() bool { return logs.FilterMessage("run released").Len() == 1 })
	if taken := logs.FilterMessage("run claimed").All(); len(taken) != 1 || taken[0].ContextMap()["run"] != "run_left" {
		t.Errorf("logged %v", taken)
	}
	if left := logs.FilterMessage("run released").All()[0].ContextMap(); left["state"] != "completed" {
		t.Errorf("logged %v", left)
	}
	if outcome := outcomesOf(t, store, "run_left")["a"]; outcome.Outcome != journal.OutcomeUnknown || server.Ran()[1] != 0 {
		t.Errorf("the call ended %+v and ran %d times", outcome, server.Ran()[1])
	}
	if len(model.Requests) != 1 {
		t.Errorf("the model was called %d times", len(model.Requests))
	}
}

// Earlier releases let a model's call IDs look like those of a program's calls.
func TestServe_ResumesRunOfEarlierRelease(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
	var left []journal.Record
	for i, entry := range []journal.Entry{
		journal.RunStarted{Spec: "agent", Version: version.Hash(), Scope: harness.Acme, Input: "go", Owner: "owner_gone", Definition: version.Canonical()},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "crm__read"}, {CallID: "a/1", Name: "crm__read"}}},
	} {
		left = append(left, journal.Record{RunID: "run_left", Seq: int64(i) + 1, At: time.Now(), Entry: entry})
	}
	if err := store.Append(t.Context(), "run_left", 0, left); err != nil {
		t.Fatal(err)
	}
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(), harness.Say("done"))), nil)
	startServing(t, runtime)
	harness.Eventually(t, "the run ends", func() bool { return statusOf(t, runtime, "run_left") == "completed" })
	if ended := outcomesOf(t, store, "run_left"); ended["a/1"].Outcome != journal.OutcomeOK || ended["a/1"].ParentCallID != "" || server.Ran()[0] != 2 {
		t.Errorf("the calls ended %+v", ended)
	}
}

func startServing(t testing.TB, runtime *psych.Runtime) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- runtime.Serve(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func statusOf(t testing.TB, runtime *psych.Runtime, id string) journal.Status {
	t.Helper()
	found, err := runtime.Runs().List(t.Context(), journal.Query{Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range found {
		if one.RunID == id {
			return one.Status
		}
	}
	return ""
}

// A graceful shutdown waits for the call in flight. Another process then resumes the Run.
func TestClose_HandsOverRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store, entered, release := harness.NewStore(t), make(chan struct{}), make(chan struct{})
		slow := harness.Tool("read", func(mcptest.Call) mcptest.Result { close(entered); <-release; return mcptest.Text("read") })
		server := mcptest.NewServer(t, mcptest.Tools(slow))
		version := harness.Agent(t, nil, harness.ServerSpec(server))
		model := func() psych.Model {
			return psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__read", `{}`)), harness.Say("done")))
		}
		first, second := newDurableRuntime(t, store, model(), nil), newDurableRuntime(t, store, model(), nil)
		run, err := first.Start(t.Context(), harness.Acme, version, "go")
		if err != nil {
			t.Fatal(err)
		}
		<-entered
		closed := make(chan error, 1)
		go func() { closed <- first.Close(context.Background()) }()
		select {
		case err := <-closed:
			t.Fatalf("the runtime closed before its call had ended (%v)", err)
		case <-time.After(200 * time.Millisecond):
		}
		close(release)
		if err := <-closed; err != nil {
			t.Fatal(err)
		}
		if _, err := run.Wait(t.Context()); failure.KindOf(err) != failure.KindCancelled || !strings.Contains(err.Error(), "a process resumes it") {
			t.Errorf("the run was left with %v", err)
		}
		if result := resumeAndWait(t, second, run.ID()); result.State != journal.StateCompleted || result.Text != "done" {
			t.Errorf("the run ended %+v", result)
		}
		if outcome := outcomesOf(t, store, run.ID())["a"]; outcome.Outcome != journal.OutcomeOK {
			t.Errorf("the call ended %+v", outcome)
		}
	})
}

func TestResume_RejectsRunOwnedByLiveProcess(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	store, entered, release := harness.NewStore(t), make(chan struct{}), make(chan struct{})
	slow := harness.Tool("read", func(mcptest.Call) mcptest.Result { close(entered); <-release; return mcptest.Text("read") })
	version := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(slow))))
	model := func() psych.Model {
		return psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__read", `{}`)), harness.Say("done")))
	}
	first, second := newDurableRuntime(t, store, model(), nil), newDurableRuntime(t, store, model(), nil)
	startServing(t, second)
	run, err := first.Start(t.Context(), harness.Acme, version, "go")
	if err != nil {
		t.Fatal(err)
	}
	<-entered
	if _, err := second.Resume(t.Context(), run.ID()); failure.KindOf(err) != failure.KindBusy {
		t.Errorf("Resume in another process: %v", err)
	}
	if here, err := first.Resume(t.Context(), run.ID()); err != nil || here != run {
		t.Errorf("its own process does not return it: %v", err)
	}
	close(release)
	if result, err := run.Wait(t.Context()); err != nil || result.State != journal.StateCompleted {
		t.Errorf("Run ended %+v (%v)", result, err)
	}
}

func TestServe_OnlyOneProcessClaimsRun(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
	var runtimes []*psych.Runtime
	for range 2 {
		model := psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__write", `{}`)), harness.Say("done")))
		runtimes = append(runtimes, newDurableRuntime(t, store, model, func(o *psych.Options) { o.Approvals = harness.NoApprovals }))
	}
	var ids []string
	for range 50 {
		id, err := runtimes[0].Admit(t.Context(), harness.Acme, version, "go")
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, id)
	}
	for _, runtime := range runtimes {
		startServing(t, runtime)
	}
	for _, id := range ids {
		harness.Eventually(t, "the run ends", func() bool { return statusOf(t, runtimes[0], id) == "completed" })
		taken := 0
		for _, record := range recordsOf(t, store, id) {
			if record.Entry.Type() == journal.TypeRunContinued {
				taken++
			}
		}
		if outcome := outcomesOf(t, store, id)["a"]; taken != 1 || outcome.Outcome != journal.OutcomeOK {
			t.Errorf("Run was claimed %d times, its call ended %+v", taken, outcome)
		}
	}
	if ran := server.Ran()[1]; ran != int32(len(ids)) {
		t.Errorf("%d calls ran, want %d", ran, len(ids))
	}
}

func TestStart_DeduplicatesByKey(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	version := harness.Agent(t, nil)
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Say("done"))), nil)
	begin := func(scope messages.Scope, version spec.Version, input string) (*psych.Run, error) {
		return runtime.Start(t.Context(), scope, version, input, psych.Key("order-1043"))
	}
	first, err := begin(harness.Acme, version, "go")
	if err != nil {
		t.Fatal(err)
	}
	again, err := begin(harness.Acme, version, "go")
	if err != nil || again.ID() != first.ID() {
		t.Fatalf("the second is %v (%v)", again, err)
	}
	if result, err := again.Wait(t.Context()); err != nil || result.Text != "done" {
		t.Errorf("Run ended %+v (%v)", result, err)
	}
	other := harness.Agent(t, func(s *spec.Spec) { s.Name = "other" })
	if _, err := begin(harness.Acme, other, "go"); failure.KindOf(err) != failure.KindInvalidArguments {
		t.Errorf("with another Spec: %v", err)
	}
	if _, err := begin(harness.Acme, version, "stop"); failure.KindOf(err) != failure.KindInvalidArguments {
		t.Errorf("with another input: %v", err)
	}
	if elsewhere, err := begin(messages.Scope{Tenant: "other"}, version, "go"); err != nil || elsewhere.ID() == first.ID() {
		t.Errorf("another tenant's key is the same: %v", err)
	} else if _, err := elsewhere.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	if runs, err := runtime.Runs().List(t.Context(), journal.Query{}); err != nil || len(runs) != 2 {
		t.Errorf("there are %d runs (%v)", len(runs), err)
	}
}

func TestFollow_WorksWithoutOwningRun(t *testing.T) {
	t.Parallel()
	store, release := harness.NewStore(t), make(chan struct{})
	model := harness.Play(harness.Ask(harness.Call("a", "host", `{}`)), harness.Say("done"))
	model.Before = func(turn int) {
		if turn == 1 {
			<-release
		}
	}
	version := harness.Agent(t, nil)
	runtime := newDurableRuntime(t, store, psych.UseModel(model), nil)
	run, err := runtime.Start(t.Context(), harness.Acme, version, "go")
	if err != nil {
		t.Fatal(err)
	}
	seen := int64(0)
	for record, err := range psych.NewRuns(store).Follow(t.Context(), run.ID(), 0) {
		if err != nil {
			t.Fatal(err)
		}
		if seen++; record.Seq != seen {
			t.Errorf("record %d follows %d", record.Seq, seen-1)
		}
		if record.Entry.Type() == journal.TypeToolCallFinished {
			close(release)
		}
	}
	if records := recordsOf(t, store, run.ID()); int64(len(records)) != seen || records[seen-1].Entry.Type() != journal.TypeRunFinished {
		t.Errorf("%d of %d records were seen", seen, len(records))
	}
	for _, err := range psych.NewRuns(store).Follow(t.Context(), "run_none", 0) {
		if failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("following an unknown run: %v", err)
		}
	}
}

// readCountingStore counts the reads of a Run's whole log.
type readCountingStore struct {
	journal.Store

	count atomic.Int64
}

func (w *readCountingStore) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	if after == 0 {
		w.count.Add(1)
	}
	return w.Store.Read(ctx, id, after)
}

// Following from the last record waits without rereading the log, and returns immediately if the Run has
// finished.
func TestFollow_WaitsAfterLastRecord(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store, held := &readCountingStore{Store: harness.NewStore(t)}, make(chan struct{})
		model := harness.Play(harness.Say("done"))
		model.Before = func(int) { <-held }
		runtime := newDurableRuntime(t, store, psych.UseModel(model), nil)
		run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil), "go")
		if err != nil {
			t.Fatal(err)
		}
		harness.WaitFor(t, func() bool { return len(recordsOf(t, store, run.ID())) == 2 })
		store.count.Store(0)
		waiting, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for record, err := range runtime.Runs().Follow(waiting, run.ID(), 2) {
			t.Errorf("unexpected record %+v, %v", record, err)
		}
		if count := store.count.Load(); count > 0 {
			t.Errorf("the whole log was read %d times while idle", count)
		}
		close(held)
		result, err := run.Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ending, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for record, err := range runtime.Follow(ending, run.ID(), result.Seq) {
			t.Errorf("record after the end: %+v, %v", record, err)
		}
		if ending.Err() != nil {
			t.Error("Follow blocked on a finished Run")
		}
	})
}
