package gateway

import (
	"context"
	"net/http"
	"slices"

	"github.com/psych-systems/psych-go/gateway/internal/mcpserver"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/mcp/resourcetools"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/spec"
)

// codeResourceNotFound is the error code for an unknown URI before revision 2026-07-28.
const codeResourceNotFound = -32002

func isForResources(method string) bool {
	return method == resourcetools.MethodRead || method == resourcetools.MethodList || method == resourcetools.MethodListTemplates
}

// servesPages reports whether the gateway has the resources capability for this caller. A client learns the capabilities
// only once, so a server with the apps setting counts even while it is unavailable.
func (v *clientRequest) servesPages(found *offer.Offer) bool {
	return len(found.Pages()) > 0 || slices.ContainsFunc(v.version.Spec().MCPServers, func(server spec.Server) bool { return server.Apps })
}

// servePages handles a request for resources. The gateway's only resources are the pages (MCP Apps) of the tools that the
// caller may use.
func (v *clientRequest) servePages(ctx context.Context, m *mcpserver.Message) ([]byte, error) {
	wait := listWait
	if m.Method == resourcetools.MethodRead {
		wait = offerTimeout
	}
	found, err := v.offered(ctx, wait, nil)
	if err != nil {
		return nil, err
	}
	pages := found.Pages()
	result := v.newResult()
	switch {
	case !v.servesPages(found):
		return nil, mcpserver.Errorf(mcpserver.CodeMethodNotFound, "the gateway serves only the pages of its tools as resources, and no tool has one%s", unreachable(found.Servers))
	case m.Method == resourcetools.MethodRead:
		return v.readPage(ctx, found, m.URI())
	case m.Method == resourcetools.MethodListTemplates:
		result["resourceTemplates"] = []mcpserver.Object{}
	default:
		listed := make([]mcpserver.Object, len(pages))
		for i, page := range pages {
			listed[i] = mcpserver.Object{"uri": page.Public, "name": page.Public, "mimeType": resourcetools.PageMediaType}
		}
		result["resources"] = listed
	}
	return result.Encode(), nil
}

func (v *clientRequest) readPage(ctx context.Context, found *offer.Offer, uri string) ([]byte, error) {
	if _, exists := found.Page(uri); !exists { // the error is the same whether or not other callers have the page
		unknown := mcpserver.Errorf(codeResourceNotFound, "there is no resource %.256q%s", uri, unreachable(found.Servers))
		unknown.Status = http.StatusOK
		if v.stateless {
			unknown.Code = mcpserver.CodeInvalidParams
			unknown.Status = 0
		}
		return nil, unknown
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	contents, err := v.engine.ReadPage(ctx, v.caller.Scope, v.version, v.upstreamSession(), found, uri)
	if err != nil {
		return nil, err
	}
	result := v.newResult().Encode()
	return append(rawjson.AppendMember(result[:len(result)-1], "contents", contents), '}'), nil
}
