package policy

import (
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/prefixset"
)

// CheckAlias fails if a use refers to a reserved server or peer by an alias that is not reserved for it. Such an alias
// would evade the tool patterns and approval rules of the reserved alias.
func (p *Policy) CheckAlias(use Use) error {
	r := p.rulesOf(use.Tenant)
	if r.servers[use.Server] == use.URL {
		return nil
	}
	if alias := r.reservations().find(use.URL); alias != "" {
		return denied(nil, "this URL may reach the server that the tenant's servers setting reserves as %q; "+
			"use that alias and its exact URL, or have an operator reserve an alias for this URL", alias)
	}
	return nil
}

// Reserves reports whether a tenant's policy reserves a use's alias for its URL.
func (p *Policy) Reserves(use Use) bool { return p.rulesOf(use.Tenant).servers[use.Server] == use.URL }

// reservations indexes the reserved servers by their sites.
type reservations struct {
	sites prefixset.Set
	// aliases holds the first alias of each site.
	aliases map[string]string
}

func (r *rules) reservations() reservations {
	if r.reserved == nil {
		return reservations{}
	}
	return r.reserved()
}

func (r *rules) indexServers() reservations {
	aliases := map[string]string{}
	for _, alias := range keysOf(r.servers) {
		if site := siteOf(r.servers[alias]); aliases[site] == "" {
			aliases[site] = alias
		}
	}
	return reservations{prefixset.Of(keysOf(aliases)), aliases}
}

// find returns a reserved alias whose server the address may reach, or "". Nested paths count as one server: /mcp/readonly
// is usually a view of /mcp, and the agent card of / may name /a2a as its interface.
func (r reservations) find(address string) string {
	site := siteOf(address)
	if nested := r.sites.WithPrefix(site); len(nested) > 0 {
		return r.aliases[nested[0]]
	}
	if parent, found := r.sites.PrefixOf(site); found {
		return r.aliases[parent]
	}
	return ""
}

// pathParameter matches the ";v=1" of /mcp;v=1, which servlet containers remove before they route a request.
var pathParameter = regexp.MustCompile(`;[^/]*`)

// siteOf returns the host and base path of the server or peer at a canonical address, with a final slash. Beyond what
// [Endpoint] removes, it maps an agent card to its agent, and the path of the SSE transport to that of Streamable HTTP:
//
//	https://a.example/billing/.well-known/agent-card.json  a.example/billing/
//	https://a.example/cards/billing.json                   a.example/
//	https://a.example/v1/sse                               a.example/v1/mcp/
func siteOf(address string) string {
	host, base, ok := splitAddress(address)
	if !ok {
		return address + "/"
	}
	base = path.Clean(pathParameter.ReplaceAllString(strings.ReplaceAll(base, `\`, "/"), ""))
	if agent, _, wellKnown := strings.Cut(base, "/.well-known/"); wellKnown {
		base = agent
	} else if strings.HasSuffix(base, ".json") {
		base = "" // such a card may describe any agent on its host
	} else if parent, isSSE := strings.CutSuffix(base, "/sse"); isSSE {
		base = parent + "/mcp"
	}
	return host + strings.TrimSuffix(base, "/") + "/"
}

// Endpoint returns a form of a canonical address that is equal for the spellings which usually reach one server.
// It removes the differences between canonical URLs that servers commonly ignore: the
// spelling of the host, the scheme, the query, letter case, and redundant slashes and dots. All
// names and addresses of the local machine count as one host.
func Endpoint(address string) string {
	host, base, ok := splitAddress(address)
	if !ok {
		return address
	}
	return host + path.Clean(base)
}

// splitAddress returns the normalized host and port of a URL, and its path in lower case. It reports false for a
// launcher, and for an invalid host, which egress denies.
func splitAddress(address string) (authority, lowerPath string, ok bool) {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" {
		return "", "", false
	}
	host, err := hostname.Parse(parsed.Hostname())
	if err != nil {
		return "", "", false
	}
	if hostname.MayBeLocal(parsed.Hostname()) {
		host = hostname.Host{Name: "localhost"}
	}
	port := hostname.Port(parsed)
	if port == "80" {
		port = "443"
	}
	return host.Authority("https", port), strings.ToLower(parsed.Path), true
}
