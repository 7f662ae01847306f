package runstore_test

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
)

func TestDelete_RunWithDamagedFirstRecord(t *testing.T) {
	ctx, path, ann := t.Context(), filepath.Join(t.TempDir(), "psych.db"), messages.Scope{Tenant: "acme", Principal: "ann"}
	store, err := sqlite.Open(ctx, path)
	testfail.On(t, err)
	defer func() { testfail.Note(t, store.Close()) }()
	log := storetest.Numbered("run", 0, journal.RunStarted{Scope: ann, Spec: "support"}, journal.RunFinished{State: journal.StateCompleted})
	testfail.On(t, store.Append(ctx, "run", 0, log))
	db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(20000)")
	testfail.On(t, err)
	_, err = db.ExecContext(ctx, `UPDATE records SET body = x'7b' WHERE seq = 1`)
	testfail.On(t, err)
	testfail.On(t, db.Close())

	features := storeext.Resolve(store)
	testfail.On(t, runstore.Delete(ctx, store, features, features.Admin, ann, "run"))
	if left, err := store.Runs(ctx, journal.Query{RunID: "run", Limit: 1}); len(left) > 0 || err != nil {
		t.Errorf("the store has %+v, %v", left, err)
	}
}
