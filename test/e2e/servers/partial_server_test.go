package servers_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// failFor makes the matching requests fail for some time from now.
func failFor(server *mcptest.Server, what string, how mcptest.Behaviour, lasts time.Duration) {
	server.On(what, how)
	time.AfterFunc(lasts, func() { server.On(what) })
}

func TestFirstListing_IsRetriedForFiveSeconds(t *testing.T) {
	t.Parallel()
	unavailable := mcptest.Status(http.StatusServiceUnavailable, "", "")
	for name, test := range map[string]struct {
		what  string
		how   mcptest.Behaviour
		lasts time.Duration
		// optional is the server's setting, and era its protocol if not 2026-07-28.
		optional bool
		era      mcptest.Option
		// The Run finishes in this state, no sooner than atLeast and no later than atMost.
		state           journal.RunState
		atLeast, atMost time.Duration
	}{
		"a listing gets 503":             {what: "tools/list", how: unavailable, lasts: 50 * time.Millisecond, state: journal.StateCompleted, atMost: time.Second},
		"listings get 503 for 3 s":       {what: "tools/list", how: unavailable, lasts: 3 * time.Second, state: journal.StateCompleted, atMost: 5 * time.Second},
		"listings are cut":               {what: "tools/list", how: mcptest.CutHalfway(), lasts: time.Second, state: journal.StateCompleted, atMost: 5 * time.Second},
		"connecting gets 503":            {what: mcptest.Any, how: unavailable, lasts: time.Second, state: journal.StateCompleted, atMost: 5 * time.Second},
		"connecting is reset":            {what: mcptest.Any, how: mcptest.Reset(), lasts: time.Second, state: journal.StateCompleted, atMost: 5 * time.Second},
		"initialize gets 503":            {what: "initialize", how: unavailable, lasts: time.Second, era: mcptest.Legacy("2025-11-25"), state: journal.StateCompleted, atMost: 5 * time.Second},
		"the HTTP+SSE stream gets 503":   {what: mcptest.Get, how: unavailable, lasts: time.Second, era: mcptest.HTTPSSE(), state: journal.StateCompleted, atMost: 5 * time.Second},
		"listings keep getting 503":      {what: "tools/list", how: unavailable, lasts: time.Hour, state: journal.StateFailed, atLeast: 5 * time.Second, atMost: 5 * time.Second},
		"connecting keeps getting 503":   {what: mcptest.Any, how: unavailable, lasts: time.Hour, state: journal.StateFailed, atLeast: 5 * time.Second, atMost: 5 * time.Second},
		"Retry-After is short":           {what: "tools/list", how: mcptest.Header("Retry-After", "2").Then(unavailable), lasts: time.Second, state: journal.StateCompleted, atLeast: 2 * time.Second, atMost: 2 * time.Second},
		"Retry-After is long":            {what: "tools/list", how: mcptest.Header("Retry-After", "60").Then(unavailable), lasts: time.Second, state: journal.StateFailed},
		"the credential is rejected":     {what: mcptest.Any, how: mcptest.Unauthorized(""), lasts: time.Second, state: journal.StateFailed},
		"a listing times out":            {what: "tools/list", how: mcptest.Hang(), lasts: time.Second, state: journal.StateFailed, atLeast: 30 * time.Second, atMost: 30 * time.Second},
		"an optional server returns 503": {what: "tools/list", how: unavailable, lasts: time.Second, optional: true, state: journal.StateCompleted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				era := mcptest.Modern()
				if test.era != nil {
					era = test.era
				}
				server := mcptest.NewServer(t, era, mcptest.Tools(harness.Tool("find", nil)))
				entry := harness.ServerSpec(server)
				entry.Optional = test.optional
				runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{}, Model: psych.UseModel(harness.ScriptFollower{})})
				failFor(server, test.what, test.how, test.lasts)
				started := time.Now()
				run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, entry), "hello")
				check(t, err)
				end := harness.Follow(t, run).End
				const slack = 50 * time.Millisecond // for the journal's batches
				if took := time.Since(started); end.State != test.state || took < test.atLeast || took > test.atMost+slack {
					t.Errorf("after %s, the Run ended %s: %+v", took, end.State, end.Error)
				}
				for record := range run.Records() {
					if _, waited := record.Entry.(journal.RetryScheduled); waited {
						t.Errorf("the Run recorded %+v", record.Entry)
					}
				}
			})
		})
	}
}

// An HTTP+SSE session ends with its stream, so each retry needs a new one.
func TestFirstListing_IsRetriedAfterSessionStreamIsCut(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.HTTPSSE(), mcptest.Tools(harness.Tool("t", nil)))
		cut := mcptest.Do("cut the stream", func(*mcptest.Exchange) { server.BreakStreams() })
		server.On("tools/list", cut.Then(mcptest.Accepted()).Times(3))
		if got := outcomesOfCalls(t, harness.ServerSpec(server), 1); got != "ok" {
			t.Errorf("the outcome is %q", got)
		}
	})
}

func TestFirstListing_IsNotRetriedForGatewayCall(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newSite(t, 1, 0)
		s.serve(uncached)
		s.serveThroughGateway()
		s.modelFail = func(string) error { // the chat has its tools by now, and the gateway's list expires
			s.server.On("tools/list", mcptest.Status(http.StatusServiceUnavailable, "", ""))
			time.Sleep(time.Second)
			return nil
		}
		s.start()
		c := s.startChat(s.version, []string{"write"})
		s.running.Wait()
		if !strings.Contains(c.problem, "503") || c.took > 4*time.Second {
			t.Errorf("after %s, the chat's problem is %q", c.took, c.problem)
		}
	})
}

