package storage_test

import (
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/runs/restore"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestEncryptedStore_DamagedScheduleFailsOnlyItself(t *testing.T) {
	eachLocation(t, func(t *testing.T, l *location) {
		ctx := t.Context()
		s := l.open(contentKey)
		runtime := must(psych.New(psych.Options{Store: s, Model: psych.OpenAI(mcptest.NewModel(t).URL(), nil)}))
		defer runtime.Close(ctx)
		specs := map[string]spec.Version{"agent": must(spec.New(spec.Spec{Name: "agent", Model: spec.Model{Model: "m"}}))}
		runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return specs }})
		schedules := runtime.Schedules(ann)
		settings := journal.ScheduleSettings{Spec: "agent", Input: "go", At: time.Now().Add(24 * time.Hour)}
		intact := must(schedules.Create(ctx, settings)).ID
		damaged := must(schedules.Create(ctx, settings)).ID
		must(l.Exec(`UPDATE schedules SET due_at = 1, body = (SELECT body FROM schedules WHERE id = '` + intact + `') WHERE id = '` + damaged + `'`))

		listed, _, err := schedules.List(ctx, ann, admin.Page{})
		check(err)
		statuses := map[string]string{}
		for _, schedule := range listed {
			statuses[schedule.ID] = schedule.Status
		}
		expect(t, "the listed schedules", statuses, map[string]string{intact: "active", damaged: "paused"})
		expect(t, "whether the reason is given", strings.HasPrefix(must(schedules.Get(ctx, damaged)).PausedReason, "[damaged: "), true)
		var export strings.Builder
		check(runtime.Admin().Export(ctx, ann, &export))
		expect(t, "the exported schedules", strings.Count(export.String(), `"type":"schedule"`), 2)
		expect(t, "the work that a restore would repeat", len(must(restore.Open(s).Pending(ctx, false))), 0)
		_, err = schedules.Resume(ctx, damaged)
		expect(t, "whether Resume names the remedy", err != nil && strings.Contains(err.Error(), "delete it"), true)

		// A serving process postpones the schedule, so that it does not displace others that are due. Its content stays as it is.
		go runtime.Serve(ctx)
		deadline := time.Now().Add(testenv.HangTimeout)
		for !must(s.Schedule(ctx, damaged)).DueAt.After(time.UnixMilli(1)) {
			if time.Now().After(deadline) {
				t.Fatal("the schedule has not been postponed")
			}
			time.Sleep(10 * time.Millisecond)
		}
		expect(t, "the distinct bodies", len(l.values(`SELECT DISTINCT body FROM schedules`)), 1)

		check(schedules.Delete(ctx, damaged))
		expect(t, "the remaining schedules", l.values(`SELECT id FROM schedules`), []string{intact})
	})
}
