package deployment

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/processes"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// CheckUpgradeFinished fails if a process of an older release is alive. It calls waiting if it has to wait for the lease of
// one that was killed.
func (d *Deployment) CheckUpgradeFinished(ctx context.Context, waiting func()) (err error) {
	store, err := d.DurableRecords(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	internal := storeext.InternalOf(store)
	read := func(ctx context.Context) ([]storeext.Lease, error) { return olderLeases(ctx, internal) }
	alive, err := processes.Live(ctx, read, waiting)
	if err != nil {
		return err
	}
	if len(alive) > 0 {
		return failure.New(failure.KindBusy, "cannot finish the upgrade: "+processes.DescribeOlder(alive)+
			"; stop the older processes and run the command again", nil)
	}
	return nil
}

// UpgradeWarnings returns a warning if a process of an older release holds a lease. Such a process has its own
// configuration file, so for example its schedules can exceed a total that only the file of this process has.
func (r *Runtime) UpgradeWarnings(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	older, err := olderLeases(ctx, storeext.Resolve(r.records).Internal)
	switch {
	case errors.Is(err, context.Canceled): // this process is stopping
		return nil
	case err != nil:
		return []string{"cannot check for processes of an older release: " + err.Error()}
	case len(older) > 0:
		return []string{processes.DescribeOlder(older) + ". An older process does not apply this configuration to the Runs that it admits, " +
			"including those of schedules, so new rules, totals and budgets hold only once every older process has stopped"}
	default:
		return nil
	}
}

// olderLeases returns the leases of the processes of older releases.
func olderLeases(ctx context.Context, store storeext.Internal) ([]storeext.Lease, error) {
	leases, err := store.Leases(ctx)
	return slices.DeleteFunc(leases, func(lease storeext.Lease) bool { return !release.IsOlder(lease.Owner) }), err
}

// DescribeUpgrade returns a warning that names the next step of an unfinished upgrade. It returns "" if there is none, or
// if the journal is missing or cannot be opened. It does not create or migrate the journal.
func (d *Deployment) DescribeUpgrade(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	store, err := d.UnmigratedRecords(ctx)
	if old, ok := errors.AsType[*schemaversion.TooOld](err); ok && old.Stored > 0 {
		return "warning: " + old.Error()
	}
	if err != nil {
		return ""
	}
	defer func() { _ = store.Close() }()
	internal := storeext.Resolve(store).Internal
	if stored, newest := internal.SchemaVersion(), sqljournal.NewestSchema(); stored < newest {
		return "warning: " + (&schemaversion.TooOld{Stored: stored, Current: newest}).Error()
	}
	older, err := olderLeases(ctx, internal)
	switch {
	case err != nil:
		return "warning: cannot check for an unfinished upgrade: " + err.Error()
	case len(older) > 0:
		return "warning: the upgrade is unfinished: " + processes.DescribeOlder(older) + "; replace the older processes, and then run: runtime migrate --finish"
	default:
		return ""
	}
}
