package runs_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/secret"
)

// paced is like [programmer], but a script can delay a turn until a stage of the failover. See [commands] for the rest of
// the notation.
//
//	crm__read;<crm__write   "<" makes the model wait until replication has stopped, and then call crm__write.
//	crm__read;>crm__write   ">" makes it wait until the standby has been promoted.
type paced struct {
	lagging, promoted chan struct{}
	// waiting is the marker of the latest turn that had one.
	waiting atomic.Int32
}

func (p *paced) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	turns, turn := strings.Split(request.Messages[0].Text, ";"), 0
	for _, message := range request.Messages {
		if message.Role == model.RoleAssistant {
			turn++
		}
	}
	for marker, event := range map[rune]chan struct{}{'<': p.lagging, '>': p.promoted} {
		if turn < len(turns) && strings.HasPrefix(turns[turn], string(marker)) {
			p.waiting.Store(marker)
			select {
			case <-event:
			case <-ctx.Done():
				return model.Response{}, ctx.Err()
			}
		}
	}
	for i := range turns {
		turns[i] = strings.TrimLeft(turns[i], "<>")
	}
	request.Messages = slices.Clone(request.Messages)
	request.Messages[0].Text = strings.Join(turns, ";")
	return programmer{}.Generate(ctx, request, onText)
}

// slowToNotice is a store whose polls wait while it is paused, so that a test can act first after a failover.
type slowToNotice struct {
	*postgres.Store
	paused atomic.Bool
}

func (s *slowToNotice) wait(ctx context.Context) {
	for s.paused.Load() && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
}

func (s *slowToNotice) ServerID(ctx context.Context) (int64, error) {
	s.wait(ctx)
	return s.Store.ServerID(ctx)
}

func (s *slowToNotice) AdminHead(ctx context.Context, known string) (int64, string, bool, error) {
	s.wait(ctx)
	return s.Store.AdminHead(ctx, known)
}

// survivor is a process with its own database, which lives through the failover.
type survivor struct {
	treeFixture
	model *paced
	store *postgres.Store
	slow  *slowToNotice
	logs  *observer.ObservedLogs
	run   *psych.Run
	token secret.Text

	// neighbour is a second process on the same database.
	neighbour *survivor

	queued       string
	noticedAfter time.Time
}

// failoverCase has a step for each phase. The standby has only what before wrote.
type failoverCase struct {
	approvals, programs, slow bool
	// neighbour adds a second process, whose model has the same pace and which notices the failover without delay.
	neighbour       bool
	before, lagging func(*survivor)
	// first runs after the promotion, before the model continues.
	first func(*survivor)
	after func(*survivor)
}

func (s *survivor) lostRecords() int64 { return bridge.Engine(s.Runtime).Commits.Lost() }

func (s *survivor) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// reconnect waits until the process has reached the new primary. Until then, it rejects administrative requests at once if
// the failover took more than two seconds.
func (s *survivor) reconnect() {
	s.t.Helper()
	_, err := s.store.ServerID(s.t.Context())
	s.must(err)
}

func (s *survivor) reach(marker rune) {
	harness.Eventually(s.t, "the turn marked "+string(marker), func() bool { return s.model.waiting.Load() == marker })
}

func startUntilLag(input string) func(*survivor) {
	return func(s *survivor) {
		s.run = s.start(input)
		s.reach('<')
	}
}

func complete(s *survivor)      { s.wait(s.run, journal.StateCompleted) }
func reachFailover(s *survivor) { s.reach('>') }

// awaitLoss waits until the loss is logged and counted.
func (s *survivor) awaitLoss(action string) {
	s.t.Helper()
	harness.Eventually(s.t, "the log of a loss with the action "+action, func() bool {
		return s.lostRecords() > 0 && s.logs.FilterField(zap.String("run", s.run.ID())).FilterField(zap.String("action", action)).Len() == 1
	})
}

func (s *survivor) expectWrites(want int32) {
	s.t.Helper()
	if got := s.server.Writes.Load(); got != want {
		s.t.Errorf("the server received %d writes, want %d", got, want)
	}
}

