package faults_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeTB records failures without failing the real test.
type fakeTB struct {
	failed   bool
	cleanups []func()
	lines    []string
	fatal    string
}

func (f *fakeTB) Helper()             {}
func (f *fakeTB) Cleanup(call func()) { f.cleanups = append(f.cleanups, call) }
func (f *fakeTB) Failed() bool        { return f.failed }
func (f *fakeTB) Logf(format string, values ...any) {
	f.lines = append(f.lines, fmt.Sprintf(format, values...))
}
func (f *fakeTB) Fatalf(format string, values ...any) {
	if f.fatal == "" {
		f.fatal = fmt.Sprintf(format, values...)
	}
}

func (f *fakeTB) end() string {
	for _, call := range f.cleanups {
		call()
	}
	return strings.Join(f.lines, "\n")
}

// drawFault generates a valid fault.
func drawFault(t *rapid.T) faults.Fault {
	when := rapid.Custom(func(t *rapid.T) faults.When {
		n := rapid.Uint64Range(1, 20).Draw(t, "n")
		if rapid.Bool().Draw(t, "nth") {
			return faults.Nth(n)
		}
		return faults.OneIn(n)
	}).Draw(t, "when")
	wait := time.Duration(rapid.IntRange(1, 1e9).Draw(t, "for"))
	on := rapid.SampledFrom([]string{"CallTool", "GetCatalogue", faults.Any}).Draw(t, "on")
	tenant := rapid.OneOf(rapid.SampledFrom([]string{"acme", "Acme Corp", `"a" tenant=b\`, "a\u00a0b"}), rapid.String()).Draw(t, "tenant")
	return rapid.SampledFrom([]faults.Fault{
		{What: faults.Delay, Where: "run", On: on, When: when, For: wait, Tenant: tenant},
		{What: faults.KillChild, Where: "connection", On: on, When: when, Child: "catalog", Tenant: tenant},
		{What: faults.PanicBefore, Where: "pool", On: on, When: when},
		{What: faults.PanicAfter, Where: "connection", On: on, When: when},
		{What: faults.Drop, Where: "run", On: on, When: when},
		{What: faults.Duplicate, Where: "catalog", On: on, When: when},
		{What: faults.Delay, Where: "pool", On: on, When: when, For: wait},
		{What: faults.Restart, Where: "runs", On: on, When: when},
		{What: faults.KillChild, Where: "connection", On: on, When: when, Child: "catalog"},
		{What: faults.Slow, Where: faults.Journal, On: on, When: when, For: wait},
		{What: faults.Jump, Where: faults.Clock, On: on, When: when, For: -wait},
		{What: faults.ResetBefore, Where: faults.Network, On: on, When: when},
		{What: faults.ResetAfter, Where: faults.Network, On: on, When: when},
		{What: faults.EndStream, Where: faults.Network, On: faults.Watch, When: when},
	}).Draw(t, "fault")
}

func TestReplay_RoundTripsPrintedPlan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		options := []faults.Option{faults.Seed(rapid.Uint64().Draw(t, "seed"))}
		for range rapid.IntRange(0, 6).Draw(t, "faults") {
			options = append(options, drawFault(t))
		}
		quiet := &fakeTB{}
		printed := faults.New(quiet, options...).String()
		again := faults.New(quiet, faults.Replay("\n\t "+strings.ReplaceAll(printed, "\n", "\n\t ")+"\n"))
		if again.String() != printed || quiet.fatal != "" {
			t.Fatalf("printed was\n%s\nand read\n%s\n%s", printed, again, quiet.fatal)
		}
	})
}

func TestNew_FailsTestOnInvalidFault(t *testing.T) {
	for want, option := range map[string]faults.Option{
		"this fault applies only to":  faults.Fault{What: faults.Drop, Where: "runs", On: "Drive", When: faults.Nth(1)},
		"unknown fault":               faults.Fault{What: "flood", Where: "pool", On: "CallTool", When: faults.Nth(1)},
		"has no trigger":              faults.Fault{What: faults.Drop, Where: "pool", On: "CallTool"},
		"has no message type":         faults.Fault{What: faults.Drop, Where: "pool", When: faults.Nth(1)},
		"invalid duration 0s":         faults.Fault{What: faults.Delay, Where: "pool", On: "CallTool", When: faults.Nth(1)},
		"invalid duration 1s":         faults.Fault{What: faults.Drop, Where: "pool", On: "CallTool", When: faults.Nth(1), For: time.Second},
		"a child kind is required":    faults.Fault{What: faults.KillChild, Where: "pool", On: "CallTool", When: faults.Nth(1)},
		"pool serves all tenants":     faults.Fault{What: faults.Drop, Where: "pool", On: "CallTool", When: faults.Nth(1), Tenant: "acme"},
		"runs serves all tenants":     faults.Replay("kill-child runs Drive #1 run tenant=acme"),
		"network serves all tenants":  faults.Replay("reset-after network tools/call #1 tenant=acme"),
		"only one tenant":             faults.Replay("drop run CallDone #1 tenant=acme tenant=globex"),
		"a tenant must have the form": faults.Replay("drop run CallDone #1 tenant="),
		`or tenant="Acme Corp"`:       faults.Replay(`drop run CallDone #1 tenant="Acme Corp`),
		"is not a trigger":            faults.Replay("seed 1\ndrop pool CallTool 3"),
		"the plan is empty":           faults.Replay("\n"),
		"invalid or duplicate seed":   faults.Replay("seed x"),
		"must have the form":          faults.Replay("seed 1\ndrop pool"),
		"has too many fields":         faults.Replay("seed 1\ndelay pool CallTool #3 1s 2s"),
		"invalid duration":            faults.Replay("seed 1\ndelay pool CallTool #3 soon"),
	} {
		ended := &fakeTB{}
		faults.New(ended, option)
		if !strings.Contains(ended.fatal, want) {
			t.Errorf("%v ended the test with %q, want %q", option, ended.fatal, want)
		}
	}
}

// failingActor responds to each request with an error.
type failingActor struct{ ledger *supervise.Ledger }

func (e *failingActor) End(actor.Context) {}

func (e *failingActor) Receive(ctx actor.Context) {
	if request, ok := ctx.Message().(*messages.ListConnections); ok {
		e.ledger.Fail(ctx, supervise.NameOf(ctx.Sender(), request), errors.New("nothing to list"))
	}
}

// countResponses sends concurrent requests to one actor under a plan, and returns how many got a response
// before the timeout.
func countResponses(t testing.TB, plan *faults.Plan, requests int, timeout time.Duration) int {
	t.Helper()
	system := supervise.NewSystem(zap.NewNop())
	defer supervise.Shutdown(system)
	pid := system.Root.Spawn(supervise.Answering(zap.NewNop(), plan.Delivery("pool"),
		func(ledger *supervise.Ledger) supervise.Answerer { return &failingActor{ledger} },
		actor.WithGuardian(supervise.Guardian(supervise.Pool, supervise.Watch{Logger: zap.NewNop()})),
		actor.WithReceiverMiddleware(plan.Receive("pool")...)))
	var callers sync.WaitGroup
	var mu sync.Mutex
	count := 0
	for i := range requests {
		callers.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			answer, err := supervise.Ask(ctx, system.Root, pid, &messages.ListConnections{RequestId: fmt.Sprint(i)})
			mu.Lock()
			defer mu.Unlock()
			if _, ok := answer.(*messages.Connections); ok && err == nil {
				count++
			}
		})
	}
	callers.Wait()
	_ = system.Root.StopFuture(pid).Wait()
	return count
}

