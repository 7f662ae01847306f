package servers_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/ratelimited"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// These rows of [partialFaults] trigger a protection, which must not outlast its cause.

// deadBackend is a gateway with one dead backend. That backend's tool fails, and so does each listing.
func deadBackend(name string, failListing func(*site, *mcptest.Exchange)) partialFault {
	return partialFault{
		name: name,
		arrange: func(s *site) {
			s.serve(mcptest.Cache(time.Hour, "private"))
			s.breakFlaky(failWith(http.StatusInternalServerError))
		},
		provoke: func(s *site, number int) {
			if number == 0 {
				s.cacheLists()
				s.breakAll("tools/list", func(x *mcptest.Exchange) { failListing(s, x) })
			}
			callFlaky(s, number)
		},
	}
}

// failingCalls is a gateway that lists the tools of a dead backend.
func failingCalls() partialFault {
	return partialFault{
		name:       "the list works, but every call returns 500",
		reachesAll: true,
		arrange: func(s *site) {
			s.serve()
			s.breakAll("tools/call", failWith(http.StatusInternalServerError))
		},
		verify: func(s *site) { s.wantUnknownPerUser(10 + 20/5) },
	}
}

// crashedDeployment leaves 20 Runs in the store whose first owner and its successor have both died during a model
// request. That request takes 20 seconds.
func crashedDeployment() partialFault {
	const runs = 20
	return partialFault{
		name: "a deployment's new process crashes",
		arrange: func(s *site) {
			s.serve()
			s.options.Store = harness.NewStore(s.t)
			s.options.Lease = 6 * time.Second
			s.modelFail = func(chat string) error {
				if chat == "interrupted" {
					s.strikes()
					time.Sleep(20 * time.Second)
				}
				return nil
			}
			for i := range runs {
				storeTwiceCrashed(s, fmt.Sprint("interrupted-", i))
			}
		},
		verify: func(s *site) {
			for i := range runs {
				records, err := s.options.Store.Read(s.t.Context(), fmt.Sprint("interrupted-", i), 0)
				check(s.t, err)
				last := records[len(records)-1].Entry
				if end, _ := last.(journal.RunFinished); end.State != journal.StateCompleted {
					s.t.Errorf("the last record of Run %d is %#v", i, last)
				}
			}
		},
	}
}

func storeTwiceCrashed(s *site, id string) {
	version := harness.Agent(s.t, nil)
	started := journal.RunStarted{
		Spec:       version.Name(),
		Version:    version.Hash(),
		Definition: version.Canonical(),
		Scope:      harness.Acme,
		Input:      "[]\ninterrupted",
		Owner:      "old",
	}
	var records []journal.Record
	for i, entry := range []journal.Entry{started, journal.TakeoverStarted{Owner: "new", Attempt: 1}, journal.RunContinued{Owner: "new"}} {
		records = append(records, journal.Record{RunID: id, Seq: int64(i) + 1, At: time.Now().UTC(), Entry: entry})
	}
	check(s.t, s.options.Store.Append(s.t.Context(), id, 0, records))
}

// providerIncident has the model reject 80% of its requests for three minutes, and then 15%. The chats must recover while
// those rejections continue.
func providerIncident() partialFault {
	return partialFault{
		name:       "the model rejects 80% and then 15%",
		lasts:      12 * time.Minute,
		reachesAll: true,
		arrange: func(s *site) {
			s.serve()
			s.setRate(0.8)
			time.AfterFunc(3*time.Minute, func() { s.setRate(0.15) })
			s.modelFail = func(chat string) error {
				if !s.draws() {
					return nil
				}
				s.meet(chat)
				rejection := provider.ParseRejection(http.StatusTooManyRequests, nil)
				return failure.New(failure.KindModelError, "the model returned 429", &model.Unavailable{Err: rejection})
			}
		},
		provoke: func(s *site, _ int) {
			for range 15 {
				s.startChat(s.version)
			}
		},
		verify: func(s *site) {
			last := slices.Clone(s.chats[len(s.chats)-100:])
			wantUnharmed(s.t, "in the last minute", slices.DeleteFunc(last, func(c *chat) bool { return c.met }), 10*time.Second)
		},
	}
}

// interruptedRepair has another agent use a model that rejects its output limit without a reason, and that responds to every
// fourth request with 429.
func interruptedRepair() partialFault {
	return partialFault{
		name: "429 interrupts the repair of a request",
		arrange: func(s *site) {
			s.serve()
			s.options.Store = harness.NewStore(s.t)
			working := &ratelimited.Provider{PerSecond: 100, Burst: 100}
			var requests atomic.Int64
			strict := nettest.NewServer(s.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case requests.Add(1)%4 == 0 && s.strikes():
					w.WriteHeader(http.StatusTooManyRequests)
				case strings.Contains(bodyOf(r), ":20000"):
					http.Error(w, `{"error":{"message":"Bad request."}}`, http.StatusBadRequest)
				default:
					working.ServeHTTP(w, r)
				}
			}))
			s.t.Cleanup(strict.Close)
			s.options.Models = map[string]psych.Model{"strict": psych.OpenAI(strict.URL, nil)}
		},
		provoke: func(s *site, number int) {
			if number == 0 {
				settings := spec.Model{Endpoint: "strict", Model: "m", MaxOutputTokens: 20_000}
				s.startChat(harness.Agent(s.t, func(agent *spec.Spec) { agent.Model = settings }))
			}
		},
		verify: func(s *site) {
			if repaired := s.chats[0]; repaired.problem != "" || repaired.took > 15*time.Second {
				s.t.Errorf("after %s, the repaired chat's problem is %q", repaired.took, repaired.problem)
			}
		},
	}
}