func (s *survivor) expectNamed(err error, calls ...string) {
	s.t.Helper()
	for _, call := range calls {
		if failure.KindOf(err) != failure.KindOutcomeUnknown || !strings.Contains(err.Error(), "crm__write (call "+call) {
			s.t.Errorf("the error does not name the call %s: %v", call, err)
		}
	}
}

// failsNaming checks that the Run has failed without another write, and that its error names the lost calls.
func failsNaming(writes int32, calls ...string) func(*survivor) {
	return func(s *survivor) {
		s.awaitLoss("failed")
		result, err := s.Runs().Get(s.t.Context(), s.run.ID())
		if result.State != journal.StateFailed {
			s.t.Errorf("the run is %q, want failed", result.State)
		}
		s.expectNamed(err, calls...)
		s.expectWrites(writes)
	}
}

func (s *survivor) ends(want journal.RunState) {
	s.t.Helper()
	if result, err := s.Wait(harness.Timeout(s.t, time.Minute), s.run.ID()); result.State != want {
		s.t.Errorf("the run is %q (%v), want %q", result.State, err, want)
	}
}

func (s *survivor) records() []journal.Record {
	records, err := s.store.Read(s.t.Context(), s.run.ID(), 0)
	s.must(err)
	return records
}

var failoverCases = map[string]failoverCase{
	"executing": {before: startUntilLag("crm__write;<crm__write;crm__write;>crm__write"), lagging: reachFailover, after: func(s *survivor) {
		_, err := s.run.Wait(harness.Timeout(s.t, time.Minute))
		s.expectNamed(err, "c1 0", "c2 0")
		failsNaming(3, "c1 0", "c2 0")(s)
	}},
	"finished":                 {before: startUntilLag("<crm__write;crm__write"), lagging: complete, after: failsNaming(2, "c0 0", "c1 0")},
	"sub-agent":                {before: startUntilLag("child:<crm__write"), lagging: complete, after: failsNaming(1, "c0 0 of run")},
	"sub-agents lost entirely": {before: startUntilLag("<child:leaf:crm__write"), lagging: complete, after: failsNaming(1, "c0 0 of run")},
	"program":                  {programs: true, before: startUntilLag("<await crm__write()"), lagging: complete, after: failsNaming(1, "p")},
	"approved while suspended": {
		approvals: true,
		before: func(s *survivor) {
			s.run = s.start("crm__write")
			s.wait(s.run, psych.StateSuspended)
		},
		lagging: func(s *survivor) {
			s.must(s.Runs().Approve(s.t.Context(), s.run.ID(), "c0 0", "ann"))
			s.resume(s.run.ID(), journal.StateCompleted)
		},
		after: func(s *survivor) {
			failsNaming(1, "c0 0")(s)
			state, err := journal.Fold(slices.Values(s.records()))
			if s.must(err); state.Call("c0 0").Finished.Outcome != journal.OutcomeUnknown {
				s.t.Errorf("the outcome is %s, want unknown", state.Call("c0 0").Finished.Outcome)
			}
		},
	},
	"only reads": {before: startUntilLag("crm__write;<crm__read;>stop"), lagging: reachFailover, after: func(s *survivor) {
		s.awaitLoss("continues")
		s.ends(journal.StateCompleted)
		s.expectWrites(1)
	}},
	"cancelled": {
		before: startUntilLag("<crm__read;>crm__write"),
		lagging: func(s *survivor) {
			s.reach('>')
			s.run.Cancel()
			s.wait(s.run, journal.StateAborted)
		},
		after: func(s *survivor) {
			s.awaitLoss("cancelled")
			s.ends(journal.StateAborted)
			s.expectWrites(0)
		},
	},
	"lost entirely": {
		lagging: func(s *survivor) {
			var err error
			s.run, err = s.Start(s.t.Context(), harness.Acme, s.version, "crm__write", psych.Key("order 7"))
			s.must(err)
			complete(s)
		},
		after: func(s *survivor) {
			_, err := s.Start(s.t.Context(), harness.Acme, s.version, "crm__write", psych.Key("order 7"))
			s.expectNamed(err, "c0 0")
			s.awaitLoss("vanished")
			s.expectWrites(1)
		},
	},
	"deleted": {
		before: func(s *survivor) {
			var err error
			s.run, err = s.Start(s.t.Context(), harness.Acme, s.version, "crm__write", psych.Key("order 7"))
			s.must(err)
			complete(s)
			s.must(s.Runs().Delete(s.t.Context(), s.run.ID(), "ann"))
		},
		after: func(s *survivor) {
			s.wait(s.start("stop"), journal.StateCompleted) // it waits for the check
			if len(s.records()) > 0 || s.lostRecords() > 0 {
				s.t.Errorf("a deleted run has %d records, and %d count as lost", len(s.records()), s.lostRecords())
			}
			again, err := s.Start(s.t.Context(), harness.Acme, s.version, "stop", psych.Key("order 7"))
			s.must(err)
			s.wait(again, journal.StateCompleted)
		},
	},
	"another owner has written as many records": {
		slow: true, before: startUntilLag("<crm__write;>crm__write"), lagging: reachFailover,
		first: func(s *survivor) {
			_, err := s.store.Renew(s.t.Context(), "other", time.Hour)
			s.must(err)
			const lost = 4 // the response, the call's start and outcome, and the next turn
			seq, claims := int64(len(s.records())), slices.Repeat([]journal.Entry{journal.RunContinued{Owner: "other"}}, lost)
			s.must(s.store.Append(s.t.Context(), s.run.ID(), seq, storetest.Numbered(s.run.ID(), seq, claims...)))
		},
		after: func(s *survivor) {
			s.awaitLoss("none")
			if records := s.records(); records[len(records)-1].Entry != (journal.RunContinued{Owner: "other"}) || s.lostRecords() != 4 {
				s.t.Errorf("the log ends with %+v, and %d records count as lost", records[len(records)-1], s.lostRecords())
			}
			s.expectWrites(1)
		},
	},
	"two processes": {
		neighbour: true, before: startBoth, lagging: bothReachFailover,
		after: func(s *survivor) {
			failsNaming(2, "c1 0")(s)
			failsNaming(2, "c1 0")(s.neighbour)
		},
	},
	"two processes, and one erases the other's run": {
		neighbour: true, slow: true, before: startBoth, lagging: bothReachFailover,
		first: func(s *survivor) {
			s.neighbour.reconnect()
			s.must(s.neighbour.Admin().StartErasure(s.t.Context(), harness.Acme))
		},
		after: func(s *survivor) {
			failsNaming(2, "c1 0")(s.neighbour)
			s.expectErased()
		},
	},
	"two processes, and the erasure is lost": {
		neighbour: true, before: startBoth,
		lagging: func(s *survivor) {
			bothReachFailover(s)
			s.must(s.neighbour.Admin().StartErasure(s.t.Context(), harness.Acme))
			s.expectErased()
		},
		after: func(s *survivor) {
			failsNaming(2, "c1 0")(s)
			failsNaming(2, "c1 0")(s.neighbour)
			s.must(s.neighbour.Admin().StartErasure(s.t.Context(), harness.Acme))
			s.expectErased()
		},
	},
	"claims wait for the other processes": {
		slow: true, before: func(s *survivor) {
			var err error
			s.queued, err = s.Admit(s.t.Context(), harness.Acme, s.version, "stop")
			s.must(err)
		},
		first: func(s *survivor) { s.noticedAfter = time.Now() },
		after: func(s *survivor) {
			if s.resume(s.queued, journal.StateCompleted); time.Since(s.noticedAfter) < 3*time.Second {
				s.t.Errorf("a run was claimed %s after the failover", time.Since(s.noticedAfter))
			}
		},
	},
	"reused revision": {
		slow:   true,
		before: func(s *survivor) { s.token = s.createToken("leaked") },
		lagging: func(s *survivor) {
			s.createToken("lost")
			s.must(s.authenticate())
		},
		first: func(s *survivor) {
			other := harness.Start(s.t, psych.Options{Store: s.store})
			s.must(other.Admin().RevokeToken(s.t.Context(), "acme", "leaked", ""))
		},
		after: func(s *survivor) {
			harness.Eventually(s.t, "the rejection of the revoked token", func() bool {
				_, unknown := errors.AsType[*access.Unknown](s.authenticate())
				return unknown
			})
		},
	},
}

