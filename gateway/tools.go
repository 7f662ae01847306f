package gateway

import (
	"context"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/mcp/mcpserver"
	"github.com/psych-systems/psych-go/offer"
)

const offerTimeout = time.Minute

// offered returns the Spec's tools that the caller may use now.
func (v *clientRequest) offered(ctx context.Context, previous *offer.Offer) (*offer.Offer, error) {
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	return v.Runtime.Offer(ctx, v.caller.Scope, v.version, psych.Client{Session: v.upstreamSession()}, previous)
}

func (v *clientRequest) serverInfo() mcpserver.Object {
	return mcpserver.Object{"name": "psych", "version": v.version.Hash()[:12]}
}

// newResult returns a result object with the caching members that the client's revision requires. They forbid
// caching, because the result depends on the caller and on the current policy.
func (v *clientRequest) newResult() mcpserver.Object {
	if !v.stateless {
		return mcpserver.Object{}
	}
	return mcpserver.Object{"ttlMs": 0, "cacheScope": "private", "_meta": mcpserver.Object{mcp.MetaKeyServerInfo: v.serverInfo()}}
}

func (v *clientRequest) initialize(ctx context.Context, m *mcpserver.Message) (_ []byte, err error) {
	var id string
	client := mcpserver.ParseClient(rawjson.Member(m.Params, "clientInfo"), rawjson.Member(m.Params, "capabilities"))
	if v.session, id, err = v.sessions.Open(ctx, v.owner(), client); err != nil {
		return nil, err
	}
	if id != "" {
		v.writer.Header().Set(mcpserver.SessionHeader, id)
	}
	requested := rawjson.Text(m.Params, "protocolVersion")
	return v.completeHandshake(ctx, mcpserver.Object{"protocolVersion": mcpserver.Negotiate(requested), "serverInfo": v.serverInfo()})
}

func (v *clientRequest) discover(ctx context.Context) ([]byte, error) {
	result := v.newResult()
	result["supportedVersions"] = mcpserver.Versions
	return v.completeHandshake(ctx, result)
}

// completeHandshake completes a handshake's result with the capabilities and the servers' instructions.
func (v *clientRequest) completeHandshake(ctx context.Context, result mcpserver.Object) ([]byte, error) {
	if v.asAgent {
		result["capabilities"] = mcpserver.Object{"tools": mcpserver.Object{}}
		return result.Encode(), nil
	}
	found, err := v.offered(ctx, nil)
	if err != nil {
		return nil, err
	}
	capabilities := mcpserver.Object{"tools": mcpserver.Object{"listChanged": v.stateless}}
	if len(found.Pages()) > 0 {
		capabilities["resources"] = mcpserver.Object{}
	}
	result["capabilities"] = capabilities
	if text := found.Instructions(); text != "" {
		result["instructions"] = text
	}
	return result.Encode(), nil
}

func (v *clientRequest) list(ctx context.Context) ([]byte, error) {
	found, err := v.offered(ctx, nil)
	if err != nil {
		return nil, err
	}
	result := v.newResult().Encode()
	result = rawjson.AppendMember(result[:len(result)-1], "tools", nil)
	return append(found.AppendDefinitions(result, !v.stateless), '}'), nil
}
