package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/mcp/mcpserver"
	"github.com/psych-systems/psych-go/offer"
)

const (
	// subscriptionLifetime is how long a subscription lasts, and pollInterval how often it checks for changed
	// tools.
	subscriptionLifetime = 15 * time.Minute
	pollInterval         = 500 * time.Millisecond
	maxListeners         = 32
)

// listen serves subscriptions/listen. It returns when the subscription ends.
func (v *clientRequest) listen(ctx context.Context, m *mcpserver.Message) ([]byte, error) {
	wanted := rawjson.Member(m.Params, "notifications")
	if rawjson.FirstByte(wanted) != '{' {
		return nil, mcpserver.Errorf(mcpserver.CodeInvalidParams, "notifications must be an object")
	}
	if !v.listeners.Acquire(v.caller.Scope, maxListeners) {
		return nil, failure.New(failure.KindBusy, fmt.Sprintf("the caller already has %d listening clients", maxListeners), nil)
	}
	defer v.listeners.Release(v.caller.Scope)
	var first *offer.Offer
	if !v.asAgent {
		var err error
		if first, err = v.offered(ctx, nil); err != nil {
			return nil, err
		}
	}
	accepted := mcpserver.Object{}
	if !v.asAgent && string(rawjson.Member(wanted, "toolsListChanged")) == "true" {
		accepted["toolsListChanged"] = true
	}
	tagged := mcpserver.Object{"_meta": mcpserver.Object{mcp.MetaKeySubscriptionID: json.RawMessage(m.ID)}}.Encode()
	v.response.Send(nil, "notifications/subscriptions/acknowledged", mcpserver.WithMember(tagged, "notifications", accepted.Encode()))
	if len(accepted) > 0 {
		v.watch(ctx, first, func() { v.response.Send(nil, "notifications/tools/list_changed", tagged) })
	}
	return tagged, nil
}

// watch polls the caller's tools and calls changed after each change.
func (v *clientRequest) watch(ctx context.Context, last *offer.Offer, changed func()) {
	ctx, cancel := context.WithTimeout(ctx, subscriptionLifetime)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.listening.Done():
			return
		case <-tick.C:
		}
		if !v.findSpec() {
			return
		}
		found, err := v.offered(ctx, last)
		if err != nil || found == last {
			continue
		}
		if !bytes.Equal(found.AppendDefinitions(nil, false), last.AppendDefinitions(nil, false)) {
			changed()
		}
		last = found
	}
}