// The same seed affects the same occurrences regardless of goroutine order. Another seed affects different
// ones.
func TestPlan_HitsAreIndependentOfScheduling(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		const requests, oneIn = 200, 10
		lost := func(seed faults.Seed) (numbers string) {
			plan := faults.New(t, seed, faults.Fault{What: faults.Drop, Where: "pool", On: "ListConnections", When: faults.OneIn(oneIn)})
			got := countResponses(t, plan, requests, 200*time.Millisecond)
			if hits := len(plan.Hits()); hits == 0 || hits > requests/2 || got != requests-hits {
				t.Errorf("%d of %d were answered, and %d lost", got, requests, hits)
			}
			for _, hit := range plan.Hits() {
				numbers += fmt.Sprint(" ", hit.N)
			}
			return numbers
		}
		if first, again, other := lost(7), lost(7), lost(8); first != again || first == other {
			t.Errorf("seed 7 lost%s and then%s, seed 8%s", first, again, other)
		}
	})
}

func TestPlan_RequestsSurviveDelayDuplicateAndPanic(t *testing.T) {
	plan := faults.New(t,
		faults.Seed(testenv.Seed(t)),
		faults.Fault{What: faults.Delay, Where: "pool", On: faults.Any, When: faults.OneIn(3), For: 10 * time.Millisecond},
		faults.Fault{What: faults.Duplicate, Where: "pool", On: faults.Any, When: faults.OneIn(3)},
		faults.Fault{What: faults.PanicBefore, Where: "pool", On: "ListConnections", When: faults.Nth(5)},
		faults.Fault{What: faults.PanicAfter, Where: "pool", On: "ListConnections", When: faults.Nth(9)},
		faults.Fault{What: faults.Restart, Where: "pool", On: "ListConnections", When: faults.Nth(12)},
	)
	if got := countResponses(t, plan, 60, time.Minute); got != 60 {
		t.Errorf("%d of 60 were answered", got)
	}
	seen := map[faults.What]bool{}
	for _, hit := range plan.Hits() {
		seen[hit.Fault.What] = true
	}
	if len(seen) != 5 {
		t.Errorf("it hit %v", seen)
	}
}

