package runs_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// fileBytes returns what the tenant's quota of files counts.
func (f treeFixture) fileBytes() int {
	counter := storeext.Resolve(f.Runs().Store()).Counter
	count, err := counter.CountStored(f.t.Context(), inventory.FileQuota.Name, harness.Acme.Tenant, 1<<20)
	testfail.On(f.t, err)
	return int(count)
}

// The quota applies when a child writes a file. Returning that file stores no second copy, so a full quota must not prevent it.
func TestEndings_StoppedChildrenStayWithinTheQuota(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newDepot(t).fixture(t, harness.NewStore(t), spec.Limits{})
		testfail.On(t, f.SetQuotas(map[string]journal.Quotas{"*": {FileBytes: new(int64(len(notes)))}}))
		writeAndStop := func(path string, options ...psych.StartOption) (id, returned string) {
			leaf := harness.Steps(harness.WriteFile(path, notes), storeItem(lastItem))
			script := oneTurn(delegate("child", oneTurn(delegate("leaf", leaf))))
			run, err := f.Start(t.Context(), harness.Acme, f.version, script, options...)
			testfail.On(t, err)
			time.Sleep(3 * time.Second) // the quota is counted in the background
			run.Cancel()
			return run.ID(), f.contents(run.ID(), f.wait(run, journal.StateAborted))
		}

		first, returned := writeAndStop("/files/first.md")
		if returned != "first.md="+notes || f.fileBytes() != len(notes) {
			t.Errorf("the quota counts %d bytes for %s", f.fileBytes(), returned)
		}
		testfail.On(t, f.Reload(nil, harness.NoHolds, harness.Loopback)) // the follow-up repeats the cancelled write
		second, returned := writeAndStop("/files/second.md", psych.Following(first))
		if returned != "" || f.fileBytes() != len(notes) {
			t.Errorf("the full quota has grown to %d bytes, and the Run has produced %q", f.fileBytes(), returned)
		}

		// The follow-up keeps the file after the child that wrote it is deleted, so the file must still count.
		testfail.On(t, f.Runs().Delete(t.Context(), first, "ann"))
		file, err := f.Runs().ReadFile(t.Context(), second, "/files/first.md")
		if err != nil || string(file.Data) != notes || f.fileBytes() != len(notes) {
			t.Errorf("after the deletion, the quota counts %d bytes for a file of %d (%v)", f.fileBytes(), len(file.Data), err)
		}
		testfail.On(t, f.Runs().Delete(t.Context(), second, "ann"))
		if left := f.fileBytes(); left != 0 {
			t.Errorf("the quota counts %d bytes without any Run", left)
		}
	})
}
