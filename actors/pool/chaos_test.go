package pool_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// countingClient is an actor that counts the responses to each of its requests.
type countingClient struct {
	pid *actor.PID

	mu      sync.Mutex
	asked   map[string]int
	answers map[string]int
}

func (h *harness) newClient() *countingClient {
	c := &countingClient{asked: map[string]int{}, answers: map[string]int{}}
	c.pid = h.system.Root.Spawn(actor.PropsFromProducer(func() actor.Actor { return c }))
	return c
}

func (c *countingClient) Receive(ctx actor.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch message := ctx.Message().(type) {
	case *messages.Catalogue:
		c.answers[message.GetRequestId()]++
	case *messages.CallDone:
		c.answers[message.GetCallId()]++
	case *messages.Connections:
		c.answers[message.GetRequestId()]++
	case *messages.Disconnected:
		c.answers[message.GetRequestId()]++
	}
}

// ask sends a message to the pool, and records it if it is a request.
func (c *countingClient) ask(h *harness, message any) {
	if req, ok := message.(messages.Question); ok {
		c.mu.Lock()
		c.asked[req.QuestionID()]++
		c.mu.Unlock()
	}
	h.system.Root.RequestWithCustomSender(h.pool, message, c.pid)
}

// check stops the client and verifies that each request got exactly one response.
func (c *countingClient) check(t *testing.T, h *harness) {
	t.Helper()
	if err := h.system.Root.StopFuture(c.pid).Wait(); err != nil {
		t.Error(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !maps.Equal(c.asked, c.answers) {
		for id := range c.asked {
			if c.answers[id] != 1 {
				t.Errorf("request %s has %d responses", id, c.answers[id])
			}
		}
		t.Errorf("sent %d request IDs, got responses for %d", len(c.asked), len(c.answers))
	}
}

// dice is a random source that all actors of a test share.
type dice struct {
	mu     sync.Mutex
	chance *rand.Rand
}

func (d *dice) roll(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.chance.IntN(n)
}

// panics returns middleware that panics before or after one in oneOf messages.
func (d *dice) panics(oneOf int) []actor.ReceiverMiddleware {
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			roll := d.roll(oneOf * 2)
			if roll == 0 {
				panic("before")
			}
			next(ctx, envelope)
			if roll == 1 {
				panic("after")
			}
		}
	}}
}

// The test sends random requests while the pool, connections and catalogs panic, sessions are lost, dials
// fail, connections are disconnected, and calls hang, panic, lose their response or are cancelled.
func TestPool_RespondsExactlyOnceUnderRandomFaults(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			d := &dice{chance: rand.New(rand.NewPCG(seed, 7))}
			plan := func(p *pool.Deps, c *connection.Deps, g *catalog.Deps) {
				p.MaxConnections, c.MaxCalls, c.MaxWaiting, c.IdleClose = 4, 3, 4, 20*time.Second
				p.Middleware, c.Middleware, g.Middleware = d.panics(300), d.panics(40), d.panics(40)
			}
			withPool(t, plan, func(t *testing.T, h *harness) {
				h.server.call = d.call
				client := h.newClient()
				for i := range 400 {
					d.step(t, h, client, i)
					if d.roll(3) == 0 {
						time.Sleep(time.Duration(d.roll(500)) * time.Millisecond)
					}
				}
				time.Sleep(15 * time.Minute)
				client.check(t, h)
			})
		})
	}
}

func (d *dice) call(ctx context.Context, _ *messages.CallTool) (*messages.ToolResult, error) {
	switch d.roll(6) {
	case 0:
		<-ctx.Done()
		return nil, lostResponse{failure.New(failure.KindCancelled, "cancelled", nil)}
	case 1:
		return nil, lostResponse{errors.New("lost")}
	case 2:
		panic("in the session")
	default:
		time.Sleep(time.Duration(d.roll(3000)) * time.Millisecond)
		return &messages.ToolResult{Text: "done"}, nil
	}
}

func (d *dice) step(t *testing.T, h *harness, client *countingClient, i int) {
	id := fmt.Sprint("q", i)
	to := target(t, fmt.Sprint("tenant", d.roll(6)))
	if d.roll(5) == 0 {
		to.Session = fmt.Sprint("run", d.roll(3))
	}
	deadline := time.Now().Add(time.Duration(d.roll(20)) * time.Second).UnixMilli()
	switch d.roll(13) {
	case 0, 1, 2:
		client.ask(h, &messages.GetCatalogue{RequestId: id, Target: to, Fresh: d.roll(4) == 0, DeadlineUnixMs: deadline})
	case 3:
		client.ask(h, &messages.ListConnections{RequestId: id})
	case 4:
		client.ask(h, &messages.Disconnect{RequestId: id, Tenant: to.GetKey().GetTenant()})
	case 5:
		client.ask(h, &messages.CancelCall{CallId: fmt.Sprint("q", d.roll(i+1)), Target: to})
	case 6:
		client.ask(h, &messages.ReleaseSession{Target: to})
	case 12:
		h.retire(t, to)
	case 7:
		h.server.set(func() { d.disrupt(h.server) })
	default:
		client.ask(h, &messages.CallTool{CallId: id, Target: to, Tool: "x", DeadlineUnixMs: deadline, Repeatable: d.roll(2) == 0})
	}
}

// disrupt randomly takes the server down or up, and drops sessions.
func (d *dice) disrupt(s *server) {
	s.dialErr = nil
	if d.roll(3) == 0 {
		s.dialErr = failure.New(failure.KindMcpServerUnreachable, "away", nil)
	}
	for _, one := range s.sessions {
		if one.closes == 0 && d.roll(4) == 0 {
			one.lose()
		}
	}
}
