package servers_test

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// partialFault is a fault that only some chats meet.
type partialFault struct {
	name string
	// random means that the fault is tried for 15% and for 50% of the requests.
	random bool
	// reachesAll means that any chat may be harmed while the fault lasts.
	reachesAll bool
	// lasts is the fault's duration, if not 20 seconds.
	lasts time.Duration
	// arrange starts the server and installs the fault.
	arrange func(s *site)
	// provoke, if not nil, starts work that meets the fault. It is called before each ordinary chat, with that chat's number.
	provoke func(s *site, number int)
	// verify, if not nil, makes further checks at the end.
	verify func(s *site)
}

// uncached makes a server's tool list expire immediately, as the gateway's does.
var uncached = mcptest.Cache(0, "private")

// callFlaky starts a chat that calls the broken tool five times in each of two turns, so that the tool is also withheld.
func callFlaky(s *site, number int) {
	if number%8 == 0 {
		five := slices.Repeat([]string{"flaky"}, 5)
		s.startChat(s.version, five, five)
	}
}

// fillWithFlaky makes more calls than a connection has slots.
func fillWithFlaky(s *site, number int) {
	if number < 20 {
		s.startChat(s.version, slices.Repeat([]string{"flaky"}, 15))
	}
}

var partialFaults = []partialFault{
	{name: "a server returns 503", random: true, arrange: func(s *site) {
		s.serve(mcptest.Modern(), uncached)
		s.server.On(mcptest.Any, s.atRandom(failWith(http.StatusServiceUnavailable)))
	}},
	{name: "a server with sessions cuts responses", random: true, arrange: func(s *site) {
		s.serve(mcptest.Legacy("2025-11-25"))
		s.server.On(mcptest.Any, s.atRandom(cutStream))
	}},
	{name: "calls hang", random: true, arrange: func(s *site) {
		s.serve()
		s.server.On("tools/call", s.atRandom(s.hang))
	}},
	{name: "a server closes idle connections early", random: true, arrange: func(s *site) { s.serve() }, provoke: func(s *site, _ int) {
		if s.draws() { // this shortens the learned idle timeout
			s.mark(func(c *chat) { c.met = true })
			s.server.CloseIdle()
			time.Sleep(time.Millisecond)
		}
	}},
	{name: "the model returns 503", random: true, arrange: func(s *site) {
		s.serve()
		s.modelFail = func(chat string) error {
			if !s.draws() {
				return nil
			}
			s.meet(chat)
			return failure.New(failure.KindModelError, "the model returned 503", &model.Unavailable{})
		}
	}},
	failingTokenEndpoint(),
	{name: "appends fail", random: true, arrange: func(s *site) {
		s.serve()
		s.options.Store = flakyJournal{harness.NewStore(s.t), s}
	}},
	{name: "one tool returns 500", provoke: callFlaky, arrange: func(s *site) {
		s.serve(mcptest.Modern(), uncached)
		s.breakFlaky(failWith(http.StatusInternalServerError))
	}},
	{name: "one tool returns 502 to durable Runs", provoke: callFlaky, arrange: func(s *site) {
		s.serve(mcptest.Legacy("2025-11-25"))
		s.options.Store = harness.NewStore(s.t)
		s.options.Approvals = harness.NoHolds
		s.breakFlaky(failWith(http.StatusBadGateway))
	}},
	{name: "one tool returns 503 over HTTP+SSE", provoke: callFlaky, arrange: func(s *site) {
		s.serve(mcptest.HTTPSSE())
		s.breakFlaky(failWith(http.StatusServiceUnavailable))
	}},
	{name: "one tool of an optional server cuts its stream", provoke: callFlaky, arrange: func(s *site) {
		s.serve()
		s.entry.Optional = true
		s.breakFlaky(cutStream)
	}},
	{name: "one tool returns 500 behind the gateway", provoke: callFlaky, arrange: func(s *site) {
		s.serve()
		s.serveThroughGateway()
		s.breakFlaky(failWith(http.StatusInternalServerError))
	}},
	{name: "one tool hangs", provoke: fillWithFlaky, arrange: func(s *site) {
		s.serve()
		s.breakFlaky(s.hang)
	}},
	{name: "one tool hangs behind the gateway", provoke: fillWithFlaky, arrange: func(s *site) {
		s.serve()
		s.serveThroughGateway()
		s.breakFlaky(s.hang)
	}},
	{name: "one tool's results crash their Runs", provoke: callFlaky, arrange: crashRuns},
	slowOptionalServer(),
	failingSchedule(),
	deadBackend("one tool returns 500, and listings hang", (*site).hang),
	deadBackend("one tool and listings return 500", func(_ *site, x *mcptest.Exchange) { x.Writer().WriteHeader(http.StatusInternalServerError) }),
	failingCalls(),
	crashedDeployment(),
	providerIncident(),
	interruptedRepair(),
}

