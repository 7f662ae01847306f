package lifecycle

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/messages"
)

func (m *Manager) exportSchedules(ctx context.Context, scope messages.Scope, w *Writer) error {
	for after := ""; w.err == nil; {
		page, err := m.Features.Schedules.Schedules(ctx, scope, after, exportPage)
		if len(page) == 0 {
			return err
		}
		for _, stored := range page {
			after = stored.ID
			if stored.Damaged {
				w.Line("schedule", schedule.ViewOfDamaged(stored))
				continue
			}
			state, err := schedule.Decode(stored)
			if err != nil {
				return err
			}
			w.Line("schedule", state.View(time.Now()))
		}
	}
	return w.err
}
