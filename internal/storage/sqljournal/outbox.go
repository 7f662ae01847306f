package sqljournal

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var _ journal.Outbox = (*Store)(nil)

const addDelivery = `INSERT INTO psych_journal.webhook_outbox (tenant, principal, spec, gateway, id, webhook, event, due_at)
	SELECT tenant, principal, spec, CASE WHEN client <> '' THEN 1 ELSE 0 END, $2, $3,
	CASE WHEN ` + isDraft + ` THEN CAST($6 AS text) ELSE CAST($4 AS text) END, $5 FROM psych_journal.runs WHERE run_id = $1`

// addDeliveries returns the statements that queue webhook deliveries. An append that suspends or finishes a Run gets
// one delivery for each webhook that its last record names. A suspension gets none if earlier deliveries have already
// reported all of its waits.
func (s *Store) addDeliveries(appends []*groupcommit.Append) []Statement {
	var statements []Statement
	for _, pending := range appends {
		if !pending.Rests() {
			continue
		}
		names := gjson.GetBytes(pending.Records[len(pending.Records)-1].Body, "webhooks").Str
		if names == "" {
			continue
		}
		event := webhookEvent(pending)
		if event.Data.Status == journal.StatusSuspended && len(event.Data.Waits) == 0 {
			continue // earlier events have reported each wait
		}
		encoded, _ := json.Marshal(event) // its times are within the range of JSON
		event.Data.Draft = true
		ofDraft, _ := json.Marshal(event)
		for name := range strings.FieldsSeq(names) {
			id := "msg_" + rand.Text()
			seal := func(event []byte) string { return s.sealing.sealText(deliveryEvent, string(event), id) }
			statements = append(statements, Statement{
				SQL:  addDelivery,
				Args: []any{pending.RunID, id, name, seal(encoded), event.Timestamp.UnixMilli(), seal(ofDraft)},
			})
		}
	}
	return statements
}

// webhookEvent returns the webhook event for an append that suspends or finishes a Run. It leaves out the Run's Scope,
// Spec and gateway flag, which the statement addDelivery copies from the Run's row.
func webhookEvent(pending *groupcommit.Append) journal.WebhookEvent {
	run := journal.WebhookRun{RunID: pending.RunID, Seq: pending.Last(), Status: pending.Standing.Status}
	run.ErrorKind = failure.Kind(gjson.GetBytes(pending.Records[len(pending.Records)-1].Body, "error.kind").Str)
	for _, record := range pending.Records {
		if record.Type != journal.TypeSuspended {
			run.Waits = nil // only the trailing waits are open
			continue
		}
		reported := gjson.GetBytes(record.Body, "reported").Int()
		inThisEvent := reported == 0 || reported == run.Seq
		var wait journal.WebhookWait
		if inThisEvent && json.Unmarshal(record.Body, &wait) == nil {
			run.Waits = append(run.Waits, wait)
		}
	}
	return journal.WebhookEvent{Type: "run." + string(run.Status), Timestamp: time.Unix(0, pending.ChangedAt()).UTC(), Data: run}
}

const deliveryColumns = `tenant, webhook, id, failures, due_at, event, principal, spec, gateway`

// scanDelivery reads a delivery. If its event is damaged, the result has an event without a type, which the dispatcher drops.
// An error would undo the claim, and leave that delivery at the head of its queue.
func (s *Store) scanDelivery(row Row) (d journal.Delivery, err error) {
	var due, gateway int64
	var event, principal, spec string
	if err := row.Scan(&d.Tenant, &d.Webhook, &d.ID, &d.Failures, &due, &event, &principal, &spec, &gateway); err != nil {
		return d, err
	}
	// Another process has started to encrypt the store while this one was paused. The event is not damaged, and that process
	// can deliver it.
	if s.sealing == nil && strings.HasPrefix(event, base64.StdEncoding.EncodeToString([]byte(sealedMagic))) {
		return d, unusable("the store has been encrypted, and this process has no content key; restart it with the key")
	}
	event, err = s.sealing.openText(deliveryEvent, event, d.ID)
	if err != nil || json.Unmarshal([]byte(event), &d.Event) != nil {
		d.Event = journal.WebhookEvent{}
	}
	run := &d.Event.Data
	run.Scope = messages.Scope{Tenant: d.Tenant, Principal: principal}
	run.Spec = spec
	run.Gateway = gateway != 0
	d.DueAt = time.UnixMilli(due).UTC()
	return d, nil
}