// The actor's work finishes immediately here. If its result overtook the copy, the copy would look like a new call.
func TestDuplicate_ArrivesBeforeTheResultOfTheOriginal(t *testing.T) {
	plan := faults.New(t, faults.Replay("duplicate connection CallTool #1"))
	system := supervise.NewSystem(zap.NewNop())
	defer supervise.Shutdown(system)
	received := make(chan string, 4)
	connection := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		switch ctx.Message().(type) {
		case *messages.CallTool:
			received <- "call"
			ctx.Send(ctx.Self(), &messages.CallDone{})
		case *messages.CallDone:
			received <- "result"
		}
	}, actor.WithReceiverMiddleware(plan.Delivery("connection")...)))
	system.Root.Send(connection, &messages.CallTool{})
	for i, want := range []string{"call", "call", "result", "result"} {
		if got := <-received; got != want {
			t.Errorf("message %d is a %s, want a %s", i+1, got, want)
		}
	}
}

func TestNew_LogsPlanWhenTestFails(t *testing.T) {
	failed := &fakeTB{failed: true}
	plan := faults.New(failed, faults.Fault{What: faults.Slow, Where: faults.Journal, On: "Living", When: faults.Nth(2), For: time.Nanosecond})
	store := plan.Journal(memory.New(0))
	plan.Hold()
	_, _ = store.Living(t.Context(), "held")
	plan.Release()
	_, _ = store.Living(t.Context(), "first")
	_, _ = store.Living(t.Context(), "second")
	if got := fmt.Sprint(plan.Happened()); got != "[{journal Living 2}]" {
		t.Errorf("what happened is %s", got)
	}
	printed := failed.end()
	if !strings.Contains(printed, plan.String()) || !strings.Contains(printed, "slow journal Living #2 1ns: Living, number 2") || len(plan.Hits()) != 1 {
		t.Errorf("printed was\n%s", printed)
	}
	if passed := (&fakeTB{}); faults.New(passed) == nil || passed.end() != "" {
		t.Error("a test that passed printed its plan")
	}
}

func TestSlow_HonorsContext(t *testing.T) {
	plan := faults.New(t, faults.Fault{What: faults.Slow, Where: faults.Journal, On: faults.Any, When: faults.OneIn(1), For: time.Hour})
	store := plan.Journal(memory.New(0))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := store.Read(ctx, "run", 0); !errors.Is(err, context.Canceled) {
		t.Errorf("the read ended %v", err)
	}
}

