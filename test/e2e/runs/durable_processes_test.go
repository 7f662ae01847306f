package runs_test

import (
	"fmt"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

// durableOnEachStore runs a test on each store that processes can share. Each call of open returns one process's
// handle to the same store.
func durableOnEachStore(t *testing.T, test func(t *testing.T, open func() journal.Store)) {
	closing := func(t *testing.T, store journal.Store) journal.Store {
		t.Cleanup(func() {
			if err := store.Close(); err != nil {
				t.Error(err)
			}
		})
		return store
	}
	t.Run("in a file", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "psych.db")
		test(t, func() journal.Store {
			store, err := sqlite.Open(t.Context(), path)
			if err != nil {
				t.Fatal(err)
			}
			return closing(t, store)
		})
	})
	t.Run("in PostgreSQL", func(t *testing.T) {
		address := postgrestest.Start(t).Database()
		test(t, func() journal.Store { return closing(t, openPostgres(t, address)) })
	})
}

func openPostgres(t *testing.T, address string) journal.Store {
	t.Helper()
	store, err := postgres.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// Two processes resume the same 200 Runs concurrently. One executes each Run, each call runs once, and the
// loser gets Busy.
func TestResume_TwoProcessesRaceForSameRuns(t *testing.T) {
	t.Parallel()
	durableOnEachStore(t, func(t *testing.T, open func() journal.Store) {
		const runs = 200
		server := harness.NewLedger(t)
		version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
		var runtimes []*psych.Runtime
		for range 2 {
			model := psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__write", `{}`)), harness.Say("done")))
			runtimes = append(runtimes, newDurableRuntime(t, open(), model, func(o *psych.Options) { o.Approvals, o.Lease = harness.NoApprovals, time.Minute }))
		}
		var ids []string
		for i := range runs {
			id, err := runtimes[i%2].Admit(t.Context(), harness.Acme, version, "go")
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, id)
		}
		var racing sync.WaitGroup
		var won, late atomic.Int32
		for i, runtime := range runtimes {
			for part := range slices.Chunk(ids, runs/10) {
				racing.Go(func() {
					for j := range part {
						id := part[j]
						if i == 1 && j%2 == 0 {
							id = part[j+1] // pairs in another order
						} else if i == 1 {
							id = part[j-1]
						}
						run, err := runtime.Resume(t.Context(), id)
						if err == nil {
							_, err = run.Wait(t.Context())
						}
						switch {
						case err == nil:
							won.Add(1)
						case failure.KindOf(err) == failure.KindBusy:
							late.Add(1)
						default:
							t.Error(err)
						}
					}
				})
			}
		}
		racing.Wait()
		store, owners := open(), map[string]int{}
		for _, id := range ids {
			taken := 0
			for _, record := range recordsOf(t, store, id) {
				if entry, ok := record.Entry.(journal.RunContinued); ok {
					taken++
					owners[entry.Owner]++
				}
			}
			if outcome := outcomesOf(t, store, id)["a"]; taken != 1 || outcome.Outcome != journal.OutcomeOK {
				t.Errorf("Run was claimed %d times, its call ended %+v", taken, outcome)
			}
		}
		if ran := server.Ran()[1]; ran != runs {
			t.Errorf("%d calls ran, want %d", ran, runs)
		}
		if len(owners) != 2 {
			t.Errorf("there was no race: Runs by owner: %v", owners)
		}
		t.Logf("Runs by owner: %v; %d waited for an end, %d were late", owners, won.Load(), late.Load())
	})
}

// Two processes take turns executing a Run, and a third approves its calls.
func TestResume_AlternatesBetweenProcesses(t *testing.T) {
	t.Parallel()
	durableOnEachStore(t, func(t *testing.T, open func() journal.Store) {
		const turns = 6
		server := harness.NewLedger(t)
		version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
		var answers []model.Response
		for turn := range turns {
			answers = append(answers, harness.Ask(harness.Call(fmt.Sprint("call_", turn), "crm__drop", `{}`)))
		}
		answers = append(answers, harness.Say("done"))
		process := func() *psych.Runtime {
			return newDurableRuntime(t, open(), psych.UseModel(harness.Play(answers...)), nil)
		}
		first, second, approver := process(), process(), process()
		id, _ := startSuspended(t, first, version)
		for turn := range turns {
			if err := approver.Runs().Approve(t.Context(), id, fmt.Sprint("call_", turn), "ann"); err != nil {
				t.Fatal(err)
			}
			result := resumeAndWait(t, []*psych.Runtime{second, first}[turn%2], id)
			if last := turn == turns-1; last != (result.State == journal.StateCompleted) || !last && result.State != psych.StateSuspended {
				t.Fatalf("after decision %d the run is %q", turn, result.State)
			}
		}
		if ran := server.Ran()[2]; ran != turns {
			t.Errorf("%d calls ran, want %d", ran, turns)
		}
	})
}

