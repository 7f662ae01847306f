package pool

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxHeld limits the requests that wait for Deps.CatchUp.
	maxHeld = 10_000
	// catchUpTimeout limits one call of Deps.CatchUp.
	catchUpTimeout = 5 * time.Second
)

// errPolicyUnknown is the error for a rejected request if the pool cannot find out whether its own policy is out of date.
// The sender retries.
var errPolicyUnknown = failure.New(failure.KindMcpServerUnreachable,
	"the node that owns the connection cannot load the tenant's latest policy", messages.ErrOwnFault)

// heldRequest is a request that Deps.Admit has rejected, and that will be checked again after a call of Deps.CatchUp.
type heldRequest struct {
	envelope

	key messages.PoolKey
	// after is the number of calls that had started when the request arrived. Those may miss a change that its sender knows.
	after int
}

// caughtUp reports the end of a call of Deps.CatchUp.
type caughtUp struct{ err error }

// routeRequest checks a tool call or tool list request with Deps.Admit. It then forwards the request to the connection
// for target's pool key, or queues it until there is one.
//
// The sender has checked its own copy of the policy, so a rejection means that one of the two copies is out of date.
// routeRequest then holds the request until this node has loaded the latest policy.
func (p *pool) routeRequest(ctx actor.Context, message messages.Question, target *messages.Target) {
	request := envelope{asked: supervise.NameOf(ctx.Sender(), message), isRequest: true, message: message, target: target}
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		p.ledger.Fail(ctx, request.asked, err)
		return
	}
	switch denial := p.admit(key, target); {
	case denial == nil || p.deps.CatchUp == nil:
		p.routeOrDeny(ctx, key, request, denial)
	case len(p.held) == maxHeld:
		p.ledger.Fail(ctx, request.asked, errPolicyUnknown)
	default:
		p.held = append(p.held, heldRequest{envelope: request, key: key, after: p.catchUps})
		p.startCatchUp()
	}
}

func (p *pool) admit(key messages.PoolKey, target *messages.Target) error {
	if p.deps.Admit == nil {
		return nil
	}
	return p.deps.Admit(key, target)
}

// startCatchUp calls Deps.CatchUp in the background, if a request waits for it and no call is in flight.
func (p *pool) startCatchUp() {
	if p.catchingUp || len(p.held) == 0 {
		return
	}
	p.catchingUp = true
	p.catchUps++
	catchUp := p.deps.CatchUp
	async.Go(p.work, catchUpTimeout,
		func(ctx context.Context) (struct{}, error) { return struct{}{}, catchUp(ctx) },
		func(_ struct{}, err error) any { return caughtUp{err} })
}

// onCaughtUp checks the held requests again, except those that arrived during the call that has just ended.
func (p *pool) onCaughtUp(ctx actor.Context, err error) {
	p.catchingUp = false
	held := p.held
	p.held = nil
	for _, request := range held {
		denial := p.admit(request.key, request.target)
		switch {
		case denial != nil && request.after == p.catchUps:
			p.held = append(p.held, request)
		case denial != nil && err != nil:
			p.ledger.Fail(ctx, request.asked, errPolicyUnknown)
		default:
			p.routeOrDeny(ctx, request.key, request.envelope, denial)
		}
	}
	p.startCatchUp()
}

// routeOrDeny routes a request if denial, the final result of Deps.Admit, is nil. Otherwise it responds to the request.
func (p *pool) routeOrDeny(ctx actor.Context, key messages.PoolKey, request envelope, denial error) {
	listing, isListing := request.message.(*messages.GetCatalogue)
	switch {
	case denial == nil:
		p.apply(ctx, p.machine.onRouted(key, request, time.Now()))
	case isListing && errors.Is(denial, policy.ErrServerClosed):
		// The policy now forbids this server, but the sender does not know that yet. Respond with an empty
		// list, so that its Run continues without the server's tools.
		p.ledger.Answer(ctx, request.asked, &messages.Catalogue{RequestId: listing.GetRequestId(), Snapshot: &messages.Snapshot{Etag: "closed"}})
	default:
		p.ledger.Fail(ctx, request.asked, denial)
	}
}

// routeNotice forwards a CancelCall or ReleaseSession, which need no response, to the connection for target's pool key.
// It never creates a connection.
func (p *pool) routeNotice(ctx actor.Context, message any, target *messages.Target) {
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		p.deps.Logger.Warn("dropped a message with an invalid pool key", zap.Error(err))
		return
	}
	notice := envelope{
		asked:   supervise.Asked{Address: ctx.Sender().GetAddress(), Asker: ctx.Sender().GetId()},
		message: message,
		target:  target,
	}
	p.held = slices.DeleteFunc(p.held, func(request heldRequest) bool {
		cancelled := request.key == key && notice.cancels(request.envelope)
		if cancelled {
			p.ledger.Fail(ctx, request.asked, errCancelled)
		}
		return cancelled
	})
	p.apply(ctx, p.machine.onRouted(key, notice, time.Now()))
}
