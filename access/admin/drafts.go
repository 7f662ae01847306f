package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const verbDraft = "draft"

// PrepareDraft prepares a Run of a Version that the caller could publish for a tenant or for [Platform], without
// publishing it. It has the checks of [Client.PutSpec], apart from the ETag, and stores the Version's skills within
// the same limit. It also accepts a Spec's current Version, and the name of a Spec in the operator's files.
// The Run must be in the caller's own Scope. Package httpapi starts such Runs.
func (c Client) PrepareDraft(ctx context.Context, tenant string, version spec.Version) error {
	if err := c.CheckDraft(ctx, tenant, version); err != nil {
		return err
	}
	if err := c.supplyFileSkills(ctx, tenant, version); err != nil {
		return err
	}
	if err := c.holdSkills(ctx, tenant, version); err != nil || !c.isForeign(tenant) {
		return err
	}
	return c.data.Features.Skills.Share(ctx, c.caller.Scope.Tenant, version)
}

// isForeign reports whether a Spec's owner is a tenant other than the caller's. Only an operator can try such a Spec.
func (c Client) isForeign(tenant string) bool {
	return tenant != c.caller.Scope.Tenant && tenant != Platform
}

// checkForeignSecrets rejects another tenant's Spec that could send a secret of the caller's tenant to any URL. The owner's
// admin may have chosen both the secret's name and the URL, and once published, the Spec would send only the owner's secret.
func (c Client) checkForeignSecrets(definition spec.Spec) error {
	own := c.caller.Scope.Tenant
	current := c.host.Planes.Policy()
	for i, server := range definition.MCPServers {
		use, err := policy.UseOfServer(own, server)
		if err != nil {
			return inField(definition.ServerField(i), err)
		}
		for _, name := range append(use.Secrets, use.Credential) {
			if name != "" && !current.Binds(own, name) { // the policy rejects a call that sends a bound secret to another URL
				return denied("%s: a draft runs in your own tenant, so this Spec of another tenant would send your secret %s to its URL; "+
					"list the URL for it in the credentials setting of tenant %q, or use a token of the Spec's tenant",
					definition.ServerField(i), secretname.Quote(name), own)
			}
		}
	}
	return nil
}

// CheckDraft is like [Client.PrepareDraft] for a Version that a stored Run of the caller already has.
func (c Client) CheckDraft(ctx context.Context, tenant string, version spec.Version) error {
	if err := cmp.Or(c.CheckWrite(tenant), checkName("name", version.Name()), checkStorable(version)); err != nil {
		return err
	}
	if err := cmp.Or(c.checkRate(verbDraft), c.checkAuditQuota(verbDraft)); err != nil {
		return err
	}
	if err := c.host.Sync(ctx); err != nil {
		return err
	}
	key := specKey(tenant, version.Name())
	markers, err := c.checkUnpublished(tenant, version)
	if err == nil {
		err = c.host.CheckPasted(ctx, tenant, version)
	}
	if err == nil && c.isForeign(tenant) {
		err = checkTree(version.Spec(), c.checkForeignSecrets)
	}
	if err == nil && version.HasSkills() { // the day makes the note outlast each use
		name := inventory.DraftSkills.Name(version.Hash(), time.Now().UTC().Format(time.DateOnly))
		err = c.data.Features.Notes.PutNote(ctx, c.caller.Scope, name, []byte(version.Hash()), inventory.DraftSkills.Lifetime)
	}
	if err != nil || len(markers) == 0 {
		return err
	}
	// A draft sends secrets to its URLs as a published Spec does, so the same pairs must restrict them.
	_, err = c.write(ctx, "draft_secrets", key, func(detail *string) ([]journal.Resource, error) {
		*detail = "version " + version.Hash()
		_, err := c.checkSpec(tenant, version)
		return slices.Clone(markers), err
	})
	return err
}

// checkUnpublished has the checks of a draft that need only this process's copy of the tenant's resources. It returns the
// markers of [Client.checkSpec].
func (c Client) checkUnpublished(tenant string, version spec.Version) (markers []journal.Resource, err error) {
	key := specKey(tenant, version.Name())
	markers, err = c.checkDraftSpec(tenant, version)
	err = cmp.Or(c.checkWritable(key), err, c.checkSize(key, version.Canonical()))
	if err == nil && c.host.Get(key) == nil {
		err = c.checkQuota(key)
	}
	return markers, err
}

// RecordDraft adds the start of a draft's Run to the audit log of the caller's own tenant, whose tools and budget the
// Run uses.
func (c Client) RecordDraft(ctx context.Context, version spec.Version, runID string) error {
	return c.recordUnlessErased(ctx, journal.AuditRecord{
		Action: "spec." + verbDraft,
		Tenant: c.caller.Scope.Tenant,
		Target: version.Name(),
		Detail: "version " + version.Hash() + ", run " + runID,
	})
}