// failingTokenEndpoint has the token endpoint return 503. If all four attempts of a refresh fail, the grant backs off. A chat
// that starts then gets the last error without a request of its own, so it has met the fault too.
func failingTokenEndpoint() partialFault {
	// window exceeds both the time of four attempts and the backoff after them.
	const attempts, window = 4, 2 * time.Second
	return partialFault{name: "the token endpoint returns 503", random: true, arrange: func(s *site) {
		as := mcptest.NewAuthorizationServer(s.t, mcptest.Authority{Lifetime: 2 * time.Second})
		s.serve(mcptest.Protected(as, mcptest.Protection{}))
		s.entry.Credential = ""
		s.entry.OAuth = harness.ClientGrant
		var failures []time.Time
		as.On(mcptest.TokenEndpoint, mcptest.Do("a random fault", func(x *mcptest.Exchange) {
			if !s.draws() {
				return
			}
			s.mark(func(c *chat) { c.met = true }) // the request does not name its principal
			x.Writer().WriteHeader(http.StatusServiceUnavailable)
			s.mu.Lock()
			defer s.mu.Unlock()
			failures = slices.DeleteFunc(append(failures, time.Now()), func(at time.Time) bool { return time.Since(at) > window })
			if len(failures) >= attempts {
				s.excuseFailures("the token endpoint", window)
			}
		}))
	}}
}

// excuseFailures counts a chat as having met the fault if it starts within the next period, and fails within that period
// with an error that contains text. The caller holds s.mu.
func (s *site) excuseFailures(text string, period time.Duration) {
	first := len(s.chats)
	time.AfterFunc(period, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, one := range s.chats[first:] {
			one.met = one.met || strings.Contains(one.problem, text)
		}
	})
}

// crashRuns makes the actor of a Run panic, from the first response of the tool flaky until its supervisor stops it.
func crashRuns(s *site) {
	s.serve()
	s.breakFlaky(failWith(http.StatusInternalServerError))
	settings := testhook.Get(s.options)
	settings.Middleware.Run = []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			done, _ := envelope.Message.(*messages.CallDone)
			_, isRestart := envelope.Message.(*actor.Started)
			s.mu.Lock()
			crashes := done.GetFailure() != nil || (isRestart && s.faultyRuns[ctx.Self().GetId()])
			if crashes {
				s.faultyRuns[ctx.Self().GetId()] = true
			}
			s.mu.Unlock()
			next(ctx, envelope)
			if crashes {
				panic("a poisonous result")
			}
		}
	}}
	s.options = testhook.With(s.options, settings)
}

// slowOptionalServer has another agent use an optional server that never responds.
func slowOptionalServer() partialFault {
	return partialFault{
		name:    "an optional server hangs",
		arrange: func(s *site) { s.serve() },
		provoke: func(s *site, number int) {
			if number%4 != 0 {
				return
			}
			docs := mcptest.NewServer(s.t)
			docs.On(mcptest.Any, mcptest.Do("no response", func(x *mcptest.Exchange) {
				s.strikes()
				s.hang(x)
			}))
			version := harness.Agent(s.t, nil, s.entry, spec.Server{Name: "docs", URL: docs.URL(), Optional: true})
			s.startChat(version, []string{"write"})
		},
	}
}

