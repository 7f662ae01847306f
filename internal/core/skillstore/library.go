// Package skillstore stores the files of skills and reads them back.
//
// A Run reads a skill by the digest in its Version, without a check of its own. That is safe because [Library.Hold]
// precedes every Run and publication, and fails unless the tenant has supplied the files.
package skillstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/core/skill"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// The prefixes keep the names of these documents apart from all others. They are stored.
	manifestPrefix, filePrefix = "skill-", "skillfile-"
	// renewAfter is how long a process relies on a hold without asking the store.
	renewAfter = time.Minute
	maxRenewed = 1 << 15
)

// Library is a runtime's access to stored skills. It is safe for concurrent use.
type Library struct {
	Store journal.SkillStore

	mu      sync.Mutex
	renewed map[holdKey]time.Time
}

type holdKey struct{ tenant, version string }

// New returns the Library of a store.
func New(store journal.SkillStore) *Library {
	return &Library{Store: store, renewed: map[holdKey]time.Time{}}
}

// Hold makes the skills of a Version and its sub-agents available to a Run that a tenant is about to start.
func (l *Library) Hold(ctx context.Context, tenant string, version spec.Version) error {
	if !version.HasSkills() {
		return nil
	}
	key := holdKey{tenant, version.Hash()}
	now := time.Now()
	l.mu.Lock()
	at, known := l.renewed[key]
	l.mu.Unlock()
	if known && now.Sub(at) < renewAfter {
		return nil
	}
	if err := l.hold(ctx, holdOf(tenant, version)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.renewed) >= maxRenewed {
		clear(l.renewed)
	}
	l.renewed[key] = now
	return nil
}

// Publish is like [Library.Hold] for a Version that a tenant is about to publish. It fails with
// [journal.ErrSkillsFull] if the tenant's published skills would exceed maxBytes, unless that is 0.
func (l *Library) Publish(ctx context.Context, tenant string, version spec.Version, maxBytes int64) error {
	if !version.HasSkills() {
		return nil
	}
	hold := holdOf(tenant, version)
	hold.Published = true
	hold.MaxBytes = maxBytes
	return l.hold(ctx, hold)
}

// Share gives a tenant the skills of a Version that another tenant holds. The caller must be entitled to read them.
func (l *Library) Share(ctx context.Context, tenant string, version spec.Version) error {
	if !version.HasSkills() {
		return nil
	}
	hold := holdOf(tenant, version)
	for name, documents := range hold.Skills {
		if documents == nil {
			// A store asks only for a skill that it lacks, and rejects this one because its digest differs.
			hold.Skills[name] = func() []journal.Document { return []journal.Document{{}} }
		}
	}
	return l.hold(ctx, hold)
}

func (l *Library) hold(ctx context.Context, hold journal.SkillHold) error {
	err := l.Store.HoldSkills(fair.WithTenant(ctx, hold.Tenant), hold)
	if errors.Is(err, journal.ErrSkillNotHeld) {
		return failure.New(failure.KindSpecInvalid, fmt.Sprintf(
			"the Spec %q names a skill by its digest, but the tenant has not stored that skill; give the skill's files instead, or in a Spec's file its path", hold.Spec), err)
	}
	return err
}

// All returns the skills of a Spec and of its sub-agents.
func All(definition spec.Spec) []spec.Skill {
	skills := definition.Skills
	for _, agent := range definition.Agents {
		skills = append(skills[:len(skills):len(skills)], All(*agent.Spec)...)
	}
	return skills
}

func holdOf(tenant string, version spec.Version) journal.SkillHold {
	hold := journal.SkillHold{
		Tenant:     tenant,
		Spec:       version.Name(),
		Version:    version.Hash(),
		Definition: version.Canonical(),
		Skills:     map[string]func() []journal.Document{},
	}
	for _, listed := range All(version.Spec()) {
		name := manifestPrefix + listed.Digest
		if content := listed.Content(); content != nil {
			hold.Skills[name] = func() []journal.Document { return documentsOf(maps.Collect(content)) }
		} else if hold.Skills[name] == nil {
			hold.Skills[name] = nil
		}
	}
	return hold
}

// documentsOf returns a document for each file that is not empty, followed by the manifest.
func documentsOf(files map[string]string) (documents []journal.Document) {
	list := skill.List(files)
	text := skill.Manifest(list)
	manifest := journal.Document{Digest: manifestPrefix + skill.Digest(text), Body: []byte(text)}
	for _, file := range list {
		if file.Size > 0 {
			documents = append(documents, journal.Document{Digest: filePrefix + file.Digest, Body: []byte(files[file.Path])})
			manifest.References = append(manifest.References, filePrefix+file.Digest)
		}
	}
	return append(documents, manifest)
}

// Release deletes a batch of a tenant's skills; see [journal.SkillStore.ReleaseSkills].
func (l *Library) Release(ctx context.Context, tenant string, limit int) (int64, error) {
	l.mu.Lock()
	maps.DeleteFunc(l.renewed, func(key holdKey, _ time.Time) bool { return key.tenant == tenant })
	l.mu.Unlock()
	return l.Store.ReleaseSkills(ctx, tenant, limit)
}
