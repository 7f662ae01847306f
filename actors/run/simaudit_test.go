package run

import (
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/journal"
)

// With faultAuditFeed, the lines of an append's writes sometimes cannot be written.
var faultAuditFeed = fault("failed audit feed")

// confirmAudited plays the audit feed after a successful append.
func (a *simActor) confirmAudited(records []journal.Record) error {
	writes := auditfeed.WritesToSend(records)
	if len(writes) == 0 || !a.sometimes(faultAuditFeed, 8) {
		return nil
	}
	a.log("  the audit feed lacks %q", writes)
	a.unaudited = append(a.unaudited, writes...)
	return failure.New(failure.KindBusy, "the call was not sent, because the audit feed cannot be written", nil)
}

func (a *simActor) checkAudited(callID string) {
	for _, unaudited := range a.unaudited {
		if unaudited == callID {
			violate("a write was sent without its line in the audit feed", "%s %s", a.id, callID)
		}
	}
}
