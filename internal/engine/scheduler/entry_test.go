package scheduler

import (
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

func TestBecome_CountsSlotsAndReportsIllegalTransitions(t *testing.T) {
	m := newMachine(settings{maxRuns: 2, maxPerTenant: 2})
	r := m.entry(journal.Orphan{RunID: "r", Tenant: "acme"})
	for _, step := range []struct {
		next      phase
		slots     int
		isIllegal bool
	}{
		{checking, 0, false},
		{claiming, 1, false},
		{executing, 1, false},
		{executing, 1, true},
		{waiting, 0, false},
		{executing, 1, false},
		{forgotten, 0, false},
		{forgotten, 0, true},
	} {
		previous := r.phase
		m.effects = nil
		m.become(r, step.next)
		reported := slices.ContainsFunc(m.effects, func(effect any) bool {
			_, isReport := effect.(illegalTransition)
			return isReport
		})
		if m.slots != step.slots || reported != step.isIllegal {
			t.Errorf("from %s to %s: %d slots, reported as illegal: %v", previous, step.next, m.slots, reported)
		}
	}
}