func TestRun_SurvivesDatabaseRestart(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t)
	store := openPostgres(t, database.Database())
	t.Cleanup(func() { _ = store.Close() })
	const runs, turns = 48, 12
	server := harness.NewLedger(t)
	var answers []model.Response
	for turn := range turns {
		answers = append(answers, harness.Ask(harness.Call(fmt.Sprint("call_", turn), "crm__write", `{}`)))
	}
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(append(answers, harness.Say("done"))...)), func(o *psych.Options) { o.Approvals, o.Lease = harness.NoApprovals, time.Minute })
	version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
	var started []*psych.Run
	for range runs {
		run, err := runtime.Start(t.Context(), harness.Acme, version, "go")
		if err != nil {
			t.Fatal(err)
		}
		started = append(started, run)
	}
	for _, part := range []int32{1, 2} {
		harness.Eventually(t, "the runs make progress", func() bool { return server.Ran()[1] > part*runs*turns/3 })
		database.Crash()
		database.Resume()
	}
	for _, run := range started {
		result, err := run.Wait(t.Context())
		if err != nil || result.State != journal.StateCompleted {
			t.Errorf("a run ended %q (%v)", result.State, err)
		}
		for id, finished := range outcomesOf(t, store, run.ID()) {
			if finished.Outcome != journal.OutcomeOK {
				t.Errorf("%s ended %s", id, finished.Outcome)
			}
		}
	}
	if ran := server.Ran()[1]; ran != runs*turns {
		t.Errorf("%d calls ran, want %d", ran, runs*turns)
	}
}

// dbProxy is a TCP proxy to a database that can simulate a network partition.
type dbProxy struct {
	listener net.Listener
	server   string

	mu          sync.Mutex
	partitioned bool
	conns       map[net.Conn]bool
}

// newDBProxy returns a proxy to the database at a URL, and the proxy's URL.
func newDBProxy(t *testing.T, to string) (*dbProxy, string) {
	t.Helper()
	address, err := url.Parse(to)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &dbProxy{listener: listener, server: address.Host, conns: map[net.Conn]bool{}}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { c.forward(client) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		c.setPartitioned(true)
		serving.Wait()
	})
	address.Host = listener.Addr().String()
	return c, address.String()
}

func (c *dbProxy) setPartitioned(cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.partitioned = cut; cut {
		for end := range c.conns {
			_ = end.Close()
		}
	}
}

// track registers a connection to be closed by a partition. It returns false during one.
func (c *dbProxy) track(end net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns[end] = true
	return !c.partitioned
}

func (c *dbProxy) forward(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", c.server)
	if err != nil {
		return
	}
	defer server.Close()
	if !c.track(client) || !c.track(server) {
		return
	}
	var back sync.WaitGroup
	back.Go(func() { _, _ = io.Copy(client, server); _ = client.Close() })
	_, _ = io.Copy(server, client)
	_ = server.Close()
	back.Wait()
}

// A process that is partitioned from the database during a call loses its Run when its lease expires. The call
// is not repeated, and the process gets Busy when it reconnects.
func TestLease_PartitionedProcessLosesRun(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t)
	address := database.Database()
	entered, finish := make(chan struct{}), make(chan struct{})
	var ran atomic.Int32
	write := harness.Tool("write", func(mcptest.Call) mcptest.Result {
		if ran.Add(1) == 1 {
			close(entered)
			<-finish
		}
		return mcptest.Text("written")
	})
	write.Annotations = `{"destructiveHint":false}`
	version := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(write))))
	process := func(at string) (*psych.Runtime, journal.Store) {
		store := openPostgres(t, at)
		t.Cleanup(func() { _ = store.Close() })
		model := psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__write", `{}`)), harness.Say("done")))
		return newDurableRuntime(t, store, model, func(o *psych.Options) {
			o.Approvals = harness.NoApprovals
			o.Lease = 8 * time.Second
		}), store
	}
	proxy, far := newDBProxy(t, address)
	first, _ := process(far)
	run, err := first.Start(t.Context(), harness.Acme, version, "go")
	if err != nil {
		t.Fatal(err)
	}
	<-entered
	proxy.setPartitioned(true)
	second, store := process(address)
	startServing(t, second)
	harness.Eventually(t, "another process ends the run", func() bool { return statusOf(t, second, run.ID()) == "completed" })
	close(finish)
	proxy.setPartitioned(false)
	if _, err := run.Wait(t.Context()); failure.KindOf(err) != failure.KindBusy {
		t.Errorf("the first process got %v", err)
	}
	ended := 0
	for _, record := range recordsOf(t, store, run.ID()) {
		if record.Entry.Type() == journal.TypeRunFinished {
			ended++
		}
	}
	if outcome := outcomesOf(t, store, run.ID())["a"]; outcome.Outcome != journal.OutcomeUnknown || ran.Load() != 1 || ended != 1 {
		t.Errorf("the call ended %+v, ran %d times, and the run ended %d times", outcome, ran.Load(), ended)
	}
}
