package connection

import (
	"maps"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// listings tracks the tool list requests that the actor has passed to a catalog or that wait for a token. The machine
// does not know about these requests, so without this record the connection would look idle, and the pool could close
// it before they get a response. For the same reason, a catalog responds to the connection and not directly to the
// caller.
type listings struct {
	// relayed holds the requests that a catalog has not responded to yet, keyed by the request ID that
	// [connection.relay] gave them.
	relayed map[string]relayed
	count   uint64
	// authorizing counts the requests that wait for a token.
	authorizing int
	// repeated marks the requests that [connection.listAgain] has repeated. It may include completed ones.
	repeated map[supervise.Asked]bool
	stall    stall
}

type relayed struct {
	asked supervise.Asked
	// slot is the name of the request's slot.
	slot string
	// lostAt is when the connection stops expecting the catalog's response. Without it, one lost message would keep the
	// connection open forever.
	lostAt time.Time
	// session is the session from which the catalog fetches the list, or nil if it had already been closed.
	session *epochSession
}

// sessionLabel returns the label of the request's session, or "" if it has none or has been lost.
func (r relayed) sessionLabel() string {
	if r.session == nil || r.session.lost() {
		return ""
	}
	if labelled, ok := r.session.session.(toolcall.Labelled); ok {
		return labelled.Label()
	}
	return ""
}

// reportStall notifies the sender of a new tool list request if the server has stalled, so that a Run does not wait long
// for an optional server. The request stays pending.
func (c *connection) reportStall(ctx actor.Context, asked supervise.Asked, request *messages.GetCatalogue) {
	wait := max(time.Duration(request.GetWaitMs())*time.Millisecond, toolcall.OptionalServerWait)
	stalled := c.listings.stall.onRequest(asked, wait, time.Now())
	waitsForUs := c.machine.consentErr != nil || c.delayed.Load() > 0
	if stalled && !waitsForUs && request.GetReportQueue() {
		ctx.Send(actor.NewPID(asked.Address, asked.Asker), &messages.CallProgress{CallId: asked.ID, Stalled: true})
	}
}

// relay forwards a pending tool list request to the slot's catalog under a new request ID, and records it so that
// onCatalogue can pass the response to the original caller.
func (c *connection) relay(ctx actor.Context, e forwardCatalogue) {
	original, pending := c.ledger.Request(e.asked).(*messages.GetCatalogue)
	if !pending {
		return
	}
	c.listings.count++
	request := proto.CloneOf(original)
	// Give the request a new ID, because two callers may have chosen the same one. The counter alone is not unique
	// either, since a restart resets it, so combine it with the received count, which survives restarts.
	request.RequestId = strconv.FormatUint(c.received.Load(), 10) + "/" + strconv.FormatUint(c.listings.count, 10)
	lostAt := time.Now().Add(c.deps.CallTimeout)
	if deadline := request.GetDeadlineUnixMs(); deadline > 0 {
		lostAt = time.UnixMilli(deadline).Add(time.Second)
	}
	c.listings.relayed[request.GetRequestId()] = relayed{e.asked, e.slot, lostAt, c.slot(e.slot).holder.current.Load()}
	ctx.Request(c.catalog(ctx, e.slot), request)
}

// onCatalogue passes a catalog's response on to the caller.
func (c *connection) onCatalogue(ctx actor.Context, response *messages.Catalogue) {
	if request, pending := c.listings.relayed[response.GetRequestId()]; pending {
		delete(c.listings.relayed, response.GetRequestId())
		c.machine.onListed(request.slot, time.Now())
		if response.GetFailure() != nil && c.listAgain(ctx, request) {
			return
		}
		if why := response.GetFailure().Err(); why != nil {
			c.listings.stall.onFailed(request.asked, why, time.Now())
		} else {
			c.listings.stall = stall{}
		}
		c.ledger.Answer(ctx, request.asked, &messages.Catalogue{
			RequestId:    request.asked.ID,
			Snapshot:     response.GetSnapshot(),
			Failure:      response.GetFailure(),
			SessionLabel: request.sessionLabel(),
		})
		c.applyAll(ctx, nil)
	}
}

// listAgain handles a tool list request that has failed. An HTTP+SSE server sends all responses on one stream, and its
// session ends with that stream. So if a response broke off, the session cannot repeat the request itself, as it does with
// Streamable HTTP. listAgain then queues the request for a new session, once, and returns true.
func (c *connection) listAgain(ctx actor.Context, failed relayed) bool {
	request, pending := c.ledger.Request(failed.asked).(*messages.GetCatalogue)
	streamBroke := c.key.GetTransport() == string(messages.TransportSSE) && failed.session != nil && failed.session.lost()
	if !pending || !streamBroke || c.listings.repeated[failed.asked] {
		return false
	}
	name := request.GetTarget().GetSession()
	if _, kept := c.machine.slots[name]; !kept { // the session was released
		return false
	}
	maps.DeleteFunc(c.listings.repeated, func(asked supervise.Asked, _ bool) bool { return c.ledger.Request(asked) == nil })
	c.listings.repeated[failed.asked] = true
	c.applyAll(ctx, c.machine.onSessionLost(name, failed.session.epoch, time.Now()))
	c.applyAll(ctx, c.machine.onGetCatalogue(failed.asked, request, time.Now()))
	return true
}

// listing reports whether a tool list request is pending, or a catalog is fetching in the background.
func (c *connection) listing() bool {
	for _, request := range c.listings.relayed {
		if time.Now().Before(request.lostAt) {
			return true
		}
	}
	for _, s := range c.machine.slots {
		if len(s.catalogues) > 0 {
			return true
		}
	}
	for _, s := range c.slots {
		if s.holder.listing.Load() > 0 {
			return true
		}
	}
	return c.listings.authorizing > 0
}
