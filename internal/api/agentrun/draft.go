package agentrun

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// Draft is a Version that its author tries without publishing it.
type Draft struct {
	Version spec.Version
	// Owner is the tenant for which the author would publish it, or [admin.Platform].
	Owner string
}

// CheckGrants fails if an operator tries a tenant's draft whose OAuth servers are not all among the confirmed URLs. The
// tenant's admin may have written instructions such as "refund order 7", which would run with the operator's grant.
func (s Service) CheckGrants(version spec.Version, confirmed []string) error {
	var needed []string
	for _, one := range version.Tree() {
		for _, server := range one.Spec().MCPServers {
			if server.OAuth != nil && !slices.Contains(needed, server.Address()) {
				needed = append(needed, server.Address())
			}
		}
	}
	if !s.Caller.Is(access.Operator) || !slices.ContainsFunc(needed, func(url string) bool { return !slices.Contains(confirmed, url) }) {
		return nil
	}
	list, _ := json.Marshal(needed) // strings always encode
	return failure.New(failure.KindAccessDenied, fmt.Sprintf("this draft would act with your own OAuth grants, and a tenant's admin may have written it; "+
		`read its instructions and skills, and then confirm by posting it with "grants": %s`, list), nil)
}

// AuthorizeDraft returns the draft of one of the caller's Runs, if client, which acts for the caller, could still publish
// it. confirmed is as in [Service.CheckGrants], and matters only if the Run does not name its owner.
func (s Service) AuthorizeDraft(ctx context.Context, client admin.Client, started *journal.RunStarted, confirmed []string) (Draft, error) {
	version, err := spec.Parse("the Spec of the draft", started.Definition)
	if err != nil {
		return Draft{}, err
	}
	owner := started.Metadata[runstore.DraftOwnerLabel]
	if owner == "" && s.Caller.Is(access.Operator) { // it started before its author was an operator, or in an earlier release
		owner, err = admin.Platform, s.CheckGrants(version, confirmed)
	}
	draft := Draft{version, cmp.Or(owner, started.Scope.Tenant)}
	return draft, cmp.Or(err, client.CheckDraft(ctx, draft.Owner, version))
}

// CheckAuthor fails if a Run belongs to a draft of the caller that the caller could no longer publish.
func (s Service) CheckAuthor(ctx context.Context, id string) error {
	for runstore.ParentID(id) != "" {
		id = runstore.ParentID(id)
	}
	started, err := runstore.Start(ctx, s.engine().Store, id)
	if started != nil && started.Draft && started.Scope == s.Caller.Scope {
		_, err = s.AuthorizeDraft(ctx, s.Runtime.Admin().As(s.Caller), started, nil)
	}
	return err
}
