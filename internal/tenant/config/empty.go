package config

import (
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/journal"
)

// A template or an environment variable can leave a key blank, null or "". Such a key decodes like an omitted one. Where
// omitting it turns a protection off, the file would look protected and not be, so the empty value is an error.

// emptyCheck finds those keys in one document.
type emptyCheck struct {
	source *strictyaml.Source
	found  *strictyaml.Problems
}

// reject adds a problem if the document has the key at path although isEmpty is set. advice completes the message.
func (c emptyCheck) reject(path string, isEmpty bool, advice string) {
	if isEmpty && c.source.Mentions(path) {
		c.found.Add(path, "%s is empty; %s", strings.TrimPrefix(path, "$."), advice)
	}
}

// rejectBlankSwitch is like reject for a boolean, whose decoded value cannot tell false from blank.
func (c emptyCheck) rejectBlankSwitch(path string) {
	c.reject(path, !c.source.Has(path), "write true or false")
}

func (c Config) checkEmptyValues(source *strictyaml.Source, found *strictyaml.Problems) {
	check := emptyCheck{source, found}
	check.reject("$.secrets.content_key", c.Secrets.ContentKey == "",
		"name the secret that encrypts the store, or remove the key to store conversations unencrypted")
	check.reject("$.secrets.token_key", c.Secrets.TokenKey == "", "name the secret that encrypts the tokens, or remove the key")
	check.reject("$.pins", c.Pins == "", "name the pins file, or remove the key to pin no server")
	check.reject("$.egress.allow_hosts", c.Egress.AllowHosts == nil, "list the allowed hosts, or remove the key to allow every host")
	check.reject("$.audit", c.Audit == nil, "set audit.file, or remove the key to write no audit feed")
	if c.HTTP != nil && c.HTTP.OIDC != nil {
		check.reject("$.http.oidc.require", c.HTTP.OIDC.Require == nil, "list the required claims, or write {} to require none")
	}
	check.rejectBlankSwitch("$.approvals.by_other")
	check.rules("$", c.Rules)
	for name, tenant := range c.Tenants {
		check.tenant(strictyaml.Join("$.tenants", name), tenant)
	}
}

// EmptyValues returns the protective settings that are empty in source, which is the document of one tenant's policy. It is
// not for stored policies, which must keep their meaning.
func (t Tenant) EmptyValues(source *strictyaml.Source) (found strictyaml.Problems) {
	emptyCheck{source, &found}.tenant("$", t)
	return found
}

func (c emptyCheck) tenant(path string, tenant Tenant) {
	c.rejectBlankSwitch(path + ".approvals.by_other")
	c.reject(path+".delete_runs", tenant.DeleteRuns == "", "write owner or admin")
	c.rules(path, tenant.Rules)
}

// rules checks the field "rules" of the object at path. An empty condition makes a rule that asks or denies stricter.
func (c emptyCheck) rules(path string, rules []approval.Rule) {
	for i, rule := range rules {
		at := strictyaml.Index(path+".rules", i)
		if rule.Then == journal.VerdictAllow {
			c.reject(at+".when", rule.When == "", "write a condition, or remove the key to allow every call of the rule's tools")
		}
		if rule.Total != nil {
			c.reject(at+".total.of", rule.Total.Of == "", "write what to add up, such as args.amount, or remove the key to count calls")
		}
	}
}
