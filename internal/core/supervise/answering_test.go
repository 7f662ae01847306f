package supervise_test

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// answerer handles messages.ListConnections, whose tenant selects its behavior:
//
//	answer             It responds.
//	twice              It responds twice, and then also tries to fail the request.
//	answer and panic   It responds and then panics.
//	panic              It panics without a response.
//	keep               It does not respond, and adds the request to kept.
//
// It ignores any other tenant. A time.Duration makes it block for that long.
type answerer struct {
	ledger   *supervise.Ledger
	kept     []supervise.Asked
	received *atomic.Int64
	endPanic bool
}

func (c *answerer) Receive(ctx actor.Context) {
	req, asked := ctx.Message().(*messages.ListConnections)
	if !asked {
		if wait, ok := ctx.Message().(time.Duration); ok {
			time.Sleep(wait)
		}
		return
	}
	c.received.Add(1)
	name := supervise.NameOf(ctx.Sender(), req)
	switch req.GetTenant() {
	case "answer":
		c.ledger.Answer(ctx, name, responseWith(req.GetRequestId(), "answered"))
	case "twice":
		c.ledger.Answer(ctx, name, responseWith(req.GetRequestId(), "answered"))
		c.ledger.Answer(ctx, name, responseWith(req.GetRequestId(), "again"))
		c.ledger.Fail(ctx, name, failure.New(failure.KindBusy, "busy", nil))
	case "answer and panic":
		c.ledger.Answer(ctx, name, responseWith(req.GetRequestId(), "answered"))
		panic("boom")
	case "panic":
		panic("boom")
	case "keep":
		c.kept = append(c.kept, name)
	}
}

func (c *answerer) End(ctx actor.Context) {
	for _, name := range c.kept {
		c.ledger.Answer(ctx, name, responseWith(name.ID, "settled"))
	}
	if c.endPanic {
		panic("boom at the end")
	}
}

func responseWith(id, text string) proto.Message {
	return &messages.Connections{RequestId: id, Connections: []*messages.ConnectionStatus{{Id: text}}}
}

// harness is an answerer and a client that records the responses to each request.
type harness struct {
	root             *actor.RootContext
	answerer, client *actor.PID
	received         atomic.Int64

	mu      sync.Mutex
	answers map[string][]string
}

func withAnswerer(t *testing.T, endPanic bool, test func(o *harness)) {
	testenv.Bubble(t, func(*testing.T) {
		system := supervise.NewSystem(zap.NewNop())
		defer supervise.Shutdown(system)
		o := &harness{root: system.Root, answers: map[string][]string{}}
		o.client = system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if answer, ok := ctx.Message().(*messages.Connections); ok {
				text := answer.GetFailure().GetKind()
				if text == "" {
					text = answer.GetConnections()[0].GetId()
				}
				o.mu.Lock()
				defer o.mu.Unlock()
				o.answers[answer.GetRequestId()] = append(o.answers[answer.GetRequestId()], text)
			}
		}))
		o.answerer = system.Root.Spawn(supervise.Answering(zap.NewNop(), nil, func(ledger *supervise.Ledger) supervise.Answerer {
			return &answerer{ledger: ledger, received: &o.received, endPanic: endPanic}
		}, actor.WithGuardian(supervise.Guardian(supervise.Pool, supervise.Watch{Logger: zap.NewNop()}))))
		test(o)
		o.stop()
		_ = system.Root.StopFuture(o.client).Wait()
		time.Sleep(time.Second) // lets the dead-letter throttle of Proto.Actor expire
	})
}

func (o *harness) ask(id, what string) {
	o.root.RequestWithCustomSender(o.answerer, &messages.ListConnections{RequestId: id, Tenant: what}, o.client)
}

func (o *harness) stop() {
	_ = o.root.StopFuture(o.answerer).Wait()
	synctest.Wait()
}

func (o *harness) expect(t *testing.T, id string, want ...string) {
	t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if answers := o.answers[id]; !slices.Equal(answers, want) {
		t.Errorf("request %s got %v, want %v", id, answers, want)
	}
}

const closed = string(failure.KindMcpServerUnreachable)

