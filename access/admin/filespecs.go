package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/skillstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// checkDraftSpec is like checkSpec, but a draft replaces nothing. It may therefore have the name of a Spec in the
// operator's files. It may also be an unedited copy of the current Version from any publisher, because the tenant can already
// run it.
func (c Client) checkDraftSpec(tenant string, version spec.Version) (markers []journal.Resource, err error) {
	current := c.findSpec(tenant, version.Name())
	definition := version.Spec()
	if current.Source != SourceFile && current.Version != version.Hash() {
		return c.checkSpec(tenant, version)
	}
	if err := c.checkPolicy(tenant, definition); err != nil {
		return nil, err
	}
	return nil, cmp.Or(checkTree(definition, c.checkReferences), c.host.Register(version))
}

// supplyFileSkills gives a tenant the skills of the operator's files that a Version names by digest, as a copy of such a
// Spec does. Only an operator can read those Specs.
func (c Client) supplyFileSkills(ctx context.Context, tenant string, version spec.Version) error {
	if !c.isOperator() || !version.HasSkills() {
		return nil
	}
	wanted := map[string]bool{}
	for _, skill := range skillstore.All(version.Spec()) {
		wanted[skill.Digest] = skill.Content() == nil
	}
	for _, file := range c.fileSpecs {
		if file.HasSkills() && slices.ContainsFunc(skillstore.All(file.Spec()), func(skill spec.Skill) bool { return wanted[skill.Digest] }) {
			if err := c.data.Features.Skills.Publish(ctx, tenant, file, 0); err != nil {
				return err
			}
		}
	}
	return nil
}
