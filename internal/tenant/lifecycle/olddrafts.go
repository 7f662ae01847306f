package lifecycle

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// firstLabellingGuard is the [journal.RunStarted.Guard] of release 0.5.0, which was also the first to label an operator's
// draft with its tenant. A lower value identifies a Run of an earlier release.
const firstLabellingGuard = behaviour.CountsCalls

// findOldDrafts returns the Runs in which operators have tried the tenant's Specs under release 0.4.0. That release did
// not record a draft's tenant, so the tenant's audit log and the history of its Specs must still exist. A draft counts as
// the tenant's if an operator from another tenant wrote it, and it has the name of a Spec that the tenant has published.
// If another owner also has a Spec of that name, the draft must contain something that only the tenant's Spec has.
func (p pass) findOldDrafts(ctx context.Context) (drafts []journal.RunInfo, _ error) {
	if !p.Features.Has.Admin { // no Spec can have been published
		return nil, nil
	}
	names, operators, err := p.specsAndOperators(ctx)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	for operator := range operators {
		// An operator's token may also serve a backend with many Runs, so let the store select those of each Spec.
		for name := range names {
			found, err := p.oldDraftsOf(ctx, operator, name)
			if err != nil {
				return nil, err
			}
			drafts = append(drafts, found...)
		}
	}
	return drafts, nil
}

// oldDraftsOf is like [pass.findOldDrafts] for one operator and the name of one Spec.
func (p pass) oldDraftsOf(ctx context.Context, operator messages.Scope, name string) (drafts []journal.RunInfo, _ error) {
	filter := journal.Filter{
		Query: journal.Query{Tenant: operator.Tenant, Principal: operator.Principal},
		Spec:  name,
		Kind:  journal.KindAgent,
	}
	candidates, err := p.searchDrafts(ctx, filter, func(run journal.RunInfo) bool {
		return run.Scope == operator && run.Spec == name && run.Metadata[runstore.DraftOwnerLabel] == ""
	})
	if err != nil {
		return nil, err
	}
	for _, run := range candidates {
		isOurs, err := p.isOldDraftOfTenant(ctx, run.RunID)
		if err != nil {
			return nil, err
		}
		if isOurs {
			drafts = append(drafts, run)
		}
	}
	return drafts, nil
}

// specsAndOperators returns the names of all Specs that the tenant has ever published, and the operators in other tenants.
// Those are the ones with a known token, and everyone who has acted in this tenant from outside.
func (p pass) specsAndOperators(ctx context.Context) (names map[string]bool, operators map[messages.Scope]bool, _ error) {
	names = map[string]bool{}
	operators = map[messages.Scope]bool{}
	for record, err := range p.Registry.AuditLog(ctx, p.Scope.Tenant) {
		if err != nil {
			return nil, nil, err
		}
		if registry.IsPublication(record) {
			names[record.Target] = true
		}
		operators[record.Actor] = true
	}
	for _, operator := range p.Authors.Operators() {
		operators[operator] = true
	}
	maps.DeleteFunc(operators, func(scope messages.Scope, _ bool) bool { return scope.Tenant == p.Scope.Tenant || scope.Tenant == "" })
	return names, operators, nil
}

// isOldDraftOfTenant makes the checks of [pass.findOldDrafts] that need the Run's first record.
func (p pass) isOldDraftOfTenant(ctx context.Context, id string) (bool, error) {
	started, err := runstore.Start(ctx, p.Store, id)
	if started == nil || started.Guard >= firstLabellingGuard {
		return false, err
	}
	namesakes := slices.DeleteFunc(p.Registry.ListAll(registry.KindSpec), func(entry *registry.Entry) bool { return entry.Name != started.Spec })
	if len(namesakes) == 0 {
		return true, nil
	}
	distinctive, err := p.publishedContent(ctx, started.Spec)
	if err != nil {
		return false, err
	}
	for _, entry := range namesakes {
		version, _ := entry.Spec() // a Spec that this release cannot parse has no content to compare
		for _, part := range contentOf(version) {
			delete(distinctive, part)
		}
	}
	draft, err := storedspec.OfRun(ctx, "the Spec of run "+id, started)
	return slices.ContainsFunc(contentOf(draft), func(part string) bool { return distinctive[part] }), err
}

// publishedContent returns the [contentOf] every stored Version of one of the tenant's Specs.
func (p pass) publishedContent(ctx context.Context, name string) (map[string]bool, error) {
	store, err := p.Registry.Store()
	if err != nil {
		return nil, err
	}
	content := map[string]bool{}
	key := journal.ResourceKey{Kind: registry.KindSpec, Tenant: p.Scope.Tenant, Name: name}
	for before := int64(math.MaxInt64); ; {
		page, err := store.ResourceHistory(ctx, key, before, exportPage)
		if err != nil || len(page) == 0 {
			return content, err
		}
		for _, state := range page {
			before = state.Revision
			version, _ := registry.Decode(state).Spec() // a Spec that this release cannot parse has no content to compare
			for _, part := range contentOf(version) {
				content[part] = true
			}
		}
	}
}

// contentOf returns the parts of a Version that an edited copy is likely to keep: the lines of its instructions, the
// digests of its skills and the addresses of its servers. It includes those of the sub-agents.
func contentOf(version spec.Version) (parts []string) {
	for _, agent := range version.Tree() {
		definition := agent.Spec()
		for line := range strings.Lines(definition.Instructions) {
			if line = strings.TrimSpace(line); line != "" {
				parts = append(parts, line)
			}
		}
		for _, skill := range definition.Skills {
			parts = append(parts, skill.Digest)
		}
		for _, server := range definition.MCPServers {
			parts = append(parts, server.Address())
		}
	}
	return parts
}
