package run

import (
	"encoding/json"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// A peer is a remote agent. The Run treats it as a server with one tool. A call may pass a context ID to continue an
// earlier exchange with the peer.
func init() {
	register(toolkind.Peer, executor{
		admit:   (*callRunner).admitPeer,
		execute: (*callRunner).sendToServer,
		cancel:  (*callRunner).cancelAtServer,
	})
}

// admitPeer rejects a call that passes a context ID which the peer has not returned in this conversation. All users of
// a tenant may share one credential for the peer, so the peer cannot tell them apart. Without this check, Bob could
// pass the ID of Ann's exchange and thereby read it.
func (c *callRunner) admitPeer(call *toolCall) error {
	id := toolcall.ContextOf(call.route.Arguments)
	if id == "" || receivedContext(c.log.Conversation, call.route.Tool, id) {
		return nil
	}
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(
		"this conversation did not receive the context %.80q from %s; omit context to start a new exchange", id, call.route.Tool.Public), nil)
}

// receivedContext reports whether the conversation has a successful result of a call to peer that returned the context
// ID id.
func receivedContext(conversation []model.Message, peer offer.Tool, id string) bool {
	toPeer := map[string]bool{} // by call ID, which a later response may use again
	for _, message := range conversation {
		for _, call := range message.ToolCalls {
			toPeer[call.ID] = isCallOf(peer, call)
		}
		if message.Role == model.RoleTool && !message.Failed && toPeer[message.CallID] {
			if _, received := toolcall.CutContextNote(message.Text); received == id {
				return true
			}
		}
	}
	return false
}

// isCallOf reports whether call is a call of the given peer, either by its tool's public name or through call_tool.
func isCallOf(peer offer.Tool, call model.ToolCall) bool {
	if call.Name != narrow.CallTool {
		return call.Name == peer.Public
	}
	var target struct{ Server string } // decoded as the offer does
	return json.Unmarshal([]byte(call.Arguments), &target) == nil && target.Server == peer.Server
}

// asListed returns a peer's tool with the input schema that it had before the argument "context" was added. Other tools
// are unchanged. An approval is tied to a digest of the tool's definition, and using the older schema keeps the
// approvals valid that earlier releases recorded.
func asListed(tool offer.Tool) offer.Tool {
	if string(tool.InputSchema) == toolcall.PeerSchema {
		tool.InputSchema = []byte(toolcall.AgentSchema)
	}
	return tool
}

// withoutContext removes the note with the context ID from the result of a peer's tool. The note is meant for the
// model, and would confuse a program that parses the result. The results of other tools are unchanged.
func withoutContext(tool offer.Tool, finished journal.ToolCallFinished) journal.ToolCallFinished {
	if tool.Kind == toolkind.Peer {
		finished.Result, _ = toolcall.CutContextNote(finished.Result)
	}
	return finished
}