// countProblems starts a chat at each interval, and counts the chats by the outcome of their call.
func countProblems(s *site, chats int, interval time.Duration) (unknown, unsent int) {
	first := len(s.chats)
	for range chats {
		s.startChat(s.version, []string{"write"})
		time.Sleep(interval)
	}
	s.running.Wait()
	for _, one := range s.chats[first:] {
		switch {
		case strings.HasPrefix(one.problem, string(journal.OutcomeUnknown)):
			unknown++
		case one.problem != "":
			unsent++
		}
	}
	s.t.Logf("of %d chats, %d had an unknown call, and %d failed otherwise", chats, unknown, unsent)
	return unknown, unsent
}

func TestBreaker_SavesWritesFromFailingServer(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		what    string
		unknown int
	}{
		"a proxy returns 502 for everything": {mcptest.Any, 5},
		"the server still lists its tools":   {"tools/call", 10 + 50/5},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				s := newSite(t, 1, 0)
				s.serve(mcptest.Cache(time.Hour, "private"))
				s.start()
				countProblems(s, 1, 20*time.Second) // until the tool list is cached
				s.server.On(test.what, mcptest.Status(http.StatusBadGateway, "", ""))
				if unknown, _ := countProblems(s, 60, time.Second); unknown != test.unknown {
					t.Errorf("%d calls are unknown, want %d", unknown, test.unknown)
				}
			})
		})
	}
}

// Each connection loses five writes before its server is suspect, and two as trials.
func TestBreaker_LongOutageLosesSevenWritesPerConnection(t *testing.T) {
	testenv.Computing(t)
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newSite(t, 10, 0)
		for i := range 20 {
			s.moreTools = append(s.moreTools, fmt.Sprint("write_", i))
		}
		s.serve(mcptest.Cache(time.Hour, "private"))
		s.start()
		s.cacheLists()
		s.breakAll(mcptest.Any, failWith(http.StatusBadGateway))
		for i := range 360 {
			s.startChat(s.version, []string{s.moreTools[i%20]})
			time.Sleep(500 * time.Millisecond)
		}
		close(s.over)
		time.Sleep(6 * time.Second)
		var after []*chat
		for _, tool := range s.moreTools {
			after = append(after, s.startChat(s.version, []string{tool}))
		}
		s.running.Wait()
		s.wantUnknownPerUser(7)
		wantUnharmed(t, "after the outage", after, 2*normalChat)
	})
}

// A durable Run waits with a write that was not sent, and sends it after the tool has recovered.
func TestBreaker_DurableRunsWaitForFailingTool(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newSite(t, 1, 0)
		s.options.Store = harness.NewStore(t)
		s.serve()
		s.start()
		failFor(s.server, "tools/call", mcptest.Status(http.StatusInternalServerError, "", ""), 15*time.Second)
		if unknown, unsent := countProblems(s, 30, 500*time.Millisecond); unknown > 12 || unsent > 0 || len(s.writes) != 30-unknown {
			t.Errorf("%d writes are unknown, %d were not sent, and %d were executed", unknown, unsent, len(s.writes))
		}
	})
}

func TestBreaker_LogsAtMostOneOutagePerMinute(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		log := newLogBuffer()
		s := newSite(t, 1, 0)
		s.options.Logger = log.logger.WithOptions(zap.IncreaseLevel(zap.WarnLevel))
		s.serve(mcptest.Cache(time.Hour, "private"))
		s.start()
		s.cacheLists()
		for outage, want := range []int{1, 1, 1, 2} { // one every 22 seconds
			failFor(s.server, mcptest.Any, mcptest.Status(http.StatusBadGateway, "", ""), 12*time.Second)
			countProblems(s, 11, 2*time.Second)
			text := log.text()
			if strings.Count(text, "breaker has opened") != want || strings.Count(text, "breaker has closed") != want {
				t.Fatalf("after outage %d, the log is %s", outage+1, text)
			}
		}
	})
}

func TestBreaker_RefusesAtMostOnePercentIfThirtyPercentFail(t *testing.T) {
	testenv.Computing(t)
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newSite(t, 1, 0.3)
		s.serve()
		s.server.On(mcptest.Any, s.atRandom(failWith(http.StatusServiceUnavailable)))
		s.start()
		if _, unsent := countProblems(s, 1000, 250*time.Millisecond); unsent > 10 {
			t.Errorf("%d of 1,000 chats had a call that was not sent", unsent)
		}
	})
}

func TestConnection_LogsThatItIsFull(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		log := newLogBuffer()
		s := newSite(t, 1, 0)
		s.options.Logger = log.logger
		s.serve()
		s.breakFlaky(s.hang)
		s.start()
		for number := range 20 {
			fillWithFlaky(s, number)
		}
		time.Sleep(50 * time.Second)
		close(s.over)
		s.running.Wait()
		if text := log.text(); strings.Count(text, "the connection is full") != 1 || !strings.Contains(text, `"tool":"flaky","running_for_tool":225`) {
			t.Errorf("the log is %s", text)
		}
	})
}
