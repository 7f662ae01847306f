package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// Omission is a field by which the entry [Unlisted] restricts tenants, and which a tenant's own policy does not mention.
// Entries are not merged, so the restriction does not apply to that tenant.
type Omission struct {
	Field string
	// Value is the YAML with which a policy states that it has no such restriction.
	Value string
}

// restrictingFields lists the fields whose omission permits more. restricts reports whether the entry [Unlisted] has the
// restriction, and isSet whether a tenant's own policy mentions the field.
//
// A list that permits nothing, such as "allow: {}", does not count. It only keeps unlisted tenants out, and the purpose
// of listing a tenant is to let it in.
var restrictingFields = []struct {
	Omission
	restricts func(*rules) bool
	isSet     func(Tenant) bool
}{
	{
		Omission{"specs", `["*"]`},
		func(r *rules) bool { return permitsOnlySome(r.specs) },
		func(t Tenant) bool { return t.Specs != nil },
	},
	{
		Omission{"models", `["*"]`},
		func(r *rules) bool { return permitsOnlySome(r.models) },
		func(t Tenant) bool { return t.Models != nil },
	},
	{
		// Without its own key, a tenant would use the operator's.
		Omission{"model_credentials", "{}"},
		func(r *rules) bool { return len(r.modelCredentials) > 0 },
		func(t Tenant) bool { return t.ModelCredentials != nil },
	},
	{
		Omission{"allow", `{"*": ["*"]}`},
		func(r *rules) bool { return len(r.tools) > 0 },
		func(t Tenant) bool { return t.Allow != nil },
	},
	{
		Omission{"servers", "{}"},
		func(r *rules) bool { return len(r.servers) > 0 },
		func(t Tenant) bool { return t.Servers != nil },
	},
	{
		Omission{"credentials", "{}"},
		func(r *rules) bool { return len(r.boundURLs()) > 0 },
		func(t Tenant) bool { return t.Credentials != nil },
	},
	{
		Omission{"rules", "[]"},
		func(r *rules) bool { return len(r.custom) > 0 },
		func(t Tenant) bool { return t.Rules != nil },
	},
	{
		Omission{"bind", "[]"},
		func(r *rules) bool { return len(r.bind) > 0 },
		func(t Tenant) bool { return t.Bind != nil },
	},
	{
		Omission{"egress", "{deny_hosts: []}"},
		func(r *rules) bool { return len(r.denyHosts) > 0 },
		func(t Tenant) bool { return t.DenyHosts != nil },
	},
	{
		Omission{"budget", "{}"},
		func(r *rules) bool { return r.budget != model.Budget{} },
		func(t Tenant) bool { return t.Budget != model.Budget{} },
	},
	{
		// A tenant without launchers starts no process, so it need not mention the limit.
		Omission{"max_processes", strconv.Itoa(defaultMaxProcesses)},
		func(r *rules) bool { return r.maxProcesses > 0 && r.maxProcesses < defaultMaxProcesses },
		func(t Tenant) bool { return t.MaxProcesses > 0 || len(t.Launchers) == 0 },
	},
	{
		// The top-level period would apply instead. It may keep the tenant's Runs for longer, or delete them sooner.
		Omission{"retention", "{}"},
		func(r *rules) bool { return r.retention != journal.Retention{} },
		func(t Tenant) bool { return t.Retention != journal.Retention{} },
	},
	{
		Omission{"webhooks", "{}"},
		func(r *rules) bool { return len(r.webhooks) > 0 },
		func(t Tenant) bool { return t.Webhooks != nil },
	},
	{
		Omission{"approvals", "{by_other: false}"},
		func(r *rules) bool { return r.byOther },
		func(t Tenant) bool { return t.ApprovalsByOther },
	},
	{
		Omission{"delete_runs", "owner"},
		func(r *rules) bool { return r.onlyAdminsDelete },
		func(t Tenant) bool { return t.DeleteRuns != "" },
	},
}

// permitsOnlySome reports whether a list permits some names but not all. Only one that permits all matches the name "*".
func permitsOnlySome(names narrow.Grant) bool {
	return !names.Permits("*") && !names.Equal(narrow.None())
}

// boundURLs returns the URLs that the setting credentials lists for any secret.
func (r *rules) boundURLs() []string {
	return slices.Concat(slices.Collect(maps.Values(r.bindings))...)
}

// Omissions returns the restrictions of [Unlisted] that a tenant's own settings lift without mentioning them.
func (p *Policy) Omissions(name string, settings Tenant) []Omission {
	unlisted := cmp.Or(p.tenants[Unlisted], p.stored[Unlisted])
	if name == Unlisted || unlisted == nil {
		return nil
	}
	// Unlisted tenants may use no Spec, or are denied. The entry is then no model for the tenants that are let in.
	if unlisted.specs.Equal(narrow.None()) {
		return nil
	}
	var omissions []Omission
	for _, field := range restrictingFields {
		isMentioned := field.isSet(settings) || slices.Contains(settings.Lifts, field.Field)
		if field.restricts(unlisted) && !isMentioned {
			omissions = append(omissions, field.Omission)
		}
	}
	return omissions
}

// CheckOmissions fails with [failure.SpecInvalid] if a tenant's new settings have [Policy.Omissions]. previous holds the
// settings that they replace, or is nil. What those omit may stay omitted, because the write does not lift it.
func (p *Policy) CheckOmissions(name string, settings Tenant, previous *Tenant) error {
	omissions := p.Omissions(name, settings)
	if previous != nil {
		existing := p.Omissions(name, *previous)
		omissions = slices.DeleteFunc(omissions, func(omission Omission) bool { return slices.Contains(existing, omission) })
	}
	if len(omissions) == 0 {
		return nil
	}
	return failure.New(failure.KindSpecInvalid, DescribeOmissions(name, omissions), nil)
}

// DescribeOmissions returns a message that names a tenant's omissions and the lines that end them.
func DescribeOmissions(name string, omissions []Omission) string {
	var fields, lines []string
	for _, omission := range omissions {
		fields = append(fields, omission.Field)
		lines = append(lines, omission.Field+": "+omission.Value)
	}
	return fmt.Sprintf(`tenant %q does not inherit the %s of the tenant "*"; copy each field to its policy, or lift it with %s`,
		name, strings.Join(fields, ", "), strings.Join(lines, ", "))
}

// LiftsIn returns the value of Lifts for a policy in a document. It names the fields that the document mentions, and whose
// decoded value may look as if it did not. has reports whether the document has a path, such as "budget".
func LiftsIn(has func(path string) bool) []string {
	var lifts []string
	if has("budget") {
		lifts = append(lifts, "budget")
	}
	if has("retention") {
		lifts = append(lifts, "retention")
	}
	if has("approvals.by_other") {
		lifts = append(lifts, "approvals")
	}
	return lifts
}

// AllowsAll reports whether the setting allow is {"*": ["*"]}, which permits every tool of every server.
func AllowsAll(allow map[string][]string) bool {
	return len(allow) == 1 && slices.Equal(allow["*"], []string{"*"})
}
