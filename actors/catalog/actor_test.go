package catalog_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// source is a fake session. It responds after a delay, with the list as of the request.
type source struct {
	mu      sync.Mutex
	list    int
	delay   time.Duration
	ttl     *int64
	fail    error
	fetches int
	// streams holds the change streams. Ending one makes its Watch return.
	streams []stream
	opened  int
	offers  bool
	// watchErr, if set, keeps a stream from opening.
	watchErr error
}

type stream struct {
	changed func()
	end     context.CancelFunc
}

func (s *source) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *source) Epoch() (uint64, bool) { return 1, true }

func (s *source) ProtocolVersion() string { return "2026-07-28" }

func (s *source) Instructions() string { return "" }

func (s *source) Awaits() error { return nil }

func (s *source) ListTools(ctx context.Context, previous string, _ bool) (*messages.Listing, error) {
	s.mu.Lock()
	s.fetches++
	etag, delay, ttl, fail := fmt.Sprint(s.list), s.delay, s.ttl, s.fail
	s.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if fail != nil {
		return nil, fail
	}
	if etag == previous {
		return &messages.Listing{Etag: etag, Unchanged: true, TtlMs: ttl}, nil
	}
	return &messages.Listing{Etag: etag, TtlMs: ttl, Tools: []*messages.Tool{{Name: "list" + etag}}}, nil
}

func (s *source) Watch(ctx context.Context, opened, changed func()) (bool, error) {
	if !s.offers {
		return false, nil
	}
	var err error
	s.set(func() { err = s.watchErr })
	if err != nil {
		return true, err
	}
	own, end := context.WithCancel(ctx)
	defer end()
	s.set(func() {
		s.opened++
		s.streams = append(s.streams, stream{changed, end})
	})
	opened()
	<-own.Done()
	return true, nil
}

// change changes the list and notifies every stream.
func (s *source) change() {
	s.mu.Lock()
	s.list++
	streams := s.streams
	s.mu.Unlock()
	for _, one := range streams {
		one.changed()
	}
}

func (s *source) fetched() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fetches
}

func withCatalog(t *testing.T, s *source, deps catalog.Deps, test func(t *testing.T, ask func(fresh bool) *messages.Catalogue)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		deps.Source, deps.Logger = s, zap.NewNop()
		system := supervise.NewSystem(zap.NewNop())
		var child *actor.PID
		parent := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if _, started := ctx.Message().(*actor.Started); started {
				child = ctx.Spawn(catalog.Props(deps))
			}
		}))
		synctest.Wait()
		asked := 0
		test(t, func(fresh bool) *messages.Catalogue {
			asked++
			answer, err := system.Root.RequestFuture(child, &messages.GetCatalogue{
				RequestId: fmt.Sprint(asked), Fresh: fresh, DeadlineUnixMs: time.Now().Add(30 * time.Second).UnixMilli(),
			}, time.Hour).Result()
			if err != nil {
				t.Fatalf("request %d got no response: %v", asked, err)
			}
			return answer.(*messages.Catalogue)
		})
		if err := system.Root.StopFuture(parent).Wait(); err != nil {
			t.Error(err)
		}
		supervise.Shutdown(system)
	})
}

func name(got *messages.Catalogue) string {
	if got.GetFailure() != nil {
		return got.GetFailure().GetKind()
	}
	return got.GetSnapshot().GetTools()[0].GetName()
}

func TestCatalog_ChangesDuringFetchCauseOneRefetch(t *testing.T) {
	s := &source{offers: true}
	withCatalog(t, s, catalog.Deps{TTL: time.Hour}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
		ask(false)
		time.Sleep(10 * time.Second)
		s.set(func() { s.delay = 500 * time.Millisecond; s.ttl = new(int64(600_000)) })
		before := s.fetched()
		s.change()
		for s.fetched() == before {
			time.Sleep(10 * time.Millisecond) // a background fetch
		}
		for range 5 {
			s.change()
		}
		time.Sleep(time.Minute)
		if s.fetched() != before+2 {
			t.Errorf("5 changes during a fetch caused %d more", s.fetched()-before-1)
		}
		if got := name(ask(false)); got != "list6" {
			t.Errorf("got %s", got)
		}
		if s.fetched() != before+2 {
			t.Error("a fresh list was fetched again")
		}
	})
}

