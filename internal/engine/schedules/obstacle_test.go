package schedules

import (
	"context"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func TestObstacles_TellARemovedSpecFromOneThatAnotherProcessHasAdded(t *testing.T) {
	t.Parallel()
	agent, err := spec.New(spec.Spec{Name: "agent", Model: spec.Model{Model: "m"}})
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		// created is the time from the start of the process to the creation of the schedule.
		created                      time.Duration
		hadFile, isStored, cannotRun bool
	}{
		"added by a rolling deployment": {created: time.Hour},
		"removed by a reload":           {created: time.Hour, hadFile: true, cannotRun: true},
		"removed by a restart":          {created: -time.Hour, cannotRun: true},
		"deleted from the store":        {created: time.Hour, isStored: true, cannotRun: true},
	} {
		files := map[string]spec.Version{}
		sources := &Sources{
			Sync: func(context.Context) error { return nil },
			PublishedSpec: func(_, name string, files map[string]spec.Version) (spec.Version, bool) {
				version, found := files[name]
				return version, found
			},
		}
		sources.Add(func() map[string]spec.Version { return files }, nil)
		state := &schedule.State{
			Settings:   journal.ScheduleSettings{Spec: "agent"},
			CreatedAt:  time.Now().Add(test.created),
			StoredSpec: test.isStored,
		}
		if test.hadFile {
			files["agent"] = agent
			if got := newObstacles(sources).find(t.Context(), state); got != "" {
				t.Errorf("%s: with its file, the schedule has the obstacle %q", name, got)
			}
			clear(files)
		}
		if got := newObstacles(sources).find(t.Context(), state); (got != "") != test.cannotRun {
			t.Errorf("%s: got the obstacle %q", name, got)
		}
	}
}
