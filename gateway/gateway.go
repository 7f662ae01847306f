package gateway

import (
	"context"
	"errors"
	"net/http"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/gateway/internal/mcpserver"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/api/requestaudit"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/tenant/accesswatch"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Door authenticates requests and writes error responses. The HTTP API implements it.
type Door interface {
	// Admit identifies the caller, or fails with [*access.Unknown]. It is called repeatedly while the request
	// is in progress, possibly from another goroutine, and must not read the body. The request is cancelled if
	// a later call rejects the caller or returns fewer roles.
	Admit(r *http.Request) (access.Caller, error)
	// Refuse writes an error response, keeping any challenge that is already set.
	Refuse(w http.ResponseWriter, r *http.Request, err error)
}

// Options configures a [Gateway].
type Options struct {
	Runtime *psych.Runtime
	Door    Door
	// Specs returns the published Specs by name. It is called on each use and must not block.
	Specs func() map[string]spec.Version
	// Issuer is the authorization server whose tokens are accepted; "" for none.
	Issuer string
	// Scopes are the OAuth scopes that clients should request from Issuer.
	Scopes []string
	// PublicURL is the external URL, without a trailing slash; "" uses the request's host.
	PublicURL string
	// Secure indicates that the gateway itself serves HTTPS. Proxied indicates that a proxy in front of it
	// serves HTTPS and preserves the Host header.
	Secure, Proxied bool
}

// Gateway serves each published Spec as an MCP server.
type Gateway struct {
	Options

	// engine is that of Runtime, or nil without one.
	engine   *engine.Engine
	mux      *http.ServeMux
	sessions *mcpserver.Sessions
	// authority admits requests, and ends them when their caller loses access.
	authority accesswatch.Authority
	// listeners counts each caller's open notification streams, and tenantListeners each tenant's.
	listeners       fair.Slots[messages.Scope]
	tenantListeners fair.Slots[string]
	// agentCalls counts each tenant's calls of agents in progress.
	agentCalls fair.Slots[string]
	// listening is done once EndListening has been called.
	listening    context.Context
	endListening context.CancelFunc
}

// The paths that a gateway serves, as patterns of [http.ServeMux].
const (
	Path     = "/mcp/{spec}"
	Metadata = "/.well-known/oauth-protected-resource/mcp/{spec}"
	// AgentPath serves the whole agent as one tool. It needs a process that calls psych.Runtime.Serve.
	AgentPath     = Path + "/agent"
	AgentMetadata = Metadata + "/agent"
)

// New returns a gateway for a runtime.
func New(options Options) *Gateway {
	g := &Gateway{Options: options, mux: http.NewServeMux()}
	g.listening, g.endListening = context.WithCancel(context.Background())
	g.authority = accesswatch.Authority{Authenticate: func(r *http.Request) (access.Caller, error) { return g.Door.Admit(r) }, Refuse: g.writeError}
	if options.Runtime != nil { // the metadata needs no runtime
		g.engine = bridge.Engine(options.Runtime)
		g.sessions = mcpserver.NewSessions(g.engine.Data.SessionKey)
		g.authority.Erasures = g.engine.Registry
		g.authority.Logger = g.engine.Logger
	}
	g.mux.Handle(Path, accesswatch.Handler(http.HandlerFunc(g.serve)))
	g.mux.Handle(AgentPath, accesswatch.Handler(http.HandlerFunc(g.serve)))
	g.mux.HandleFunc("GET "+Metadata, g.serveMetadata)
	g.mux.HandleFunc("GET "+AgentMetadata, g.serveMetadata)
	return g
}

// ServeHTTP implements [http.Handler].
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	requestaudit.Serve(g.engine, g.Specs, w, r, g.mux.ServeHTTP)
}

// EndListening closes all notification streams and stops waiting for agents, so that clients reconnect elsewhere.
func (g *Gateway) EndListening() { g.endListening() }

// writeError writes an error response, with the OAuth challenge if the token is not valid.
func (g *Gateway) writeError(w http.ResponseWriter, r *http.Request, err error) {
	if _, unknown := errors.AsType[*access.Unknown](err); unknown {
		w.Header().Set("WWW-Authenticate", g.challenge(r))
	}
	g.Door.Refuse(w, r, err)
}

func (g *Gateway) serve(w http.ResponseWriter, r *http.Request) {
	caller, err := g.authority.Admit(r)
	if err != nil {
		g.writeError(w, r, err)
		return
	}
	requestaudit.Identify(r.Context(), caller)
	v := &clientRequest{
		Gateway:   g,
		caller:    caller,
		name:      r.PathValue("spec"),
		request:   r,
		writer:    w,
		asAgent:   isForAgent(r),
		stateless: mcpserver.IsStateless(r),
	}
	if !g.Proxied && mcpserver.IsRebound(r) {
		http.Error(w, "a loopback listener accepts only a loopback Host header; behind a proxy, set http.behind_proxy", http.StatusForbidden)
		return
	}
	switch found, err := v.findSpec(r.Context()); {
	case err != nil:
		g.writeError(w, r, err)
	case !found:
		http.Error(w, "there is no such Spec", http.StatusNotFound)
	default:
		if err := v.serveHTTP(r.Context()); err != nil {
			mcpserver.NewResponse(w, r, false).Fail(nil, err)
		}
	}
}
