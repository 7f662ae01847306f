package sqljournal

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var _ journal.ScheduleStore = (*Store)(nil)

const (
	selectSchedules = `SELECT id, tenant, principal, revision, due_at, body FROM psych_journal.schedules`
	addSchedule     = `INSERT INTO psych_journal.schedules (id, tenant, principal, revision, due_at, holds, body)
		VALUES ($1, $2, $3, $4, $5, $6, $7) ON CONFLICT DO NOTHING`
	replaceSchedule = `UPDATE psych_journal.schedules SET revision = $4, due_at = $5, holds = $6, body = $7
		WHERE id = $1 AND tenant = $2 AND principal = $3 AND revision + 1 = $4`
	postponeSchedule = `UPDATE psych_journal.schedules SET revision = $4, due_at = $5
		WHERE id = $1 AND tenant = $2 AND principal = $3 AND revision + 1 = $4`
	addScheduleEvent = `INSERT INTO psych_journal.webhook_outbox (tenant, principal, spec, gateway, id, webhook, event, due_at)
		VALUES ($1, $2, $3, 0, $4, $5, $6, $7)`
)

// notHeldBySchedule returns the SQL condition that no schedule still needs the Run in the current row of runs. A
// schedule lists the Runs that retention must not delete yet in its column holds. The ID of a scheduled Run contains
// the ID of its schedule (see schedule.OfRun), so only that one schedule is checked.
func notHeldBySchedule(d Dialect) string {
	return `(SELECT 1 FROM psych_journal.schedules AS holder WHERE holder.id = 'sch_' || substr(runs.run_id, 5, 20)
		AND ` + d.Pick("instr", "strpos") + `(holder.holds, runs.run_id) > 0) IS NULL`
}

// ofOwner returns a WHERE clause that selects the schedules of the tenant $1 and, if scope has a principal, of the
// principal $2. These are two clauses instead of one with OR, so that each can use its own index. Both mention $2, so
// callers always pass the same arguments.
func ofOwner(scope messages.Scope) string {
	if scope.Principal == "" {
		return ` WHERE tenant = $1 AND $2 = ''`
	}
	return ` WHERE tenant = $1 AND principal = $2`
}

// scanSchedule reads a schedule, and marks it if its body is damaged. An error would fail a whole listing, and would keep the
// owner from deleting the schedule.
func (s *Store) scanSchedule(row Row) (schedule journal.StoredSchedule, err error) {
	var due *int64
	err = row.Scan(&schedule.ID, &schedule.Scope.Tenant, &schedule.Scope.Principal, &schedule.Revision, &due, &schedule.Body)
	if err != nil {
		return schedule, err
	}
	if due != nil {
		schedule.DueAt = time.UnixMilli(*due).UTC()
	}
	schedule.Body, err = s.sealing.open(scheduleBody, schedule.Body, schedule.ID, schedule.Scope.Tenant, schedule.Scope.Principal)
	if err != nil {
		schedule.Body = nil
		schedule.Damaged = true
	}
	return schedule, nil
}

// PutSchedule implements [journal.ScheduleStore].
func (s *Store) PutSchedule(ctx context.Context, schedule journal.StoredSchedule, events ...journal.Delivery) error {
	var due any
	if !schedule.DueAt.IsZero() {
		due = schedule.DueAt.Add(time.Millisecond - 1).UnixMilli() // rounded up, so that it is never listed early
	}
	var deliveries []Statement
	for _, d := range events {
		encoded, err := json.Marshal(d.Event)
		if err != nil {
			return err
		}
		event := s.sealing.sealText(deliveryEvent, string(encoded), d.ID)
		deliveries = append(deliveries, Statement{addScheduleEvent, []any{
			d.Tenant, d.Event.Data.Scope.Principal, d.Event.Data.Spec, d.ID, d.Webhook, event, d.DueAt.UnixMilli(),
		}})
	}
	statement := postponeSchedule
	arguments := []any{schedule.ID, schedule.Scope.Tenant, schedule.Scope.Principal, schedule.Revision, due}
	if !schedule.Damaged {
		statement = replaceSchedule
		if schedule.Revision == 1 {
			statement = addSchedule
		}
		body := s.sealing.seal(scheduleBody, schedule.Body, schedule.ID, schedule.Scope.Tenant, schedule.Scope.Principal)
		arguments = append(arguments, strings.Join(schedule.Holds, " "), body)
	}
	return s.db.Write(forTenant(ctx, schedule.Scope.Tenant), func(ctx context.Context, tx Tx) error {
		affected, err := tx.Exec(ctx, statement, arguments...)
		if err != nil {
			return err
		}
		if affected == 0 {
			return journal.ErrScheduleChanged
		}
		return ExecAll(ctx, tx, deliveries)
	})
}