// startBoth starts a Run in each process, for different principals. Each loses its second write.
func startBoth(s *survivor) {
	const input = "crm__write;<crm__write;>crm__write"
	startUntilLag(input)(s)
	var err error
	s.neighbour.run, err = s.neighbour.Start(s.t.Context(), messages.Scope{Tenant: "acme", Principal: "bob"}, s.neighbour.version, input)
	s.must(err)
	s.neighbour.reach('<')
}

func bothReachFailover(s *survivor) {
	s.reach('>')
	s.neighbour.reach('>')
}

// expectErased finishes an erasure, and checks that it has removed the Run, without another write, and not the neighbour's.
func (s *survivor) expectErased() {
	s.t.Helper()
	s.must(s.neighbour.Admin().FinishErasure(harness.Timeout(s.t, time.Minute), harness.Acme))
	if _, err := s.run.Wait(harness.Timeout(s.t, time.Minute)); err == nil || errors.Is(err, context.DeadlineExceeded) {
		s.t.Errorf("the erased run's handle returned %v", err)
	}
	if erased, kept := len(s.records()), len(s.neighbour.records()); erased > 0 || kept == 0 {
		s.t.Errorf("the erased run has %d records, and the other %d", erased, kept)
	}
	s.expectWrites(2)
}

func (s *survivor) createToken(name string) secret.Text {
	_, value, err := s.Admin().CreateToken(s.t.Context(), "acme", admin.Token{Name: name, Principal: "ann"})
	s.must(err)
	return value
}

