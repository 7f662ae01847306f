package policy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// narrowable lists the fields of [Tenant] that a tenant's own admin may change. Each one either grants no
// permission, or is checked by [Policy.Escalations] for changes that permit more. Any change to another field
// is an escalation.
var narrowable = map[string]bool{
	"Servers": true, "Allow": true, "DenyHosts": true, "Describe": true, "Credentials": true, "Specs": true,
	"Models": true, "ModelCredentials": true, "Launchers": true, "MaxProcesses": true, "Budget": true, "DeleteRuns": true,
	"Rules": true, "ApprovalsByOther": true, "IdentityURLs": true,
}

var wordBoundary = regexp.MustCompile(`([a-z])([A-Z])`)

// Escalations describes the changes of a tenant's policy that only an operator may make, and not the tenant's own admin.
type Escalations struct {
	// Widened lists the changes that may permit something new.
	Widened []string
	// Other lists the changes of fields that are not [narrowable], whatever their direction.
	Other []string
}

// Escalations compares settings with the tenant's current policy. process holds the rules for all tenants. It fails if a
// setting other than Rules is invalid.
func (p *Policy) Escalations(process approval.Rules, tenant string, settings Tenant) (Escalations, error) {
	now, err := compile(settings)
	if err != nil {
		return Escalations{}, failure.New(failure.KindSpecInvalid, err.Error(), err)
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
			c.add("%s would let the tenant's Specs send the operator's secrets to these URLs", credentialField(name))
		}
	}
	reserved := old.reservations()
	exempt := old.exemptions(process)
	isLent := old.lentAddresses()
	for _, alias := range keysOf(now.servers) {
		address := now.servers[alias]
		isNew := address != old.servers[alias]
		if isNew && reserved.find(address) != "" {
			c.add("servers.%s adds an alias for a reserved URL", alias)
		} else if isNew && isLent(address) {
			c.add("servers.%s chooses the alias of a launcher, or of a URL in credentials or identity_urls", alias)
		}
		if exempt.CheckAlias(alias) != nil {
			c.add("servers.%s reserves an alias whose tools the approval rules exempt", alias)
		}
	}
	return Escalations{Widened: c, Other: operatorFieldChanges(old, now)}, nil
}

// lentAddresses returns a function that reports whether the tenant may reach an address with something that the operator
// provides: a launcher, a secret or the users' identity. Only the operator chooses the alias of such a server.
func (r *rules) lentAddresses() func(address string) bool {
	urls := append(r.boundURLs(), r.identityURLs...)
	slices.Sort(urls)
	return func(address string) bool {
		_, isLauncher := messages.LauncherOf(address)
		return isLauncher || hasSorted(urls, address)
	}
}

// operatorFieldChanges names each changed field that is not [narrowable].
func operatorFieldChanges(old, now *rules) (c changes) {
	before := old.fields()
	after := now.fields()
	for _, field := range keysOf(before, after) {
		if !narrowable[field] && !bytes.Equal(before[field], after[field]) {
			c.add("%s changed", strings.ToLower(wordBoundary.ReplaceAllString(field, "${1}_$2")))
		}
	}
	return c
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