// A notification causes a fetch after a random delay, or as soon as a request arrives.
func TestCatalog_JittersBackgroundFetches(t *testing.T) {
	s := &source{offers: true}
	const spread = 10 * time.Second
	withCatalog(t, s, catalog.Deps{TTL: time.Hour, Spread: func() time.Duration { return spread }}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
		ask(false)
		moments := map[time.Duration]bool{}
		for change := 1; change <= 40; change++ {
			time.Sleep(time.Minute)
			before, began := s.fetched(), time.Now()
			s.change()
			if change%2 == 0 {
				if got := name(ask(false)); got != fmt.Sprint("list", change) || time.Since(began) != 0 {
					t.Fatalf("after change %d got %s after %s", change, got, time.Since(began))
				}
			}
			for s.fetched() == before {
				time.Sleep(100 * time.Millisecond)
			}
			if change%2 != 0 {
				moments[time.Since(began)] = true
			}
			time.Sleep(spread)
			if n := s.fetched() - before; n != 1 || time.Since(began) > 2*spread+time.Second {
				t.Fatalf("change %d was fetched %d times, within %s", change, n, time.Since(began)-spread)
			}
		}
		if len(moments) < 5 {
			t.Errorf("20 changes were fetched after %v", moments)
		}
	})
}

func TestCatalog_NeverServesStaleListAfterNotification(t *testing.T) {
	s := &source{offers: true, delay: 500 * time.Millisecond}
	withCatalog(t, s, catalog.Deps{TTL: time.Hour}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
		for want := 1; want < 20; want++ {
			ask(false)
			s.change()
			synctest.Wait()
			if got := name(ask(false)); got != fmt.Sprint("list", want) {
				t.Fatalf("after change %d, got %s", want, got)
			}
		}
	})
}

// The stream ends and cannot reopen, and the tools then change.
func TestCatalog_FetchesListOnceIfStreamNeedsLogin(t *testing.T) {
	needsLogin := failure.New(failure.KindAuthorizationRequired, "the grant has ended", nil)
	for title, test := range map[string]struct {
		before, after error
		want          string
	}{
		"the grant ends":          {nil, needsLogin, "list1"},
		"the server is down":      {nil, failure.New(failure.KindMcpServerUnreachable, "status 503", nil), "list0"},
		"the stream never opened": {needsLogin, needsLogin, "list0"},
	} {
		t.Run(title, func(t *testing.T) {
			s := &source{offers: true, watchErr: test.before}
			withCatalog(t, s, catalog.Deps{TTL: 24 * time.Hour}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
				time.Sleep(time.Minute)
				s.set(func() {
					s.watchErr = test.after
					for _, open := range s.streams {
						open.end()
					}
					s.streams = nil
				})
				for range 2 {
					s.change()
					time.Sleep(5 * time.Minute)
					if got := name(ask(false)); got != test.want {
						t.Errorf("got %s, want %s", got, test.want)
					}
				}
			})
		})
	}
}

func TestCatalog_CachesListForClampedServerTTL(t *testing.T) {
	for name, test := range map[string]struct {
		server *int64
		lives  time.Duration
	}{
		"default":               {nil, 5 * time.Minute},
		"set by the server":     {new(int64(20_000)), 20 * time.Second},
		"at least a second":     {new(int64(0)), time.Second},
		"at most an hour":       {new(int64(1 << 50)), time.Hour},
		"never a negative time": {new(int64(-5)), time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s := &source{ttl: test.server}
			withCatalog(t, s, catalog.Deps{TTL: 5 * time.Minute}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
				if got := ask(false).GetSnapshot().GetTtlMs(); got != test.lives.Milliseconds() {
					t.Errorf("TTL = %d ms", got)
				}
				before := s.fetched()
				ask(false)
				if s.fetched() != before {
					t.Error("a fresh list was fetched again")
				}
				// Without further requests, the list is refreshed in the background at most once.
				time.Sleep(10 * test.lives)
				if more := s.fetched() - before; more > 1 {
					t.Errorf("an unused list was fetched %d times", more)
				}
				before = s.fetched()
				ask(false)
				if s.fetched() != before+1 {
					t.Error("an old list was not fetched again")
				}
			})
		})
	}
}

