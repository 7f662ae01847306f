package supervise_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// parent supervises one child, which panics on any string message.
type parent struct {
	supervise.Restarts
	work  *async.Group
	child *actor.PID
	seen  *log
}

// log records the child's lifecycle.
type log struct {
	mu      sync.Mutex
	started []time.Time
	gaveUp  int
	ended   int
	events  []supervision.Event
}

func (l *log) note(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// observe records an event and then panics, which must be harmless.
func (l *log) observe(event supervision.Event) {
	l.note(func() { l.events = append(l.events, event) })
	panic("in the observer")
}

func (l *log) summary() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprintf("started %d, given up %d, ended %d", len(l.started), l.gaveUp, l.ended)
}

func (l *log) lastStart() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.started[len(l.started)-1]
}

func (p *parent) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		p.work = async.NewGroup(ctx, 1)
		p.Supervise(supervise.Watch{Logger: zap.NewNop(), Observe: p.seen.observe}, p.work.After,
			func(*actor.PID, any) { p.seen.note(func() { p.seen.gaveUp++ }) })
		p.child = ctx.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			switch ctx.Message().(type) {
			case *actor.Started:
				p.seen.note(func() { p.seen.started = append(p.seen.started, time.Now()) })
			case string:
				panic("boom")
			}
		}))
	case *actor.Stopping:
		p.work.Close()
	case *actor.Terminated:
		p.Ended(message.GetWho())
		p.seen.note(func() { p.seen.ended++ })
	case string:
		switch message {
		case "stop":
			p.Stop(ctx, p.child)
		case "stop the supervisor":
			ctx.Stop(ctx.Self())
		default:
			ctx.Send(p.child, message)
		}
	case *async.Done:
		if own, current := p.work.Take(message); current {
			p.Restart(ctx, own.(supervise.RestartDue))
		}
	}
}

func withParent(t *testing.T, test func(t *testing.T, send func(string), seen *log)) {
	testenv.Bubble(t, func(t *testing.T) {
		system := supervise.NewSystem(zap.NewNop())
		defer supervise.Shutdown(system)
		seen := &log{}
		pid := system.Root.Spawn(actor.PropsFromProducer(func() actor.Actor { return &parent{seen: seen} }))
		synctest.Wait()
		test(t, func(text string) { system.Root.Send(pid, text); synctest.Wait() }, seen)
		_ = system.Root.StopFuture(pid).Wait()
		time.Sleep(time.Minute) // lets the dead-letter throttle of Proto.Actor expire
	})
}

func (l *log) expect(t *testing.T, started, gaveUp, ended int) {
	t.Helper()
	if got, want := l.summary(), fmt.Sprintf("started %d, given up %d, ended %d", started, gaveUp, ended); got != want {
		t.Errorf("the child was %s, want %s", got, want)
	}
}

func TestRestarts_BacksOffThenStopsFailingChild(t *testing.T) {
	withParent(t, func(t *testing.T, send func(string), seen *log) {
		const tolerated = 8
		for failed := range tolerated {
			bound := min(50*time.Millisecond<<failed, 10*time.Second)
			before := time.Now()
			send("panic")
			time.Sleep(bound)
			synctest.Wait()
			seen.expect(t, failed+2, 0, 0)
			if wait := seen.lastStart().Sub(before); wait < bound/10 {
				t.Errorf("after %d failures the child came back after %s", failed+1, wait)
			}
		}
		send("panic")
		seen.expect(t, tolerated+1, 1, 1)
		seen.note(func() {
			for i, event := range seen.events {
				failures, want := i/2+1, supervision.Restart
				switch {
				case i == 2*tolerated:
					want = supervision.GiveUp
				case i%2 == 1:
					failures, want = 0, supervision.Restarted
				}
				if event.Decision != want || event.Failures != failures || (event.Wait > 0) != (want == supervision.Restart) ||
					(event.Reason == "boom") == (want == supervision.Restarted) {
					t.Errorf("event %d is %+v", i, event)
				}
			}
			if len(seen.events) != 2*tolerated+1 {
				t.Errorf("%d events were reported", len(seen.events))
			}
		})
	})
}

func TestRestarts_IgnoresOldFailures(t *testing.T) {
	withParent(t, func(t *testing.T, send func(string), seen *log) {
		for range 50 {
			send("panic")
			time.Sleep(20 * time.Second)
		}
		seen.expect(t, 51, 0, 0)
	})
}

func TestRestarts_ChildStoppedDuringBackoffStaysStopped(t *testing.T) {
	withParent(t, func(t *testing.T, send func(string), seen *log) {
		send("panic")
		send("stop")
		time.Sleep(time.Minute)
		seen.expect(t, 1, 0, 1)
	})
}

func TestRestarts_NoRestartAfterSupervisorStops(t *testing.T) {
	withParent(t, func(t *testing.T, send func(string), seen *log) {
		send("panic")
		send("stop the supervisor")
		time.Sleep(time.Minute)
		seen.expect(t, 1, 0, 1)
		seen.note(func() {
			if len(seen.events) != 1 || seen.events[0].Decision != supervision.Restart {
				t.Errorf("events = %+v, want one restart that is scheduled and never performed", seen.events)
			}
		})
	})
}

func TestBackoff_GrowsUpToCap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := time.Duration(rapid.IntRange(1, 1000).Draw(t, "base")) * time.Millisecond
		backoff := supervise.Backoff{Base: base, Cap: base * time.Duration(rapid.IntRange(1, 1000).Draw(t, "cap"))}
		n := rapid.IntRange(1, 1_000_000).Draw(t, "n")
		bound := backoff.Cap
		if n < 30 {
			bound = min(bound, base<<(n-1))
		}
		if wait := backoff.Wait(n); wait < bound/10 || wait > bound {
			t.Fatalf("failure %d waits %s of at most %s", n, wait, bound)
		}
	})
}

func TestNewSystem_NeverLogsMessageContents(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		core, logs := observer.New(zap.DebugLevel)
		system := supervise.NewSystem(zap.New(core))
		defer supervise.Shutdown(system)
		gone := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if _, ok := ctx.Message().(*messages.CallTool); ok {
				panic("boom")
			}
		}))
		secret := &messages.CallTool{CallId: "c", Arguments: []byte(`{"password":"hunter2"}`)}
		system.Root.Send(gone, secret)
		_ = system.Root.StopFuture(gone).Wait()
		system.Root.Send(gone, secret)
		_, _ = system.Root.RequestFuture(gone, secret, time.Second).Result()
		time.Sleep(time.Second) // lets the dead-letter throttle of Proto.Actor expire
		system.Logger().With("message", secret).WithGroup("g").Error("it failed", "message", secret)
		entries := logs.All()
		for _, entry := range entries {
			if text := entry.Message; strings.Contains(text, "hunter2") || len(entry.Context) != 0 {
				t.Errorf("a message was logged: %q %v", text, entry.Context)
			}
		}
		if len(entries) != 1 || entries[0].Message != "Proto.Actor: it failed" {
			t.Errorf("logged %v", entries)
		}
	})
}