// DueWebhooks implements [journal.Outbox].
func (s *Store) DueWebhooks(ctx context.Context, now time.Time) (map[journal.WebhookQueue]time.Time, error) {
	due := map[journal.WebhookQueue]time.Time{}
	// Name the index on the due time. Otherwise SQLite would choose the index that is already sorted for the GROUP BY,
	// and scan even the rows that are not due.
	query := `SELECT tenant, webhook, min(due_at) FROM psych_journal.webhook_outbox` +
		s.db.Dialect().indexedBy("webhook_outbox_due") + ` WHERE due_at <= $1 GROUP BY tenant, webhook`
	err := ForEach(ctx, s.db, func(row Row) error {
		var queue journal.WebhookQueue
		var at int64
		if err := row.Scan(&queue.Tenant, &queue.Webhook, &at); err != nil {
			return err
		}
		due[queue] = time.UnixMilli(at)
		return nil
	}, query, now.UnixMilli())
	return due, err
}

// ClaimDelivery implements [journal.Outbox].
func (s *Store) ClaimDelivery(ctx context.Context, queue journal.WebhookQueue, now, until time.Time) (journal.Delivery, bool, error) {
	claim := `UPDATE psych_journal.webhook_outbox SET due_at = $4 WHERE tenant = $1 AND id =
		(SELECT id FROM psych_journal.webhook_outbox WHERE tenant = $1 AND webhook = $2 AND due_at <= $3 ORDER BY due_at LIMIT 1` +
		s.db.Dialect().Pick(``, ` FOR UPDATE SKIP LOCKED`) + `) RETURNING ` + deliveryColumns
	var claimed []journal.Delivery
	err := s.db.Write(ctx, func(ctx context.Context, tx Tx) (err error) {
		claimed, err = Collect(ctx, tx, s.scanDelivery, claim, queue.Tenant, queue.Webhook, now.UnixMilli(), until.UnixMilli())
		return err
	})
	if err != nil || len(claimed) == 0 {
		return journal.Delivery{}, false, err
	}
	return claimed[0], true, nil
}

// RescheduleDelivery implements [journal.Outbox].
func (s *Store) RescheduleDelivery(ctx context.Context, claimed journal.Delivery, due time.Time) error {
	_, err := Exec(ctx, s.db, `UPDATE psych_journal.webhook_outbox SET failures = $4, due_at = $5 WHERE tenant = $1 AND id = $2 AND due_at = $3`,
		claimed.Tenant, claimed.ID, claimed.DueAt.UnixMilli(), claimed.Failures, due.UnixMilli())
	return err
}

// RemoveDelivery implements [journal.Outbox].
func (s *Store) RemoveDelivery(ctx context.Context, claimed journal.Delivery) error {
	_, err := Exec(ctx, s.db, `DELETE FROM psych_journal.webhook_outbox WHERE tenant = $1 AND id = $2`, claimed.Tenant, claimed.ID)
	return err
}

// Deliveries implements [journal.Outbox].
func (s *Store) Deliveries(ctx context.Context, scope messages.Scope, after string, limit int) ([]journal.Delivery, error) {
	return Select(ctx, s.db, s.scanDelivery, `SELECT `+deliveryColumns+` FROM psych_journal.webhook_outbox
		WHERE tenant = $1 AND ($2 = '' OR principal = $2) AND id > $3 ORDER BY id LIMIT $4`, scope.Tenant, scope.Principal, after, limit)
}

// DeleteDeliveries implements [journal.Outbox].
func (s *Store) DeleteDeliveries(ctx context.Context, scope messages.Scope, limit int) (int64, error) {
	return Exec(ctx, s.db, `DELETE FROM psych_journal.webhook_outbox WHERE tenant = $1 AND id IN
		(SELECT id FROM psych_journal.webhook_outbox WHERE tenant = $1 AND ($2 = '' OR principal = $2) LIMIT $3)`, scope.Tenant, scope.Principal, limit)
}
