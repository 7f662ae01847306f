package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// serveMetadata serves the protected resource metadata of a Spec (RFC 9728, section 3). It responds alike for
// every name, so it does not reveal which Specs exist.
func (g *Gateway) serveMetadata(w http.ResponseWriter, r *http.Request) {
	metadata := struct {
		Resource string   `json:"resource"`
		Servers  []string `json:"authorization_servers,omitempty"`
		Scopes   []string `json:"scopes_supported,omitempty"`
		Methods  []string `json:"bearer_methods_supported"`
	}{Resource: g.externalURL(r, resourcePath(r)), Scopes: g.Scopes, Methods: []string{"header"}}
	if g.Issuer != "" {
		metadata.Servers = []string{g.Issuer}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Access-Control-Allow-Origin", "*") // for clients that run in a browser
	_ = json.NewEncoder(w).Encode(metadata)            // fails only if the client has disconnected
}

// challenge returns the WWW-Authenticate value for an unauthenticated request (RFC 9728, section 5.1).
func (g *Gateway) challenge(r *http.Request) string {
	return fmt.Sprintf(`Bearer resource_metadata="%s"`, g.externalURL(r, "/.well-known/oauth-protected-resource"+resourcePath(r)))
}

// isForAgent reports whether a request matched [AgentPath] or [AgentMetadata].
func isForAgent(r *http.Request) bool { return strings.HasSuffix(r.Pattern, AgentPath) }

// resourcePath returns the path of the MCP server that a request concerns.
func resourcePath(r *http.Request) string {
	if isForAgent(r) {
		return "/mcp/" + r.PathValue("spec") + "/agent"
	}
	return "/mcp/" + r.PathValue("spec")
}

// externalURL returns the URL at which the client reaches a path.
func (g *Gateway) externalURL(r *http.Request, path string) string {
	if g.PublicURL != "" {
		return g.PublicURL + (&url.URL{Path: path}).EscapedPath()
	}
	scheme := "http"
	if g.Secure || g.Proxied {
		scheme = "https"
	}
	return (&url.URL{Scheme: scheme, Host: r.Host, Path: path}).String()
}
