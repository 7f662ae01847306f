package connection

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/async"
	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// connectBackoff is between two attempts to connect.
var connectBackoff = supervision.Backoff{Base: 200 * time.Millisecond, Cap: 30 * time.Second}

// do has effects happen, and those that follow from them.
func (c *connection) do(ctx actor.Context, effects []effect) {
	for len(effects) > 0 {
		next := effects[0]
		effects = append(effects[1:], c.apply(ctx, next)...)
	}
	if c.machine.dead {
		c.offerClose(ctx)
	}
	c.tellSoon()
}

func (c *connection) apply(ctx actor.Context, one effect) (more []effect) {
	switch e := one.(type) {
	case connect:
		c.connect(e)
	case openSlot:
		c.openSlot(ctx, e)
	case closeSlot:
		c.closeSlot(ctx, e)
	case dropSlot:
		c.dropSlot(ctx, e)
	case retryAfter:
		c.work.After(connectBackoff.Wait(e.failures), retryDue{e.slot, e.epoch})
	case waitUntil:
		if c.overdue == nil {
			c.overdue = map[supervision.Asked]func(){}
		}
		c.overdue[e.asked] = c.work.After(time.Until(e.deadline), askerOverdue{e.asked})
	case forwardCatalogue:
		c.waited(e.asked)
		c.ledger.Forward(ctx, e.asked, c.catalog(ctx, e.slot))
	case failCatalogue:
		c.waited(e.asked)
		c.ledger.Fail(ctx, e.asked, e.why)
	case *startCall:
		c.waited(e.asked)
		return c.startCall(ctx, e)
	case cancelWork:
		if cancel, running := c.cancels[e.asked]; running {
			cancel()
		}
	case answerCall:
		c.waited(e.asked)
		c.ledger.Answer(ctx, e.asked, e.done)
	case refreshCatalog:
		ctx.Send(c.catalog(ctx, e.slot), &messages.CatalogueWanted{Reason: "the server reported a header mismatch"})
	}
	return nil
}

// waited takes back the alarm of a question that waits no more.
func (c *connection) waited(asked supervision.Asked) {
	if stop, set := c.overdue[asked]; set {
		stop()
		if delete(c.overdue, asked); len(c.overdue) == 0 {
			c.overdue = nil // nearly no connection ever has another one
		}
	}
}

func (c *connection) slot(name string) *openedSlot {
	s, known := c.slots[name]
	if !known {
		s = &openedSlot{leave: func() {}}
		s.holder.breaker, s.holder.tokens = c.breaker, c.authorizer
		s.holder.turns, s.holder.listLimit = c.turns(c.deps.Listings), c.deps.ConnectTimeout
		c.slots[name] = s
	}
	return s
}

func (c *connection) connect(wanted connect) {
	dialer, kept, logger, id := c.deps.Dialer, c.sessions, c.deps.Logger, c.id
	tokens, limit, turn := c.authorizer, c.deps.ConnectTimeout, c.turns(c.deps.Dials)
	c.slot(wanted.slot).leave = async.Go(c.work, 0,
		func(ctx context.Context) (struct{}, error) {
			session, err := authorized(ctx, tokens, operation{name: "connect"}, 0, func(ctx context.Context) (Session, error) {
				return inTurn(ctx, turn, limit, func(ctx context.Context) (Session, error) { return dialer.Dial(ctx, wanted.target) })
			})
			if err != nil {
				logger.Info("could not connect", zap.String("connection", id), zap.Error(err))
				return struct{}{}, err
			}
			kept.keep(wanted.epoch, session)
			return struct{}{}, nil
		},
		func(_ struct{}, err error) any {
			return dialed{wanted.slot, wanted.epoch, connectFailure(wanted.target, err)}
		})
}

// connectFailure gives an attempt that ended with its time a sentence.
func connectFailure(target *messages.Target, err error) error {
	if _, typed := errors.AsType[failure.Failure](err); !typed && errors.Is(err, context.DeadlineExceeded) {
		return failure.New(failure.KindMcpServerUnreachable,
			fmt.Sprintf("the server %q could not be reached: the connection timed out", target.GetServer()), err)
	}
	return err
}

func (c *connection) openSlot(ctx actor.Context, e openSlot) {
	s := c.slot(e.slot)
	session := c.sessions.of(e.epoch)
	s.holder.current.Store(&held{e.epoch, session})
	work := c.work
	leave := context.AfterFunc(session.Lost(), func() { work.Tell(sessionLost(e)) })
	s.leave = func() { leave() }
	ctx.Send(c.catalog(ctx, e.slot), &messages.SessionOpened{Epoch: e.epoch})
}

func (c *connection) closeSlot(ctx actor.Context, e closeSlot) {
	c.sessions.close(e.epoch)
	s, known := c.slots[e.slot]
	if !known {
		return
	}
	current := s.holder.current.Load()
	if current == nil || current.epoch != e.epoch {
		return
	}
	s.leave()
	s.holder.current.Store(nil)
	if s.catalog != nil {
		ctx.Send(s.catalog, &messages.SessionClosed{Epoch: e.epoch, Failure: messages.FailureOf(e.why)})
	}
}

func (c *connection) dropSlot(ctx actor.Context, e dropSlot) {
	s, known := c.slots[e.slot]
	if !known {
		return
	}
	delete(c.slots, e.slot)
	s.leave()
	if s.catalog != nil {
		c.Stop(ctx, s.catalog)
	}
}

// catalog returns a slot's catalog, made where there is none.
func (c *connection) catalog(ctx actor.Context, name string) *actor.PID {
	s := c.slot(name)
	if s.catalog == nil {
		s.catalog = ctx.SpawnPrefix(c.deps.Catalog(&s.holder), "catalog")
	}
	return s.catalog
}

// sessionOf returns the current session of a slot, or nil.
func (c *connection) sessionOf(slot string) *held {
	if s, known := c.slots[slot]; known {
		return s.holder.current.Load()
	}
	return nil
}

// startCall hands a call to the session of its slot, if the breaker lets it pass.
func (c *connection) startCall(ctx actor.Context, e *startCall) (more []effect) {
	current := c.sessionOf(e.slot)
	if current == nil || current.lost() {
		return c.machine.onNoSession(e.asked, e.attempt, time.Now())
	}
	report, err := c.breaker.allow()
	if err != nil {
		return c.machine.onCallFinished(e.asked, e.attempt, nil, err, false, time.Now())
	}
	via, root := caller{current.session, c.authorizer}, ctx.ActorSystem().Root
	c.cancels[e.asked] = async.Go(c.work, max(time.Until(e.deadline), 1),
		func(ctx context.Context) (*messages.ToolResult, error) {
			if e.message.GetRunId() != "" {
				ctx = toolcall.WithReporter(ctx, func(progress *messages.CallProgress) {
					progress.CallId = e.asked.ID
					root.Send(actor.NewPID(e.asked.Address, e.asked.Asker), progress)
				})
			}
			return via.call(ctx, e.message)
		},
		func(result *messages.ToolResult, err error) any {
			report(err)
			return callFinished{e, result, err}
		})
	return nil
}