// failingSchedule has the model reject the Runs of one of two schedules, until that one is paused.
func failingSchedule() partialFault {
	scope := messages.Scope{Tenant: "acme", Principal: "user-000"}
	return partialFault{
		name:  "one schedule fails",
		lasts: 7 * time.Minute,
		arrange: func(s *site) {
			s.serve()
			s.options.Store = harness.NewStore(s.t)
			s.modelFail = func(chat string) error {
				if chat == "failing" && s.strikes() {
					return errors.New("the model rejected the request")
				}
				return nil
			}
		},
		provoke: func(s *site, number int) {
			if number > 0 {
				return
			}
			s.runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": s.version} }})
			for _, name := range []string{"failing", "working"} {
				_, err := s.runtime.Schedules(scope).Create(s.t.Context(), journal.ScheduleSettings{Spec: "agent", Input: "[]\n" + name, Cron: "* * * * *"})
				check(s.t, err)
			}
		},
		verify: func(s *site) {
			all, _, err := s.runtime.Schedules(scope).List(s.t.Context(), scope, admin.Page{})
			check(s.t, err)
			got := map[string]string{}
			for _, one := range all {
				got[strings.TrimPrefix(one.Input, "[]\n")] = fmt.Sprint(one.Status, " ", one.Failures)
			}
			if got["failing"] != "paused 5" || got["working"] != "active 0" {
				s.t.Errorf("the schedules' statuses and failures are %v", got)
			}
		},
	}
}

// Real dependencies often fail for one tool, or for one request in five. The test injects such faults in virtual time, with
// one principal and with many. Chats are unharmed unless they meet the fault, or the backoff after four failed token
// requests in a row. If half of the requests fail, the dependency is nearly down. No write may repeat then either, and all
// chats must be normal 30 seconds after the fault.
func TestPartialFaults_ReachOnlyChatsThatMeetThem(t *testing.T) {
	testenv.Computing(t)
	t.Parallel()
	for _, fault := range partialFaults {
		rates := map[string]float64{"": 0}
		if fault.random {
			rates = map[string]float64{" at 15%": 0.15, " at 50%": 0.5}
		}
		for suffix, rate := range rates {
			for who, principals := range map[string]int{"one principal": 1, "many principals": 12} {
				t.Run(fault.name+suffix+"/"+who, func(t *testing.T) {
					t.Parallel()
					harness.Virtual(t, func(t testing.TB) { fault.try(newSite(t, principals, rate)) })
				})
			}
		}
	}
}

func (f partialFault) try(s *site) {
	const chats = 60
	t := s.t
	f.arrange(s)
	s.start()
	var during, after []*chat
	// The fault continues until it has struck, which a random one with few requests may do late.
	for number := 0; number < chats || (s.struck() == 0 && number < 10*chats); number++ {
		if f.provoke != nil {
			f.provoke(s, number)
		}
		during = append(during, s.startChat(s.version, []string{"write"}))
		time.Sleep(cmp.Or(f.lasts, 20*time.Second) / chats)
	}
	close(s.over)
	time.Sleep(30 * time.Second)
	for range 12 {
		after = append(after, s.startChat(s.version, []string{"write", "flaky"}))
	}
	s.running.Wait()

	if s.struck() == 0 {
		t.Fatal("the fault never occurred")
	}
	for call, times := range s.writes {
		if times > 1 {
			t.Errorf("the call %s was executed %d times", call, times)
		}
	}
	wantUnharmed(t, "after the fault", after, 2*normalChat)
	if !f.reachesAll && s.rate < 0.5 {
		wantUnharmed(t, "during the fault", slices.DeleteFunc(during, func(c *chat) bool { return c.met }), 2*normalChat+time.Second)
	}
	if f.verify != nil {
		f.verify(s)
	}
}

func wantUnharmed(t testing.TB, when string, chats []*chat, limit time.Duration) {
	t.Helper()
	for _, one := range chats {
		if one.problem != "" {
			t.Errorf("%s, %s of %s met no fault, but: %s", when, one.name, one.principal, one.problem)
		}
	}
	chats = slices.DeleteFunc(chats, func(c *chat) bool { return c.delayed })
	if len(chats) < 5 {
		t.Fatalf("%s, only %d chats met no fault", when, len(chats))
	}
	t.Logf("%s, the p95 of %d chats was %s", when, len(chats), p95(chats))
	if p95(chats) > limit {
		t.Errorf("%s, the p95 exceeds %s", when, limit)
	}
}
