package policy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// narrowable lists the fields of [Tenant] that a tenant's own admin may change. Each one either grants no
// permission, or is checked by [Policy.Escalations] for changes that permit more. Any change to another field
// is an escalation.
var narrowable = map[string]bool{
	"Servers": true, "Allow": true, "DenyHosts": true, "Describe": true, "Credentials": true, "Specs": true,
	"Models": true, "ModelCredentials": true, "Launchers": true, "MaxProcesses": true, "Budget": true, "DeleteRuns": true,
	"Rules": true,
}

var wordBoundary = regexp.MustCompile(`([a-z])([A-Z])`)

// Escalations describes each change in settings that only an operator may make, and not the tenant's own
// admin. It fails if the settings are invalid.
func (p *Policy) Escalations(tenant string, settings Tenant) ([]string, error) {
	now, err := compile(settings)
	if err != nil {
		return nil, failure.New(failure.KindSpecInvalid, err.Error(), err)
	}
	old := p.rulesOf(tenant)
	c := widenings(old, now)
	if limit := cmp.Or(now.maxProcesses, defaultMaxProcesses); limit > p.MaxProcesses(tenant) {
		c.add("max_processes rose to %d", limit)
	}
	// A new credential binding or alias reservation restricts the operator's Specs, but permits more in the
	// tenant's own Specs.
	for _, name := range keysOf(now.bindings) {
		if _, bound := old.binding(name); !bound && len(now.bindings[name]) > 0 {
			c.add("credentials.%s would let the tenant's Specs send the operator's secrets to these URLs", name)
		}
	}
	reserved := old.reservedEndpoints()
	for _, alias := range keysOf(now.servers) {
		if address := now.servers[alias]; address != old.servers[alias] && reserved[endpointOf(address)] != "" {
			c.add("servers.%s adds an alias for a reserved URL", alias)
		}
	}
	before, after := old.fields(), now.fields()
	for _, field := range keysOf(before, after) {
		if !narrowable[field] && !bytes.Equal(before[field], after[field]) {
			c.add("%s changed", strings.ToLower(wordBoundary.ReplaceAllString(field, "${1}_$2")))
		}
	}
	return c, nil
}

// fields returns the encoded settings by field name.
func (r *rules) fields() (fields map[string]json.RawMessage) {
	_ = json.Unmarshal(r.settings, &fields) // rules without settings have no fields
	return fields
}

// Binds reports whether a tenant's policy limits a secret to certain URLs.
func (p *Policy) Binds(tenant, secret string) bool {
	_, bound := p.rulesOf(tenant).binding(secret)
	return bound
}

// CheckAlias fails if a use refers to a reserved URL by an alias that is not reserved for it. Such an alias
// would evade the tool patterns and approval rules of the reserved alias.
func (p *Policy) CheckAlias(use Use) error {
	r := p.rulesOf(use.Tenant)
	if r.servers[use.Server] == use.URL {
		return nil
	}
	if alias, reserved := r.reservedEndpoints()[endpointOf(use.URL)]; reserved {
		return denied(nil, "the tenant's servers setting requires the alias %q and its exact URL for this server", alias)
	}
	return nil
}

// reservedEndpoints maps the endpoint of each reserved URL to one of its aliases.
func (r *rules) reservedEndpoints() map[string]string {
	aliases := map[string]string{}
	for alias, address := range r.servers {
		aliases[endpointOf(address)] = alias
	}
	return aliases
}

// endpointOf removes the differences between canonical URLs that servers commonly ignore: the
// spelling of the host, the scheme, the query, letter case, and redundant slashes and dots. All
// names and addresses of the local machine count as one host.
func endpointOf(address string) string {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" {
		return address // a launcher
	}
	host, err := hostname.Parse(parsed.Hostname())
	if err != nil {
		return address // egress denies it
	}
	if hostname.MayBeLocal(parsed.Hostname()) {
		host = hostname.Host{Name: "localhost"}
	}
	port := hostname.Port(parsed)
	if port == "80" {
		port = "443"
	}
	return host.Authority("https", port) + strings.ToLower(path.Clean(parsed.Path))
}
