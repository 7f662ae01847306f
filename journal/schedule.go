package journal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// ScheduleSettings is what the owner of a schedule chooses.
type ScheduleSettings struct {
	// Spec names a published Spec. Each Run uses the Version that is current when it starts.
	Spec     string            `json:"spec"`
	Input    string            `json:"input"`
	Metadata map[string]string `json:"metadata,omitempty"`
	// Either Cron or At is set. Cron has five fields, as in "0 8 * * 1-5", and At is a single time.
	Cron string    `json:"cron,omitempty"`
	At   time.Time `json:"at,omitzero"`
	// TimeZone is the IANA name of the zone in which Cron applies, such as "Europe/Berlin". The Runs also get it. The
	// default is the Spec's zone, or else UTC.
	TimeZone string `json:"time_zone"`
	// Overlap applies when a time comes while an earlier Run is unfinished. The default is [OverlapQueue].
	Overlap Overlap `json:"overlap"`
	// CatchUp is how late a Run may start, as after downtime. 0 means one hour.
	CatchUp CatchUp `json:"catch_up"`
}

// Overlap is what a schedule does at a time when an earlier Run is running or suspended.
type Overlap string

// The values of Overlap.
const (
	// OverlapSkip starts no Run.
	OverlapSkip Overlap = "skip"
	// OverlapQueue starts the Run once the earlier one has finished. At most one time waits.
	OverlapQueue Overlap = "queue"
	// OverlapAllow starts the Run immediately.
	OverlapAllow Overlap = "allow"
)

// CatchUp is a duration that is written as text, such as "90m".
type CatchUp time.Duration

// MinCatchUp replaces a shorter [CatchUp], because even a punctual Run starts slightly after its time.
const MinCatchUp = CatchUp(5 * time.Second)

// MarshalText implements [encoding.TextMarshaler].
func (c CatchUp) MarshalText() ([]byte, error) { return []byte(time.Duration(c).String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler]. "0s" gives [MinCatchUp], not the default.
func (c *CatchUp) UnmarshalText(text []byte) error {
	duration, err := time.ParseDuration(string(text))
	if err != nil || duration < 0 {
		return fmt.Errorf("catch_up must be a duration such as 30m or 12h, not %.40q", text)
	}
	*c = max(CatchUp(duration), MinCatchUp)
	return nil
}

// Schedule starts Runs in its owner's Scope at set times.
type Schedule struct {
	ID    string         `json:"id"`
	Scope messages.Scope `json:"scope"`
	ScheduleSettings
	// Status is "active", "paused", or "finished" once a single time has passed.
	Status string `json:"status"`
	// PausedReason explains the status "paused".
	PausedReason string `json:"paused_reason,omitempty"`
	// CannotRun explains why an active schedule will pause at its next time, as when its Spec was deleted or its token revoked.
	CannotRun string `json:"cannot_run,omitempty"`
	// Failures counts the consecutive times that have failed.
	Failures int `json:"failures"`
	// Delegate is the principal whose token acts for the owner, if any.
	Delegate string `json:"delegate,omitempty"`
	// ExpiresAt is when the schedule pauses unless it is renewed. It is set if its token cannot be checked later.
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	CreatedAt time.Time `json:"created_at"`
	// Next holds the next five times. It is empty unless the schedule is active.
	Next []time.Time `json:"next"`
	// Recent holds the latest times, newest first.
	Recent []ScheduledTime `json:"recent"`
}

// ScheduledTime is what happened at one time of a [Schedule].
type ScheduledTime struct {
	Time time.Time `json:"time"`
	// RunID is empty if the time is queued or was skipped.
	RunID string `json:"run_id,omitempty"`
	// Status is the Run's [Status]. It is "queued", "starting" or "skipped" if there is no Run, and "deleted" if the Run
	// was deleted before the schedule had read its outcome.
	Status string `json:"status"`
	// Reason explains why the time was skipped, or why its Run has not started yet.
	Reason string `json:"reason,omitempty"`
	// Manual reports that the owner requested the Run.
	Manual bool `json:"manual,omitempty"`
	// WarningCodes holds the codes of the Run's warnings once it has been suspended or has finished. For a time that was
	// missed, it is "schedule_missed".
	WarningCodes WarningCodes `json:"warning_codes,omitempty"`
}

// StoredSchedule is a schedule as a [ScheduleStore] holds it.
type StoredSchedule struct {
	// ID is unique among all tenants.
	ID    string
	Scope messages.Scope
	// Revision counts the writes, from 1.
	Revision int64
	// DueAt is when a process must next attend to the schedule. The zero time means never.
	DueAt time.Time
	// Holds lists the IDs of Runs that retention must not delete yet; see [Deletion.FinishedBefore]. Reads may omit it.
	Holds []string
	// Body is opaque to the store.
	Body []byte
	// Damaged reports that the store cannot decrypt the body, so Body is empty. Writing such a schedule back changes only its
	// Revision and DueAt.
	Damaged bool
}

// ErrScheduleChanged is the error of a write whose schedule has been changed or deleted since it was read.
var ErrScheduleChanged = errors.New("the schedule has changed since it was read")

// ScheduleStore is the optional interface of a [Store] that supports schedules.
type ScheduleStore interface {
	// PutSchedule replaces the revision before schedule.Revision, or creates revision 1, and atomically adds events to
	// the [Outbox]. If the stored revision is another one, it fails with [ErrScheduleChanged].
	PutSchedule(ctx context.Context, schedule StoredSchedule, events ...Delivery) error
	// Schedule returns a schedule, or nil.
	Schedule(ctx context.Context, id string) (*StoredSchedule, error)
	// Schedules lists, by ID, at most limit of a scope's schedules whose IDs sort after the given one. An empty
	// principal selects the whole tenant.
	Schedules(ctx context.Context, scope messages.Scope, after string, limit int) ([]StoredSchedule, error)
	// DueTenants returns the tenants that have a due schedule.
	DueTenants(ctx context.Context, now time.Time) ([]string, error)
	// DueSchedules returns the IDs of at most limit of a tenant's due schedules, earliest first.
	DueSchedules(ctx context.Context, tenant string, now time.Time, limit int) ([]string, error)
	// DeleteSchedule deletes a schedule, if it exists.
	DeleteSchedule(ctx context.Context, id string) error
	// DeleteSchedules deletes at most limit of a scope's schedules and returns their number. An empty principal selects
	// the whole tenant.
	DeleteSchedules(ctx context.Context, scope messages.Scope, limit int) (int64, error)
}