func TestAnswering_PanicFailsRequestsBeforeRestart(t *testing.T) {
	withAnswerer(t, false, func(o *harness) {
		o.ask("kept", "keep")
		o.ask("fatal", "panic")
		o.ask("behind", "answer")
		synctest.Wait() // no time has passed: the actor is not restarted yet
		o.expect(t, "kept", "settled")
		o.expect(t, "fatal", closed)
		o.expect(t, "behind")
		time.Sleep(time.Minute)
		o.expect(t, "behind", "answered")
	})
}

func TestAnswering_NeverRespondsTwice(t *testing.T) {
	withAnswerer(t, false, func(o *harness) {
		o.ask("1", "answer and panic")
		time.Sleep(time.Minute)
		o.ask("2", "twice")
		synctest.Wait()
		o.expect(t, "1", "answered")
		o.expect(t, "2", "answered")
		o.stop()
		o.expect(t, "1", "answered")
	})
}

func TestAnswering_StopRespondsToAllPendingRequests(t *testing.T) {
	for name, endPanic := range map[string]bool{"normally": false, "with a panic": true} {
		t.Run(name, func(t *testing.T) {
			withAnswerer(t, endPanic, func(o *harness) {
				o.ask("owed", "keep")
				o.ask("forgotten", "ignore")
				synctest.Wait()
				o.root.Send(o.answerer, time.Second)
				o.ask("in the mailbox", "answer")
				o.stop()
				o.ask("too late", "answer")
				synctest.Wait()
				o.expect(t, "owed", "settled")
				o.expect(t, "forgotten", closed)
				o.expect(t, "in the mailbox", closed)
				// Proto.Actor has removed the top-level actor, and sends a dead-letter response instead.
				o.expect(t, "too late")
			})
		})
	}
}

// A parent learns of its child's end only after Proto.Actor has unregistered the child, so it may still forward a request.
func TestAnswering_StoppedChildFailsLaterRequests(t *testing.T) {
	withAnswerer(t, false, func(o *harness) {
		child := make(chan *actor.PID, 1)
		props := supervise.Answering(zap.NewNop(), nil, func(ledger *supervise.Ledger) supervise.Answerer {
			return &answerer{ledger: ledger, received: &o.received}
		})
		parent := o.root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if _, started := ctx.Message().(*actor.Started); started {
				child <- ctx.Spawn(props)
			}
		}))
		o.stop()
		o.answerer = <-child
		o.ask("in time", "answer")
		synctest.Wait()
		o.stop()
		o.ask("too late", "answer")
		synctest.Wait()
		o.expect(t, "in time", "answered")
		o.expect(t, "too late", closed)
		_ = o.root.StopFuture(parent).Wait()
	})
}

func TestAnswering_DuplicateAndSenderlessRequests(t *testing.T) {
	withAnswerer(t, false, func(o *harness) {
		o.ask("1", "keep")
		o.ask("1", "keep")
		o.root.Send(o.answerer, &messages.ListConnections{RequestId: "2", Tenant: "panic"})
		synctest.Wait()
		if received := o.received.Load(); received != 2 {
			t.Errorf("the actor received %d requests, want the two that have a sender", received)
		}
		o.stop()
		o.expect(t, "1", "settled")
		o.expect(t, "2")
	})
}

func TestAnswering_RespondsExactlyOnceUnderRandomBehavior(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		plan := rapid.SliceOfN(rapid.SampledFrom([]string{"answer", "twice", "keep", "ignore", "panic", "answer and panic", "wait", "stop"}), 1, 30).Draw(r, "plan")
		endPanic := rapid.Bool().Draw(r, "panics at its end")
		var answers map[string][]string
		asked := map[string]bool{}
		withAnswerer(t, endPanic, func(o *harness) {
			stopped := false
			for i, what := range plan {
				switch {
				case what == "wait":
					time.Sleep(3 * time.Second)
				case what == "stop" && !stopped:
					o.root.Stop(o.answerer)
					stopped = true
				case !stopped:
					id := string(rune('a' + i))
					asked[id] = true
					o.ask(id, what)
				}
			}
			o.stop()
			o.mu.Lock()
			defer o.mu.Unlock()
			answers = o.answers
		})
		for id := range asked {
			if len(answers[id]) != 1 {
				r.Fatalf("request %s got %v", id, answers[id])
			}
		}
	})
}
