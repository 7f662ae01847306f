package failover

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Records that were erased are not reported as lost. The erasure of a different owner must not hide a loss.
func TestIsolation_OnlyTheOwnersErasureExplainsALoss(t *testing.T) {
	lost := &loss{runID: "run_1", scope: messages.Scope{Tenant: "acme", Principal: "ann"}}
	for record, want := range map[journal.AuditRecord]bool{
		{Action: "principal.erase", Tenant: "acme", Target: "ann"}:   true,
		{Action: "principal.erase", Tenant: "acme", Target: "bob"}:   false,
		{Action: "principal.erase", Tenant: "globex", Target: "ann"}: false,
		{Action: "tenant.erase", Tenant: "acme"}:                     true,
		{Action: "tenant.erase", Tenant: "globex"}:                   false,
	} {
		record.At = time.Now()
		if got := lost.isDeletedBy(record); got != want {
			t.Errorf("%+v explains the loss: %t", record, got)
		}
	}
}
