package storeext

import (
	"context"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// absent stands in for the features that a store lacks. A method succeeds if having no data is a correct result, as
// for DeleteUsage, and otherwise fails with [Unsupported], as for Usage.
type absent struct{}

func (absent) Search(context.Context, journal.Filter) ([]journal.RunInfo, error) {
	return nil, Unsupported("search and conversations")
}

func (absent) Conversations(context.Context, journal.Filter) ([]journal.Conversation, error) {
	return nil, Unsupported("conversations")
}

func (absent) Stats(context.Context, journal.Filter, time.Duration) ([]journal.Bucket, error) {
	return nil, Unsupported("statistics")
}

func (absent) Groups(context.Context, journal.Filter, journal.Grouping) ([]journal.Group, error) {
	return nil, Unsupported("statistics by Version or user")
}

func (absent) PutFeedback(context.Context, journal.Feedback) (bool, error) {
	return false, Unsupported("feedback")
}

func (absent) RunFeedback(context.Context, string) ([]journal.Feedback, error) { return nil, nil }

func (absent) DeleteFeedback(context.Context, string, messages.Scope) error { return nil }

func (absent) FeedbackBy(context.Context, messages.Scope, string, int) ([]journal.Feedback, string, error) {
	return nil, "", nil
}

func (absent) DeleteFeedbackBy(context.Context, messages.Scope, int) (int64, error) { return 0, nil }

func (absent) CountStored(context.Context, string, string, int64) (int64, error) {
	return 0, Unsupported("quotas")
}

func (absent) DeleteRun(context.Context, string) (bool, error) { return false, Unsupported("deletion") }

func (absent) DeleteRuns(context.Context, journal.Deletion) (int, error) {
	return 0, Unsupported("deletion")
}

func (absent) RunTenants(context.Context, string, int) ([]string, error) {
	return nil, Unsupported("retention")
}

func (absent) Usage(context.Context, journal.UsageQuery) ([]journal.UsageTotal, error) {
	return nil, Unsupported("usage reports")
}

func (absent) ReserveUsage(context.Context, journal.Reservation, func(journal.Balance) bool) error {
	return Unsupported("tenant budgets")
}

func (absent) DeleteUsage(context.Context, string, int) (int64, error) { return 0, nil }

func (absent) DueWebhooks(context.Context, time.Time) (map[journal.WebhookQueue]time.Time, error) {
	return map[journal.WebhookQueue]time.Time{}, nil
}

func (absent) ClaimDelivery(context.Context, journal.WebhookQueue, time.Time, time.Time) (journal.Delivery, bool, error) {
	return journal.Delivery{}, false, nil
}

func (absent) RescheduleDelivery(context.Context, journal.Delivery, time.Time) error { return nil }

func (absent) RemoveDelivery(context.Context, journal.Delivery) error { return nil }

func (absent) Deliveries(context.Context, messages.Scope, string, int) ([]journal.Delivery, error) {
	return nil, nil
}

func (absent) DeleteDeliveries(context.Context, messages.Scope, int) (int64, error) { return 0, nil }

func (absent) AdminRevision(context.Context) (int64, error) { return 0, nil }

func (absent) ResourceChanges(context.Context, int64, int) ([]journal.Resource, error) {
	return nil, nil
}

func (absent) ResourceHistory(context.Context, journal.ResourceKey, int64, int) ([]journal.Resource, error) {
	return nil, nil
}

// WriteResources discards an audit record that comes alone, so that deleting a Run needs no audit log.
func (absent) WriteResources(_ context.Context, _ journal.AuditRecord, resources ...journal.Resource) error {
	if len(resources) > 0 {
		return Unsupported("administration")
	}
	return nil
}

func (absent) PurgeResources(context.Context, string, messages.Scope, int64, int) (int64, error) {
	return 0, nil
}

func (absent) AuditRecords(context.Context, string, int64, int) ([]journal.AuditRecord, error) {
	return nil, Unsupported("administration")
}

func (absent) PurgeAudit(context.Context, string, string, int) (int64, error) { return 0, nil }

func (absent) HoldSkills(context.Context, journal.SkillHold) error { return Unsupported("skills") }

func (absent) ReadDocument(context.Context, string) ([]byte, error) {
	return nil, Unsupported("skills")
}

func (absent) ReleaseSkills(context.Context, string, int) (int64, error) { return 0, nil }

func (absent) Owned(context.Context, string) ([]journal.Orphan, error) {
	return nil, errors.ErrUnsupported
}

func (absent) LiveOwners(context.Context) ([]string, error) { return nil, errors.ErrUnsupported }

var errNoNotes = Unsupported("this request, which needs a journal.NoteStore")

func (absent) PutNote(context.Context, messages.Scope, string, []byte, time.Duration) error {
	return errNoNotes
}

func (absent) Note(context.Context, messages.Scope, string) ([]byte, error) { return nil, errNoNotes }

func (absent) DeleteNote(context.Context, messages.Scope, string) error { return errNoNotes }

func (absent) DeleteNotes(context.Context, messages.Scope, int) (int64, error) { return 0, nil }

func (absent) ListNotes(context.Context, messages.Scope, journal.Note, int) ([]journal.Note, error) {
	return nil, nil
}

func (absent) MemoryFile(context.Context, journal.MemoryKey) (*journal.MemoryFile, error) {
	return nil, nil
}

func (absent) MemoryFiles(context.Context, journal.MemoryQuery) ([]journal.MemoryFile, error) {
	return nil, nil
}

func (absent) MemoryUsage(context.Context, messages.Scope) (int, int64, error) { return 0, 0, nil }

func (absent) ChangeMemory(context.Context, journal.MemoryChange) error { return Unsupported("memory") }

func (absent) DeleteMemory(context.Context, messages.Scope, int) (int64, error) { return 0, nil }

func (absent) PutSchedule(context.Context, journal.StoredSchedule, ...journal.Delivery) error {
	return Unsupported("schedules")
}

func (absent) Schedule(context.Context, string) (*journal.StoredSchedule, error) { return nil, nil }

func (absent) Schedules(context.Context, messages.Scope, string, int) ([]journal.StoredSchedule, error) {
	return nil, nil
}

func (absent) DueTenants(context.Context, time.Time) ([]string, error) { return nil, nil }

func (absent) DueSchedules(context.Context, string, time.Time, int) ([]string, error) {
	return nil, nil
}

func (absent) DeleteSchedule(context.Context, string) error { return nil }

func (absent) DeleteSchedules(context.Context, messages.Scope, int) (int64, error) { return 0, nil }