func (s *survivor) authenticate() error {
	_, err := s.Authenticator(nil).Authenticate(s.t.Context(), s.token.Reveal())
	return err
}

func newSurvivor(t *testing.T, c failoverCase, url string) *survivor {
	store, err := postgres.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	core, logs := observer.New(zap.InfoLevel)
	t.Cleanup(func() {
		if t.Failed() {
			for _, entry := range logs.All() {
				t.Log(entry.Time.Format(time.StampMilli), entry.Message, entry.ContextMap())
			}
		}
	})
	s := &survivor{
		model: &paced{lagging: make(chan struct{}), promoted: make(chan struct{})}, store: store, slow: &slowToNotice{Store: store}, logs: logs,
	}
	options := psych.Options{Store: store, Logger: zap.New(core)}
	if c.slow {
		options.Store = s.slow
	}
	if !c.approvals {
		options.Approvals = harness.NoApprovals
	}
	if !c.programs {
		s.treeFixture = newFixtureWithModel(t, s.model, options, nil)
		return s
	}
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	options.Sandbox = box
	s.treeFixture = newFixtureWithModel(t, s.model, options, harness.WithPrograms(nil))
	return s
}

// All cases share one failover, so their subtests advance together.
func TestFailover_LostCommitsAreNotRepeated(t *testing.T) {
	primary := postgrestest.Start(t)
	standby := primary.Standby()
	var replicated, written, finished sync.WaitGroup
	defer finished.Wait()
	lagging, promoted := make(chan struct{}), make(chan struct{})
	for name, c := range failoverCases {
		url := standby.Both(primary.Database())
		replicated.Add(1)
		written.Add(1)
		finished.Go(func() {
			isReplicated, isWritten := sync.OnceFunc(replicated.Done), sync.OnceFunc(written.Done)
			defer isReplicated()
			defer isWritten()
			t.Run(name, func(t *testing.T) {
				s := newSurvivor(t, c, url)
				if c.neighbour {
					s.neighbour = newSurvivor(t, failoverCase{}, url)
					s.neighbour.model.lagging, s.neighbour.model.promoted = s.model.lagging, s.model.promoted
				}
				step := func(do func(*survivor)) {
					if do != nil {
						do(s)
					}
				}
				step(c.before)
				isReplicated()
				<-lagging
				close(s.model.lagging)
				step(c.lagging)
				s.slow.paused.Store(true)
				defer s.slow.paused.Store(false)
				isWritten()
				<-promoted
				step(c.first)
				close(s.model.promoted)
				s.slow.paused.Store(false)
				step(c.after)
			})
		})
	}
	startLag := sync.OnceFunc(func() { close(lagging) })
	defer startLag()
	defer close(promoted)
	replicated.Wait()
	standby.Disconnect()
	startLag()
	written.Wait()
	primary.Crash()
	standby.Promote()
}
