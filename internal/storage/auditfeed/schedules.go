package auditfeed

import "github.com/psych-systems/psych-go/messages"

// ScheduleEvent is the event of the line for a change of a schedule.
type ScheduleEvent string

// The changes of a schedule.
const (
	ScheduleCreated  ScheduleEvent = "schedule.create"
	ScheduleReplaced ScheduleEvent = "schedule.replace"
	SchedulePaused   ScheduleEvent = "schedule.pause"
	ScheduleResumed  ScheduleEvent = "schedule.resume"
	ScheduleDeleted  ScheduleEvent = "schedule.delete"
)

// ScheduleChange describes a change of a schedule that the store has committed.
type ScheduleChange struct {
	Event ScheduleEvent
	ID    string
	Owner messages.Scope
	// Spec is "" for a deletion, which does not read the schedule's settings.
	Spec string
	// By and ByTenant name the caller. They are empty if the schedule has paused by itself.
	By, ByTenant string
}

// AddScheduleChange adds the line of a change. The audit log has only the changes that admins make to the schedules of others.
func (f *Feed) AddScheduleChange(change ScheduleChange) {
	if f == nil {
		return
	}
	f.add(line{
		Event:    string(change.Event),
		Tenant:   change.Owner.Tenant,
		User:     change.Owner.Principal,
		Spec:     change.Spec,
		Schedule: change.ID,
		actor:    actor{By: change.By, ByTenant: change.ByTenant},
	})
}
