package sqljournal

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
)

var _ journal.Counter = (*Store)(nil)

// countedRows maps the name of a quota to the table and the condition that select the rows which count towards it. $1
// is the tenant. An index covers each condition.
var countedRows = map[string]string{
	inventory.RunQuota.Name:      `psych_journal.runs WHERE tenant = $1`,
	inventory.UsageQuota.Name:    `psych_journal.usage_totals WHERE tenant = $1`,
	inventory.ScheduleQuota.Name: `psych_journal.schedules WHERE tenant = $1`,
	inventory.FeedbackQuota.Name: `psych_journal.run_feedback WHERE tenant = $1`,
	inventory.DeliveryQuota.Name: `psych_journal.webhook_outbox WHERE tenant = $1`,
	// Notes that never expire are not counted. Deleting a Run may leave such a note as a marker, so counting them would
	// use up the quota of a tenant that deletes Runs.
	inventory.NoteQuota.Name: `psych_journal.notes WHERE tenant = $1 AND expires_at > $3 AND expires_at < ` + strconv.FormatInt(math.MaxInt64, 10),
	// Audit records of Run deletions are not counted. Any user can delete their own Runs, and could otherwise use up
	// the audit quota and so block the changes of the tenant's admins.
	inventory.AuditQuota.Name: `psych_journal.audit WHERE tenant = $1 AND substr(action, 1, 10) <> 'run.delete'`,
}

// countingQueue is a made-up tenant name under which quota counts wait for a database connection. Connections are
// shared fairly between tenants, and in a pool of two, each tenant may use only one. If a slow count ran under the
// counted tenant's name, it would block that tenant's requests. Under the empty name, it would block the
// synchronization of the admin registry.
const countingQueue = "\x00counts"

// CountStored implements [journal.Counter].
func (s *Store) CountStored(ctx context.Context, quota, tenant string, limit int64) (int64, error) {
	if quota == inventory.PrincipalScheduleQuota.Name { // a request waits for this count, so it skips the queue
		return s.countOwnSchedules(ctx, tenant)
	}
	ctx = fair.WithTenant(ctx, countingQueue)
	if s.db.Dialect() == Postgres {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, postgresScanTimeout)
		defer cancel()
	}
	switch {
	case quota == inventory.FileQuota.Name, quota == inventory.PrincipalFileQuota.Name:
		return s.fileBytes(ctx, tenant)
	case !Storable(tenant):
		return 0, nil
	case quota == inventory.DefinitionQuota.Name:
		return s.definitionBytes(ctx, tenant)
	case quota == inventory.MemoryQuota.Name:
		return s.countMemory(ctx, tenant)
	case quota == inventory.ScaledImageQuota.Name:
		return s.scaledImageBytes(ctx, tenant)
	}
	rows, known := countedRows[quota]
	if !known {
		return 0, fmt.Errorf("the journal has no quota %q", quota)
	}
	args := []any{tenant, limit}
	if quota == inventory.NoteQuota.Name {
		args = append(args, time.Now().UnixNano())
	}
	return SelectValue[int64](ctx, s.db, `SELECT count(*) FROM (SELECT 1 FROM `+rows+` LIMIT $2) AS counted`, args...)
}

// selectDefinitions returns the digest, size and tenant of a page of the documents that hold tool definitions. A
// document has no tenant column, but only one tenant's Runs refer to it, so the query takes the tenant from any one of
// them. The digests of these documents start with "tools-", and "tools." is the first string that sorts after them all.
const selectDefinitions = `SELECT digest, length(body), COALESCE((SELECT tenant FROM psych_journal.runs WHERE id =
		(SELECT run FROM psych_journal.run_documents AS used WHERE used.digest =
			(SELECT source FROM psych_journal.document_links AS links WHERE links.digest = documents.digest LIMIT 1) LIMIT 1)), '')
	FROM psych_journal.documents WHERE digest > $1 AND digest < 'tools.' ORDER BY digest LIMIT $2`

const (
	definitionsPage = 2000
	// The result of a scan of the tool definitions is cached for reuseFactor times as long as the scan took, and for at
	// least a second.
	reuseFactor = 100
)

// definitionScan computes how many bytes of tool definitions each tenant has stored. No index finds the definitions of
// one tenant, so it scans those of all tenants together, and caches the totals.
type definitionScan struct {
	lock *fair.Semaphore
	// sizes maps each tenant to the bytes of its tool definitions, according to the latest complete scan. It is used
	// until the time expires.
	sizes   map[string]int64
	expires time.Time
	// partial, after and took are the totals, the last digest and the duration so far of an unfinished scan. In a large
	// store, one call may time out before the scan is complete. The next call then continues from here.
	partial map[string]int64
	after   string
	took    time.Duration
}

func (s *Store) definitionBytes(ctx context.Context, tenant string) (int64, error) {
	scan := &s.definitions
	release, err := scan.lock.Acquire(ctx, 1)
	if err != nil {
		return 0, err
	}
	defer release()
	for !time.Now().Before(scan.expires) {
		if err := scan.advance(ctx, s); err != nil {
			return 0, err
		}
	}
	return scan.sizes[tenant], nil
}

// advance adds the next page of definitions to the unfinished scan, and starts a scan if there is none. After the last
// page, it publishes the totals in d.sizes and sets their expiry.
func (d *definitionScan) advance(ctx context.Context, s *Store) error {
	type document struct {
		digest, tenant string
		size           int
	}
	if d.partial == nil {
		d.partial = map[string]int64{}
		d.after = "tools-"
		d.took = 0
	}
	start := time.Now()
	page, err := Select(ctx, s.db, func(row Row) (document document, err error) {
		err = row.Scan(&document.digest, &document.size, &document.tenant)
		return document, err
	}, selectDefinitions, d.after, definitionsPage)
	if err != nil {
		return err
	}
	for _, document := range page {
		d.partial[document.tenant] += int64(s.sealing.documentSize(document.digest, document.size))
		d.after = document.digest
	}
	d.took += time.Since(start)
	if len(page) < definitionsPage {
		d.sizes = d.partial
		d.partial = nil
		d.expires = time.Now().Add(max(time.Second, reuseFactor*d.took))
	}
	return nil
}
