package sqljournal

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

var _ journal.SkillStore = (*Store)(nil)

const (
	// A hold is a row of skill_holds that keeps the skill files of one Version from being garbage-collected. It is kept
	// for at least holdLifetime after its last use. To save writes, the time of the last use is updated at most once
	// per holdRenewal.
	holdLifetime = time.Hour
	holdRenewal  = 10 * time.Minute

	// heldSkills is the FROM and WHERE clause that yields one row for each skill of each hold of the tenant $1, under
	// the aliases "skill" and "hold".
	heldSkills = ` FROM psych_journal.skill_holds AS hold JOIN psych_journal.document_links AS skill
		ON skill.source = 'skills-' || hold.version WHERE hold.tenant = $1`
	// holdHasNoRun is the condition that no stored Run uses the hold's Version. It tests for the document with the
	// Version's definition, which exists exactly as long as such a Run does.
	holdHasNoRun = `NOT EXISTS (SELECT 1 FROM psych_journal.documents WHERE digest = hold.version)`
	// specOfHold is a WHERE clause for admin_resources or admin_history. It selects the rows that publish the Version
	// of the outer query's hold.
	specOfHold = ` WHERE tenant = hold.tenant AND kind = 'spec' AND principal = '' AND name = hold.spec
		AND data = (SELECT body FROM psych_journal.documents WHERE digest = 'skills-' || hold.version)`
	holdInHistory = `EXISTS (SELECT 1 FROM psych_journal.admin_history` + specOfHold + `)`
	holdIsCurrent = `EXISTS (SELECT 1 FROM psych_journal.admin_resources` + specOfHold + `)`
)

// HoldSkills implements [journal.SkillStore].
func (s *Store) HoldSkills(ctx context.Context, hold journal.SkillHold) error {
	if !hold.Published {
		if renewed, err := s.renewHold(ctx, hold); renewed || err != nil {
			return err
		}
	}
	var removed []string
	write := func() error {
		return s.db.Write(ctx, func(ctx context.Context, tx Tx) (err error) {
			err = s.writeHold(ctx, tx, hold)
			if err == nil && hold.MaxBytes > 0 {
				removed, err = fitSkills(ctx, tx, hold)
			}
			return err
		})
	}
	err := write()
	rejected := errors.Is(err, journal.ErrSkillNotHeld) || errors.Is(err, journal.ErrSkillsFull)
	if err != nil && !rejected && s.db.Dialect() == Postgres && ctx.Err() == nil {
		err = write() // a concurrent deletion may have collected a document that the first attempt found
	}
	if err != nil {
		return err
	}
	return s.collectQueued(ctx, removed)
}

// renewHold reports whether the tenant or the platform already has a hold on the Version. If so, it also updates the
// time of the hold's last use, unless that time is less than holdRenewal ago.
func (s *Store) renewHold(ctx context.Context, hold journal.SkillHold) (bool, error) {
	const existing = ` WHERE tenant IN ($1, '*') AND version = $2`
	now := time.Now()
	used, err := Select(ctx, s.db, Value[int64], `SELECT used_at FROM psych_journal.skill_holds`+existing, hold.Tenant, hold.Version)
	if len(used) == 0 || slices.Max(used) > now.Add(-holdRenewal).UnixMicro() {
		return len(used) > 0, err
	}
	renewed, err := Exec(ctx, s.db, `UPDATE psych_journal.skill_holds SET used_at = $3`+existing, hold.Tenant, hold.Version, now.UnixMicro())
	return renewed > 0, err
}