func TestCatalog_ReopensStreamAndRefetches(t *testing.T) {
	s := &source{offers: true}
	withCatalog(t, s, catalog.Deps{TTL: time.Hour}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
		ask(false)
		time.Sleep(time.Minute)
		for round := 1; round < 5; round++ {
			s.set(func() {
				s.list++ // unannounced: the stream is gone
				s.streams[len(s.streams)-1].end()
			})
			time.Sleep(3 * time.Minute)
			opened := 0
			s.set(func() { opened = s.opened })
			if opened != round+1 {
				t.Fatalf("after %d ends the stream was opened %d times", round, opened)
			}
			if got := name(ask(false)); got != fmt.Sprint("list", round) {
				t.Errorf("after the gap, got %s", got)
			}
		}
	})
}

// Proxies close a silent stream after a minute or less. The catalog reopens it, but refetches the list only on
// demand.
func TestCatalog_StreamReconnectsDoNotRefetchUnusedList(t *testing.T) {
	s := &source{offers: true}
	withCatalog(t, s, catalog.Deps{TTL: time.Hour}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
		ask(false)
		time.Sleep(time.Minute)
		ask(false)
		before := s.fetched()
		const cuts = 20
		for range cuts {
			s.set(func() { s.streams[len(s.streams)-1].end() })
			time.Sleep(55 * time.Second)
		}
		opened := 0
		s.set(func() { opened = s.opened })
		if lists := s.fetched() - before; lists > 1 || opened != cuts+1 {
			t.Errorf("after %d cuts the stream was opened %d times, and %d lists were fetched", cuts, opened, lists)
		}
		s.set(func() { s.list++ }) // without a notification
		s.set(func() { s.streams[len(s.streams)-1].end() })
		time.Sleep(time.Minute)
		if got := name(ask(false)); got != "list1" {
			t.Errorf("after the cuts, got %s", got)
		}
	})
}

func TestCatalog_ReportsFailureAndRetriesOnNextRequest(t *testing.T) {
	s := &source{fail: failure.New(failure.KindMcpResponseTooLarge, "too large", nil)}
	withCatalog(t, s, catalog.Deps{TTL: time.Hour}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
		for range 3 {
			if got := name(ask(false)); got != string(failure.KindMcpResponseTooLarge) {
				t.Errorf("got %s", got)
			}
		}
		s.set(func() { s.fail = nil })
		if got := name(ask(false)); got != "list0" {
			t.Errorf("got %s", got)
		}
		s.set(func() { s.delay = time.Hour })
		if got := name(ask(true)); got != string(failure.KindMcpServerUnreachable) {
			t.Errorf("a server that does not respond: got %s", got)
		}
	})
}

func TestCatalog_VersionIncreasesOnlyOnChange(t *testing.T) {
	s := &source{}
	withCatalog(t, s, catalog.Deps{TTL: time.Hour}, func(t *testing.T, ask func(bool) *messages.Catalogue) {
		first := ask(true).GetSnapshot()
		same := ask(true).GetSnapshot()
		s.change()
		next := ask(true).GetSnapshot()
		if first.GetVersion() != same.GetVersion() || next.GetVersion() != first.GetVersion()+1 || len(same.GetTools()) != 1 {
			t.Errorf("versions are %d, %d, %d", first.GetVersion(), same.GetVersion(), next.GetVersion())
		}
	})
}
