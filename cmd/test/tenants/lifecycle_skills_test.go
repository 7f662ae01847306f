package tenants_test

import (
	"errors"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/core/skillstore"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// withSkill returns a Spec whose skill has 10 KB of one letter.
func withSkill(t testing.TB, name, letter string) spec.Version {
	return harness.Agent(t, func(s *spec.Spec) {
		s.Name, s.Skills = name, []spec.Skill{{Files: map[string]spec.SkillFile{
			"SKILL.md": {Text: "---\nname: a\ndescription: d\n---\n"}, "data": {Text: strings.Repeat(letter, 10_000)}, "empty": {},
		}}}
	})
}

func TestSkills_AreKeptWhileInUse(t *testing.T) {
	t.Parallel()
	eachStore(t, func(s *stores) {
		t, ctx := s.t, s.t.Context()
		s.runtime = harness.Start(t, psych.Options{Store: s.journal, Model: harness.ByInput()})
		library := storeext.Resolve(s.journal).Skills
		publish := func(version spec.Version, etag string) error {
			err := library.Publish(ctx, "acme", version, 35_000) // a smaller limit than that of PutSpec
			if err == nil {
				s.must(s.runtime.Admin().PutSpec(ctx, "acme", version, etag))
			}
			return err
		}
		want := func(after, letters string) {
			t.Helper()
			s.must(s.db.ExecContext(ctx, `UPDATE skill_holds SET used_at = used_at - 7200000000`))
			s.must(s.runtime.Sweep(ctx))
			stored := ""
			for _, letter := range strings.Split("abcdefg", "") {
				if _, err := (skillstore.Root{Store: library.Store, Skills: withSkill(t, "x", letter).Spec().Skills}).Load(ctx, "a"); err == nil {
					stored += letter
				}
			}
			if files := column(t, s.db, `SELECT digest FROM documents WHERE length(body) = 10000`); stored != letters || len(files) != len(letters) {
				t.Errorf("after %s the store has the skills %q and %d large files, want %q", after, stored, len(files), letters)
			}
		}
		run := func(scope psych.Scope, version spec.Version) string {
			started, err := s.runtime.Start(ctx, scope, version, "hello")
			check(t, err)
			s.must(started.Wait(ctx))
			return started.ID()
		}

		check(t, publish(withSkill(t, "desk", "a"), ""))
		ofFirst := run(lifecycleAnn, withSkill(t, "desk", "a"))
		for _, letter := range []string{"b", "c"} {
			check(t, publish(withSkill(t, "desk", letter), admin.AnyETag))
		}
		want("three publications", "abc")
		check(t, publish(withSkill(t, "second", "d"), ""))
		want("making room", "acd") // a has a Run, and c is current
		if err := publish(withSkill(t, "third", "e"), ""); !errors.Is(err, journal.ErrSkillsFull) {
			t.Errorf("publishing beyond the limit: %v", err)
		}
		if _, err := s.runtime.Admin().RollbackSpec(ctx, "acme", "desk", withSkill(t, "desk", "b").Hash(), admin.AnyETag); err == nil {
			t.Error("a Version was restored without its skills")
		}
		check(t, s.runtime.Runs().Delete(ctx, ofFirst, "test"))
		check(t, publish(withSkill(t, "third", "e"), ""))

		other := psych.Scope{Tenant: "globex"}
		unpublished := run(other, withSkill(t, "embedded", "f"))
		run(other, withSkill(t, "embedded", "c"))
		want("Runs of unpublished Specs", "cdef")
		check(t, s.runtime.Runs().Delete(ctx, unpublished, "test"))
		want("the deletion of a Run", "cde")
		check(t, s.runtime.Admin().EraseTenant(ctx, "acme"))
		want("an erasure", "c")
	})
}