func (s *Store) writeHold(ctx context.Context, tx Tx, hold journal.SkillHold) error {
	if s.db.Dialect() == Postgres { // concurrent publications must count each other
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended('psych_journal skills ' || $1, 0))`, hold.Tenant); err != nil {
			return err
		}
	}
	now := time.Now().UnixMicro()
	published := 0
	if hold.Published {
		published = 1
	}
	renewed, err := tx.Exec(ctx, `UPDATE psych_journal.skill_holds SET used_at = $3, published = published | $4 WHERE tenant = $1 AND version = $2`,
		hold.Tenant, hold.Version, now, published)
	if err == nil && renewed == 0 {
		// Each hold has a document of its own, whose reference keeps the skills alive. Its name is random, because the
		// document of an earlier hold on this Version may still be queued for deletion.
		own := journal.Document{Digest: "skillhold-" + rand.Text(), Body: []byte("{}"), References: []string{"skills-" + hold.Version}}
		if err = s.writeSkills(ctx, tx, hold, own); err == nil {
			_, err = tx.Exec(ctx, `INSERT INTO psych_journal.skill_holds (tenant, version, spec, document, published, used_at) VALUES ($1, $2, $3, $4, $5, $6)`,
				hold.Tenant, hold.Version, hold.Spec, own.Digest, published, now)
		}
	}
	return err
}

// writeSkills stores the documents that a new hold needs: the skills' files that the store lacks, the document that
// lists the Version's skills, and the document in the parameter own, which represents the hold itself. It fails with
// [journal.ErrSkillNotHeld] if a skill's content is not supplied and the tenant has no other hold on that skill.
func (s *Store) writeSkills(ctx context.Context, tx Tx, hold journal.SkillHold, own journal.Document) error {
	d := s.db.Dialect()
	digests := slices.Sorted(maps.Keys(hold.Skills))
	stored, err := Collect(ctx, tx, Value[string], `SELECT digest FROM psych_journal.documents WHERE digest`+d.inList("$1"), listArg(d, digests))
	if err != nil {
		return err
	}
	held, err := Collect(ctx, tx, Value[string], `SELECT DISTINCT skill.digest`+heldSkills+` AND skill.digest`+d.inList("$2"), hold.Tenant, listArg(d, digests))
	if err != nil {
		return err
	}
	for _, digest := range digests {
		switch content := hold.Skills[digest]; {
		case slices.Contains(held, digest), content != nil && slices.Contains(stored, digest):
		case content == nil:
			return journal.ErrSkillNotHeld
		default:
			documents := content()
			if documents[len(documents)-1].Digest != digest {
				return journal.ErrSkillNotHeld
			}
			if err := s.writeDocuments(ctx, tx, documents...); err != nil {
				return err
			}
		}
	}
	return s.writeDocuments(ctx, tx, journal.Document{Digest: own.References[0], Body: hold.Definition, References: digests}, own)
}

// writeDocuments stores documents and their links to other documents, and skips those that are already stored. A
// document must come after the documents that it references.
func (s *Store) writeDocuments(ctx context.Context, tx Tx, documents ...journal.Document) error {
	d := s.db.Dialect()
	for _, document := range documents {
		added, err := tx.Exec(ctx, `INSERT INTO psych_journal.documents (digest, body) VALUES ($1, $2) ON CONFLICT DO NOTHING`, document.Digest, document.Body)
		if added > 0 && len(document.References) > 0 {
			_, err = tx.Exec(ctx, `INSERT INTO psych_journal.document_links `+
				d.Pick(`SELECT DISTINCT $1, value FROM json_each($2)`, `SELECT DISTINCT $1::text, unnest($2::text[])`), document.Digest, listArg(d, document.References))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fitSkills brings a tenant's published skills within hold.MaxBytes, by removing the oldest holds of Versions that are
// neither current nor used by a Run. If that is not enough, it fails with [journal.ErrSkillsFull]. It keeps a recently
// used hold whose Version is not in its Spec's history, because that Version may be about to be published. The caller
// must pass the returned digests to [Store.collectQueued].
func fitSkills(ctx context.Context, tx Tx, hold journal.SkillHold) (digests []string, err error) {
	const published = heldSkills + ` AND hold.published = 1`
	for batch := 1; ; batch *= 2 {
		size, err := Collect(ctx, tx, Value[int64], `SELECT COALESCE(SUM(length(body)), 0) FROM psych_journal.documents WHERE digest IN (
			SELECT skill.source`+published+` UNION SELECT skill.digest`+published+`
			UNION SELECT digest FROM psych_journal.document_links WHERE source IN (SELECT skill.digest`+published+`))`, hold.Tenant)
		if err != nil || size[0] <= hold.MaxBytes {
			return digests, err
		}
		removed, err := removeHolds(ctx, tx, `tenant = $2 AND published = 1 AND version <> $3 AND `+holdHasNoRun+` AND NOT `+holdIsCurrent+
			` AND (used_at < $4 OR `+holdInHistory+`)`, batch, hold.Tenant, hold.Version, time.Now().Add(-holdRenewal).UnixMicro())
		if len(removed) == 0 {
			return nil, cmp.Or(err, journal.ErrSkillsFull)
		}
		digests = append(digests, removed...)
	}
}

// removeHolds deletes the least recently used holds that meet an SQL condition. args[0] is the maximum number of holds
// to delete, and the other arguments are the condition's. It returns the digests of the holds' documents, which the
// caller must pass to [Store.collectQueued]. The DELETE also compares used_at, so that a hold which is renewed
// concurrently survives.
func removeHolds(ctx context.Context, tx Tx, condition string, args ...any) ([]string, error) {
	documents, err := Collect(ctx, tx, Value[string], `DELETE FROM psych_journal.skill_holds WHERE (tenant, version, used_at) IN
		(SELECT tenant, version, used_at FROM psych_journal.skill_holds AS hold WHERE `+condition+` ORDER BY used_at LIMIT $1) RETURNING document`, args...)
	for _, document := range documents {
		if _, err := tx.Exec(ctx, `INSERT INTO psych_journal.released_documents VALUES ($1) ON CONFLICT DO NOTHING`, document); err != nil {
			return nil, err
		}
	}
	return documents, err
}

// ReleaseSkills implements [journal.SkillStore].
func (s *Store) ReleaseSkills(ctx context.Context, tenant string, limit int) (int64, error) {
	condition := `tenant = $2`
	argument := any(tenant)
	if tenant == "" {
		condition = `used_at < $2 AND ` + holdHasNoRun + ` AND NOT ` + holdInHistory
		argument = time.Now().Add(-holdLifetime).UnixMicro()
	}
	return s.releaseHolds(ctx, condition, argument, limit)
}

func (s internal) ReleaseDraft(ctx context.Context, version string) error {
	_, err := s.releaseHolds(ctx, `version = $2 AND `+holdHasNoRun+` AND NOT `+holdInHistory+` AND NOT `+holdIsCurrent, version, math.MaxInt32)
	return err
}

// releaseHolds deletes up to limit holds that meet an SQL condition, together with the skill files that only they kept,
// and returns how many it deleted. The condition refers to argument as $2.
func (s *Store) releaseHolds(ctx context.Context, condition string, argument any, limit int) (int64, error) {
	found, err := Select(ctx, s.db, Value[int], `SELECT 1 FROM psych_journal.skill_holds AS hold WHERE `+condition+` LIMIT $1`, 1, argument)
	var removed []string
	if len(found) > 0 {
		err = s.maintain(ctx, func(ctx context.Context, tx Tx) (err error) {
			removed, err = removeHolds(ctx, tx, condition, limit, argument)
			return err
		})
	}
	if err != nil || len(removed) == 0 {
		return 0, err
	}
	return int64(len(removed)), cmp.Or(s.collectQueued(ctx, removed), s.truncateLog(ctx))
}