func TestJump_ShiftsClockPermanently(t *testing.T) {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	now := faults.New(t, faults.Fault{What: faults.Jump, Where: faults.Clock, On: "Now", When: faults.Nth(2), For: time.Hour}).
		Now(func() time.Time { return at })
	for i, want := range []time.Duration{0, time.Hour, time.Hour} {
		if got := now().Sub(at); got != want {
			t.Errorf("reading %d is %s later, want %s", i, got, want)
		}
	}
}

func TestJump_ShiftsEveryClockOfThePlan(t *testing.T) {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	plan := faults.New(t, faults.Replay("jump clock Now #1 25h"))
	for range 2 {
		if got := plan.Now(func() time.Time { return at })().Sub(at); got != 25*time.Hour {
			t.Errorf("the clock is %s ahead", got)
		}
	}
}

func TestMissed_ListsTheFaultsThatNeverHappened(t *testing.T) {
	plan := faults.New(t, faults.Replay("seed 1\noutage journal Apend #1 1s\nslow journal Read #1 1ns\nslow journal Read #2 1ns"))
	if _, err := plan.Journal(memory.New(0)).Read(t.Context(), "run", 0); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(plan.Missed()), "[outage journal Apend #1 1s slow journal Read #2 1ns]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTransport_ResetsConnectionsAndEndsStreams(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		served := map[string]int{}
		var mu sync.Mutex
		server := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			served[r.Header.Get("Mcp-Method")+r.Method]++
			mu.Unlock()
			_, _ = io.WriteString(w, "data: 1\n\n")
			if r.Method == http.MethodGet {
				w.(http.Flusher).Flush()
				<-r.Context().Done()
			}
		}))
		defer server.Close()
		plan := faults.New(t,
			faults.Fault{What: faults.ResetBefore, Where: faults.Network, On: "tools/call", When: faults.Nth(1)},
			faults.Fault{What: faults.ResetAfter, Where: faults.Network, On: "tools/call", When: faults.Nth(2)},
			faults.Fault{What: faults.Slow, Where: faults.Network, On: "ping", When: faults.Nth(1), For: time.Millisecond},
			faults.Fault{What: faults.EndStream, Where: faults.Network, On: faults.Watch, When: faults.Nth(1), For: time.Millisecond},
		)
		client := &http.Client{Transport: plan.Transport(nettest.Transport(t))}
		send := func(method, header, body string) (string, error) {
			request, err := http.NewRequestWithContext(t.Context(), method, server.URL, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set("Mcp-Method", header)
			request.Header.Set("Content-Type", "application/json")
			request.Header.Set("Accept", "application/json, text/event-stream")
			response, err := client.Do(request)
			if err != nil {
				return "", err
			}
			defer func() { _ = response.Body.Close() }()
			read, err := io.ReadAll(response.Body)
			return string(read), err
		}
		for i, want := range []error{syscall.ECONNRESET, syscall.ECONNRESET, nil} {
			if _, err := send(http.MethodPost, "tools/call", ""); !errors.Is(err, want) {
				t.Errorf("call %d ended %v", i+1, err)
			}
		}
		if _, err := send(http.MethodPost, "", `{"method":"ping"}`); err != nil {
			t.Errorf("the ping ended %v", err)
		}
		if text, err := send(http.MethodGet, "", ""); text != "data: 1\n\n" || err != nil {
			t.Errorf("the stream ended with %q, %v", text, err)
		}
		mu.Lock()
		defer mu.Unlock()
		if served["tools/callPOST"] != 2 || len(plan.Hits()) != 4 {
			t.Errorf("served were %v, hit %v", served, plan.Hits())
		}
	})
}

func TestPlan_NilInjectsNothing(t *testing.T) {
	var none *faults.Plan
	store := memory.New(0)
	if none.Journal(store) != store || none.Tokens(nil) != nil || none.Transport(http.DefaultTransport) != http.DefaultTransport ||
		none.Delivery("pool") != nil || none.Receive("pool") != nil || none.Now(nil)().IsZero() {
		t.Error("a nil plan added a wrapper")
	}
}
