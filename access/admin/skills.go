package admin

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/skillstore"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/tenant/lifecycle"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// maxSkillBytes limits the skills that a tenant's admins publish. A file counts once, however many Versions have it.
const maxSkillBytes = 256 << 20

// storeSkills stores the skills of a Version that is about to be published. It first makes the checks that most often
// reject a publication, so that a rejected one rarely stores anything. The write makes them again.
func (c Client) storeSkills(ctx context.Context, key journal.ResourceKey, version spec.Version, etag string) error {
	if !version.HasSkills() {
		return nil
	}
	if err := c.host.Sync(ctx); err != nil {
		return err
	}
	if _, err := c.checkSpec(key.Tenant, version); err != nil {
		return err
	}
	if err := cmp.Or(c.checkWritable(key), c.checkPut(key, etag), c.checkSize(key, version.Canonical())); err != nil {
		return err
	}
	return c.holdSkills(ctx, key.Tenant, version)
}

// holdSkills stores the skills of a Version within the tenant's limit.
func (c Client) holdSkills(ctx context.Context, tenant string, version spec.Version) error {
	limit := int64(maxSkillBytes)
	if c.isOperator() {
		limit = 0
	}
	err := c.data.Features.Skills.Publish(ctx, tenant, version, limit)
	if errors.Is(err, journal.ErrSkillsFull) {
		return conflictWith(errcode.QuotaFull, "the tenant would exceed its limit of %d MiB of skills; delete Specs that have skills and their Runs, "+
			"or ask a platform admin to publish this one", maxSkillBytes>>20)
	}
	return err
}

// skillExport writes the files of published skills. It writes each skill once, and holds one file in memory at a time.
type skillExport struct {
	store   journal.SkillStore
	w       *lifecycle.Writer
	written map[string]bool
}

// add writes the skills of a published Version.
func (e skillExport) add(ctx context.Context, published Spec) error {
	version, err := storedspec.Published(ctx, published.Tenant, published.Name, published.Definition, "")
	if err != nil && ctx.Err() != nil { // a corrupt Spec must not prevent the export
		return err
	}
	for _, skill := range skillstore.All(version.Spec()) {
		if !e.written[skill.Digest] {
			e.written[skill.Digest] = true
			if err := e.addSkill(ctx, skill); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e skillExport) addSkill(ctx context.Context, skill spec.Skill) error {
	root := skillstore.Root{Store: e.store, Skills: []spec.Skill{skill}}
	dir := filename.Skills + skill.Name + "/"
	files, err := root.List(ctx, dir)
	if _, removed := errors.AsType[*journal.UnknownDocument](err); removed {
		return nil // the skills of an earlier Version made room for newer ones
	}
	account := membudget.From(ctx)
	used := account.Used()
	for _, file := range files {
		data, err := filetree.Content(ctx, root, file)
		if err != nil {
			return err
		}
		e.w.Line("skill_file", map[string]any{
			"skill":  skill.Name,
			"digest": skill.Digest,
			"path":   strings.TrimPrefix(file.Path, dir),
			"base64": append([]byte{}, data...),
		})
		account.RefundTo(used)
	}
	return err
}