// Schedule implements [journal.ScheduleStore].
func (s *Store) Schedule(ctx context.Context, id string) (*journal.StoredSchedule, error) {
	if !Storable(id) {
		return nil, nil
	}
	found, err := Select(ctx, s.since(5), s.scanSchedule, HintIndexed+selectSchedules+` WHERE id = $1`, id)
	if len(found) == 0 {
		return nil, err
	}
	return &found[0], nil
}

// Schedules implements [journal.ScheduleStore].
func (s *Store) Schedules(ctx context.Context, scope messages.Scope, after string, limit int) ([]journal.StoredSchedule, error) {
	if !Storable(scope.Tenant) || !Storable(scope.Principal) || !Storable(after) {
		return nil, nil
	}
	return Select(forTenant(ctx, scope.Tenant), s.since(5), s.scanSchedule, selectSchedules+ofOwner(scope)+` AND id > $3 ORDER BY id LIMIT $4`,
		scope.Tenant, scope.Principal, after, limit)
}

// DueTenants implements [journal.ScheduleStore].
func (s *Store) DueTenants(ctx context.Context, now time.Time) ([]string, error) {
	return Select(ctx, s.since(5), Value[string],
		`SELECT DISTINCT tenant FROM psych_journal.schedules`+s.db.Dialect().indexedBy("schedules_due")+` WHERE due_at <= $1`, now.UnixMilli())
}

// DueSchedules implements [journal.ScheduleStore].
func (s *Store) DueSchedules(ctx context.Context, tenant string, now time.Time, limit int) ([]string, error) {
	return Select(forTenant(ctx, tenant), s.since(5), Value[string], `SELECT id FROM psych_journal.schedules`+s.db.Dialect().indexedBy("schedules_due_in_tenant")+`
		WHERE tenant = $1 AND due_at <= $2 ORDER BY due_at LIMIT $3`, tenant, now.UnixMilli(), limit)
}

// DeleteSchedule implements [journal.ScheduleStore].
func (s *Store) DeleteSchedule(ctx context.Context, id string) error {
	_, err := Exec(ctx, s.db, `DELETE FROM psych_journal.schedules WHERE id = $1`, id)
	return err
}

// DeleteSchedules implements [journal.ScheduleStore].
func (s *Store) DeleteSchedules(ctx context.Context, scope messages.Scope, limit int) (int64, error) {
	selected := `SELECT id FROM psych_journal.schedules` + ofOwner(scope) + ` LIMIT $3`
	if found, err := Select(ctx, s.db, Value[string], selected, scope.Tenant, scope.Principal, 1); len(found) == 0 {
		return 0, err
	}
	return Exec(ctx, s.db, `DELETE FROM psych_journal.schedules WHERE id IN (`+selected+`)`, scope.Tenant, scope.Principal, limit)
}

// countOwnSchedules returns the number of one user's schedules. owner is the user's tenant and principal, as
// [inventory.Owner] joins them.
func (s *Store) countOwnSchedules(ctx context.Context, owner string) (int64, error) {
	tenant, principal, _ := inventory.SplitOwner(owner)
	return SelectValue[int64](forTenant(ctx, tenant), s.db,
		`SELECT count(*) FROM psych_journal.schedules WHERE tenant = $1 AND principal = $2`, tenant, principal)
}

func (s internal) AllSchedules(ctx context.Context, after string, limit int) ([]journal.StoredSchedule, error) {
	if !Storable(after) {
		return nil, nil
	}
	return Select(ctx, s.since(5), s.scanSchedule, selectSchedules+` WHERE id > $1 ORDER BY id LIMIT $2`, after, limit)
}
