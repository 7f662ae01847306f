package carrier_test

import (
	"fmt"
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

	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// recorder is an actor that records each message as its type and its request ID, such as "Taken 1". An empty response is
// recorded as "Answered 1 without content".
type recorder struct {
	mu       sync.Mutex
	received []string
	last     *actor.PID
}

func (n *recorder) Receive(ctx actor.Context) {
	message, ok := ctx.Message().(proto.Message)
	if _, system := ctx.Message().(actor.SystemMessage); !ok || system {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	word := string(message.ProtoReflect().Descriptor().Name())
	switch one := message.(type) {
	case messages.Question:
		word += " " + one.QuestionID()
	case interface{ GetId() string }:
		word += " " + one.GetId()
	}
	if from, is := message.(*messages.Answered); is && from.GetContent() == nil {
		word += " without content"
	}
	n.received = append(n.received, word)
	n.last = ctx.Sender()
}

// expect checks the messages received since the last check.
func (n *recorder) expect(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Equal(n.received, want) {
		t.Errorf("got %q, want %q", n.received, want)
	}
	n.received = nil
}

// harness is a carrier between a fake router and a fake pool.
type harness struct {
	system             *actor.ActorSystem
	carrier            *actor.PID
	router, pool       *recorder
	routerPID, poolPID *actor.PID
	lapsed             atomic.Bool
}

func withCarrier(t *testing.T, middleware actor.ReceiverMiddleware, test func(t *testing.T, s *harness)) {
	testenv.Bubble(t, func(t *testing.T) {
		s := &harness{system: supervise.NewSystem(zap.NewNop()), router: &recorder{}, pool: &recorder{}}
		root := s.system.Root
		s.routerPID = root.Spawn(actor.PropsFromProducer(func() actor.Actor { return s.router }))
		s.poolPID = root.Spawn(actor.PropsFromProducer(func() actor.Actor { return s.pool }))
		deps := carrier.Deps{
			Pool: s.poolPID, Self: "n0-1", Owns: func(string) bool { return true }, Valid: func() bool { return !s.lapsed.Load() },
			Epoch: func() int64 { return 7 }, Clock: time.Now, Logger: zap.NewNop(),
		}
		if middleware != nil {
			deps.Middleware = append(deps.Middleware, middleware)
		}
		s.carrier = root.Spawn(carrier.Props(deps))
		test(t, s)
		for _, one := range []*actor.PID{s.carrier, s.routerPID, s.poolPID} {
			if err := root.StopFuture(one).Wait(); err != nil {
				t.Error(err)
			}
		}
		supervise.Shutdown(s.system)
		time.Sleep(time.Second) // lets the dead-letter throttle of Proto.Actor expire
	})
}

func (s *harness) send(message any) {
	s.system.Root.RequestWithCustomSender(s.carrier, message, s.routerPID)
}

func callOf(t *testing.T, id string, repeatable bool) *messages.Carry {
	t.Helper()
	key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme"}, "https://mcp.example.com/", messages.TransportHTTP, "")
	if err != nil {
		t.Fatal(err)
	}
	return &messages.Carry{Id: id, To: "n0-1", From: "n1-1", Content: &messages.Carry_CallTool{
		CallTool: &messages.CallTool{CallId: "original ID", Target: &messages.Target{Key: key.Message()}, Repeatable: repeatable},
	}}
}

func (s *harness) load(t *testing.T, want int) {
	t.Helper()
	if got, err := supervise.Ask(t.Context(), s.system.Root, s.carrier, carrier.Load{}); err != nil || got != want {
		t.Errorf("%v are open (%v), want %d", got, err, want)
	}
}

func TestCarrier_StoresResponseUntilAcknowledged(t *testing.T) {
	withCarrier(t, nil, func(t *testing.T, s *harness) {
		s.send(callOf(t, "1", false))
		s.router.expect(t, "Taken 1")
		s.pool.expect(t, "CallTool 1")
		s.load(t, 1)
		if !s.pool.last.Equal(s.carrier) {
			t.Errorf("the pool's sender is %v", s.pool.last)
		}
		s.system.Root.Send(s.carrier, &messages.CallDone{CallId: "1"})
		s.router.expect(t, "Answered 1")
		s.load(t, 0)
		s.send(&messages.Inquire{To: "n0-1", From: "n1-1", Ids: []string{"1"}})
		s.router.expect(t, "Heard", "Answered 1")
		s.send(&messages.Settled{Ids: []string{"1"}})
		s.send(callOf(t, "1", false))
		s.router.expect(t, "Answered 1 without content")
		s.pool.expect(t)
		s.system.Root.Send(s.carrier, carrier.Disowned{Digest: "d"})
		s.pool.expect(t, "Retire d")
	})
}

func TestCarrier_ConvertsDeadlineToLocalClock(t *testing.T) {
	withCarrier(t, nil, func(t *testing.T, s *harness) {
		bounded := callOf(t, "1", false)
		bounded.RemainingMs = 1500
		bounded.GetCallTool().DeadlineUnixMs = 17 // by another node's clock
		s.send(bounded)
		unbounded := callOf(t, "2", false)
		unbounded.GetCallTool().DeadlineUnixMs = 17
		s.send(unbounded)
		synctest.Wait()
		if got := bounded.GetCallTool().GetDeadlineUnixMs(); got != time.Now().Add(1500*time.Millisecond).UnixMilli() {
			t.Errorf("the deadline is %d", got)
		}
		if got := unbounded.GetCallTool().GetDeadlineUnixMs(); got != 0 {
			t.Errorf("a call without a timeout has deadline %d", got)
		}
	})
}

func TestCarrier_RejectsNewCallsButDeliversResultsWithoutLease(t *testing.T) {
	withCarrier(t, nil, func(t *testing.T, s *harness) {
		s.send(callOf(t, "1", false))
		s.router.expect(t, "Taken 1")
		s.pool.expect(t, "CallTool 1")
		s.lapsed.Store(true)
		s.send(callOf(t, "2", false))
		s.send(&messages.Inquire{To: "n0-1", From: "n1-1", Ids: []string{"1"}})
		s.router.expect(t, "Refused 2", "Heard", "Taken 1")
		s.pool.expect(t)
		s.system.Root.Send(s.carrier, &messages.CallDone{CallId: "1"})
		s.router.expect(t, "Answered 1")
	})
}

func TestCarrier_DropsSenderlessAndMalformedMessages(t *testing.T) {
	withCarrier(t, nil, func(t *testing.T, s *harness) {
		for _, message := range []proto.Message{
			callOf(t, "1", false), &messages.Inquire{To: "n0-1"}, &messages.Piece{Whole: "w", Count: 1}, &messages.PieceTaken{Whole: "w"},
		} {
			s.system.Root.Send(s.carrier, message)
		}
		answer, err := proto.Marshal(&messages.Parcel{Content: &messages.Parcel_Answered{Answered: &messages.Answered{}}})
		if err != nil {
			t.Fatal(err)
		}
		for at, data := range [][]byte{answer, []byte("no message"), nil} {
			s.send(&messages.Piece{Whole: fmt.Sprint(at), Count: 1, Data: data})
		}
		s.send(&messages.Piece{Whole: "invalid"})
		s.send(&messages.PieceTaken{Whole: "w"})
		s.router.expect(t, "PieceTaken", "PieceTaken", "PieceTaken", "PieceTaken")
		s.pool.expect(t)
		s.send(callOf(t, "2", false))
		s.router.expect(t, "Taken 2")
	})
}

// The carrier panics on the pool's response, which is lost.
func TestCarrier_RestartReportsLostResponsesWithoutRerunning(t *testing.T) {
	failed := &atomic.Bool{}
	faulty := func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if _, meant := envelope.Message.(*messages.CallDone); meant && failed.CompareAndSwap(false, true) {
				panic("before")
			}
			next(ctx, envelope)
		}
	}
	withCarrier(t, faulty, func(t *testing.T, s *harness) {
		s.send(callOf(t, "1", false))
		s.send(callOf(t, "2", true))
		s.router.expect(t, "Taken 1", "Taken 2")
		s.pool.expect(t, "CallTool 1", "CallTool 2")
		s.system.Root.Send(s.carrier, &messages.CallDone{CallId: "1"})
		s.send(callOf(t, "1", false)) // arrives during the restart
		time.Sleep(time.Minute)
		s.router.mu.Lock()
		slices.Sort(s.router.received)
		s.router.mu.Unlock()
		s.router.expect(t, "Answered 1 without content", "Answered 1 without content", "Answered 2 without content")
		s.pool.expect(t, "CancelCall") // only the repeatable call
		s.system.Root.Send(s.carrier, &messages.CallDone{CallId: "2"})
		s.router.expect(t)
		s.pool.expect(t)
		s.load(t, 0)
	})
}

func TestCarrier_RejectsCallForEarlierLease(t *testing.T) {
	withCarrier(t, nil, func(t *testing.T, s *harness) {
		delayed, current := callOf(t, "1", false), callOf(t, "2", false)
		delayed.ToEpoch, current.ToEpoch = 6, 7
		s.send(delayed)
		s.send(current)
		s.router.expect(t, "Refused 1", "Taken 2")
		s.pool.expect(t, "CallTool 2")
	})
}
