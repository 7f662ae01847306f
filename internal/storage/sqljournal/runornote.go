package sqljournal

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/messages"
)

var _ storeext.RunOrNoteFinder = internal{}

// FindRunOrNote implements [storeext.RunOrNoteFinder].
func (s internal) FindRunOrNote(ctx context.Context, runID string, scope messages.Scope, name string) (hasRun, hasNote bool, err error) {
	query := `SELECT EXISTS (` + s.db.Dialect().selectNote() + `), EXISTS (SELECT 1 FROM psych_journal.runs WHERE run_id = $5)`
	err = ForEach(ctx, s.db, Into(&hasNote, &hasRun), query, scope.Tenant, scope.Principal, s.sealing.NoteName(name), time.Now().UnixNano(), runID)
	return hasRun, hasNote, err
}
