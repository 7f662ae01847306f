package gateway

import (
	"context"
	"slices"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/gateway/internal/mcpserver"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// These limit how long a request waits for the Spec's servers. A server that is not ready by then counts as unavailable.
// It keeps connecting in the background, and a listening client is notified when its tools arrive.
const (
	// offerTimeout applies to a request that is useless without its server, such as the read of a page.
	offerTimeout = time.Minute
	// handshakeWait applies to the requests with which a client connects, and to each poll of a notification stream.
	handshakeWait = 3 * time.Second
	// listWait applies to listings. It exceeds handshakeWait and pollInterval together. So if a listing lacks a slow
	// server, the client's stream has missed that server too, and reports its arrival as a change.
	listWait = 5 * time.Second
	// emptyListWait is the further wait of a listing that would be empty; see [clientRequest.listed]. All three waits together
	// stay below the 30 seconds that some clients allow for connecting.
	emptyListWait = 20 * time.Second
)

// offered returns the Spec's tools that the caller may use now, without those of the servers that take longer than wait.
// If nothing has changed, it returns previous, which may be nil.
func (v *clientRequest) offered(ctx context.Context, wait time.Duration, previous *offer.Offer) (*offer.Offer, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return v.engine.Offer(ctx, v.caller.Scope, v.version, psych.Client{Session: v.upstreamSession(), Apps: v.session.Apps}, previous)
}

func (v *clientRequest) serverInfo() mcpserver.Object {
	return mcpserver.Object{"name": "psych", "title": v.version.Name(), "version": v.version.Hash()[:12]}
}

// newResult returns a result object with the caching members that the client's revision requires. They forbid
// caching, because the result depends on the caller and on the current policy.
func (v *clientRequest) newResult() mcpserver.Object {
	if !v.stateless {
		return mcpserver.Object{}
	}
	return mcpserver.Object{"ttlMs": 0, "cacheScope": "private", "_meta": mcpserver.Object{mcp.MetaKeyServerInfo: v.serverInfo()}}
}

func (v *clientRequest) initialize(ctx context.Context, m *mcpserver.Message) ([]byte, error) {
	client := mcpserver.ParseClient(rawjson.Member(m.Params, "clientInfo"), rawjson.Member(m.Params, "capabilities"))
	v.session = v.sessions.Open(client)
	requested := rawjson.Text(m.Params, "protocolVersion")
	result := mcpserver.Object{"protocolVersion": mcpserver.Negotiate(requested), "serverInfo": v.serverInfo()}
	found, err := v.completeHandshake(ctx, result)
	if err != nil {
		return nil, err
	}
	if v.session.Nonce == "" {
		return result.Encode(), nil
	}
	if found != nil {
		v.session.Tools = toolsDigest(found)
	}
	id, err := v.sessions.ID(ctx, v.owner(), v.session)
	if err != nil {
		return nil, err
	}
	v.writer.Header().Set(mcpserver.SessionHeader, id)
	return result.Encode(), nil
}

func (v *clientRequest) discover(ctx context.Context) ([]byte, error) {
	result := v.newResult()
	result["supportedVersions"] = mcpserver.Versions
	if _, err := v.completeHandshake(ctx, result); err != nil {
		return nil, err
	}
	return result.Encode(), nil
}

// completeHandshake adds the capabilities and the servers' instructions to a handshake's result. It returns the offer
// that they describe, or nil for an agent.
func (v *clientRequest) completeHandshake(ctx context.Context, result mcpserver.Object) (*offer.Offer, error) {
	if v.asAgent {
		result["capabilities"] = mcpserver.Object{"tools": mcpserver.Object{}}
		return nil, nil
	}
	found, err := v.offered(ctx, handshakeWait, nil)
	if err != nil {
		return nil, err
	}
	canListen := v.stateless || v.session.Nonce != ""
	capabilities := mcpserver.Object{"tools": mcpserver.Object{"listChanged": canListen}}
	if v.servesPages(found) {
		capabilities["resources"] = mcpserver.Object{}
	}
	result["capabilities"] = capabilities
	if text := found.Instructions(); text != "" {
		result["instructions"] = text
	}
	return found, nil
}

// listed returns the tools for tools/list. If none of the Spec's servers is ready in time, a client that does not listen
// for changes would be left without tools, and would never learn of them. Its request therefore waits longer.
func (v *clientRequest) listed(ctx context.Context) (*offer.Offer, error) {
	began := time.Now()
	found, err := v.offered(ctx, listWait, nil)
	if err != nil {
		return nil, err
	}
	// An optional server gets less time than listWait, and a server that has failed responds sooner.
	timedOut := time.Since(began) > listWait-time.Second
	anyReady := slices.ContainsFunc(found.Servers, func(server journal.OfferedServer) bool { return server.Reachable })
	if !timedOut || anyReady || v.listeners.Held(v.caller.Scope) > 0 {
		return found, nil
	}
	return v.offered(ctx, emptyListWait, nil)
}

func (v *clientRequest) list(ctx context.Context) ([]byte, error) {
	found, err := v.listed(ctx)
	if err != nil {
		return nil, err
	}
	v.reportMissing(found)
	result := v.newResult().Encode()
	result = rawjson.AppendMember(result[:len(result)-1], "tools", nil)
	return append(found.AppendDefinitions(result, !v.stateless), '}'), nil
}

// reportMissing reports each required server whose tools a list lacks. A Run would fail without it, but a client just sees
// fewer tools.
func (v *clientRequest) reportMissing(found *offer.Offer) {
	for _, server := range found.Servers {
		isRequired := func(declared spec.Server) bool { return declared.Name == server.Name && !declared.Optional }
		if !server.Reachable && slices.ContainsFunc(v.version.Spec().MCPServers, isRequired) {
			v.engine.Warnings.Report(warning.GatewayServerMissing, zap.String("tenant", v.caller.Scope.Tenant),
				zap.String("spec", v.version.Name()), zap.String("server", server.Name), zap.String("reason", server.Reason))
		}
	}
}
