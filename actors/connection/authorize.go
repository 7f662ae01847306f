package connection

import (
	"context"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/messages"
)

// tokenObtained is the message with which the worker of [connection.authorizeFirst] reports back to the actor. err is
// nil if a token is now available.
type tokenObtained struct {
	asked   supervise.Asked
	request *messages.GetCatalogue
	err     error
}

// authorizeFirst requests an OAuth token on a worker goroutine, after which onTokenObtained lists the tools. It serves
// a tool list request with Authorize set, whose sender wants the user logged in. Normally a token is requested only
// after the server has rejected a request, but some servers list their tools without one.
func (c *connection) authorizeFirst(asked supervise.Asked, request *messages.GetCatalogue) {
	tokens := c.authorizer
	need := &messages.NeedToken{Operation: "authorize", DeadlineUnixMs: request.GetDeadlineUnixMs()}
	proto.Merge(need, request.GetLogin())
	c.listings.authorizing++ // keeps the connection open while the user decides
	async.Go(c.work, 0, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, tokens.requestToken(ctx, need)
	}, func(_ struct{}, err error) any { return tokenObtained{asked, request, err} })
}

func (c *connection) onTokenObtained(ctx actor.Context, result tokenObtained) {
	c.listings.authorizing--
	c.scheduleStatus()
	if result.err != nil {
		c.ledger.Fail(ctx, result.asked, result.err)
		// A new consent changes the pool key, so the caller will continue on another connection and this one is no
		// longer needed.
		if errors.Is(result.err, messages.ErrStaleKey) {
			c.machine.onStaleKey()
			c.offerClose(ctx)
		}
		return
	}
	c.active = time.Now()
	c.list(ctx, result.asked, result.request)
}

// onLoginStatus handles news of a login for which no request waits. Closing the connection would cancel that login, so it
// counts as a request until it ends.
func (c *connection) onLoginStatus(ctx actor.Context, status oauthgrant.Status) {
	c.setLoginOpen(status.Open)
	if !status.Consented {
		return
	}
	c.machine.onConsented()
	c.offerClose(ctx)
}

func (c *connection) setLoginOpen(open bool) {
	if open == c.authorizer.loginOpen {
		return
	}
	c.authorizer.loginOpen = open
	if open {
		c.listings.authorizing++
	} else {
		c.listings.authorizing--
	}
	c.scheduleStatus()
}
