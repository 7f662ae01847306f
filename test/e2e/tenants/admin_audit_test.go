package tenants_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

var errInjected = errors.New("injected failure")

// wantActions compares acme's audit log, oldest first.
func wantActions(t *testing.T, client admin.Client, want ...string) {
	t.Helper()
	records, _, err := client.Audit(t.Context(), "acme", admin.Page{})
	check(t, err)
	var got []string
	for _, record := range slices.Backward(records) {
		got = append(got, record.Action)
	}
	if !slices.Equal(got, want) {
		t.Errorf("actions = %q, want %q", got, want)
	}
}

// disconnectingWriter cancels its request and fails.
type disconnectingWriter func()

func (cancel disconnectingWriter) Write([]byte) (int, error) {
	cancel()
	return 0, errInjected
}

func TestAudit_RecordsOutcomeOfExport(t *testing.T) {
	t.Parallel()
	root := harness.Start(t, psych.Options{Store: harness.NewStore(t)}).Admin()
	ctx, cancel := context.WithCancel(t.Context())
	if root.Export(ctx, adminAnn, disconnectingWriter(cancel)) == nil {
		t.Fatal("the export succeeded")
	}
	check(t, root.Export(t.Context(), psych.Scope{Tenant: "acme"}, io.Discard))
	wantActions(t, root, "principal.export.started", "principal.export.failed", "tenant.export.started", "tenant.export")
}

type unpurgeableStore struct{ *watchedStore }

func (unpurgeableStore) PurgeResources(context.Context, string, psych.Scope, int64, int) (int64, error) {
	return 0, errInjected
}

func TestAudit_RecordsFailedPurgeOfTenant(t *testing.T) {
	t.Parallel()
	root := harness.Start(t, psych.Options{AdminStore: unpurgeableStore{watch(harness.NewStore(t))}}).Admin()
	_, err := root.PutTenant(t.Context(), "acme", []byte("{}"), "")
	check(t, err)
	if err := root.DeleteTenant(t.Context(), "acme", admin.AnyETag); !errors.Is(err, errInjected) {
		t.Fatalf("DeleteTenant = %v", err)
	}
	wantActions(t, root, "tenant.put", "tenant.delete", "tenant.delete.failed")
}

// undeletableStore fails to delete the Run "stuck".
type undeletableStore struct {
	*watchedStore
	journal.Deleter
}

func (s undeletableStore) DeleteRun(ctx context.Context, id string) (bool, error) {
	if id == "stuck" {
		return false, errInjected
	}
	return s.Deleter.DeleteRun(ctx, id)
}

func TestAudit_RecordsOutcomeOfRunDeletion(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	for _, id := range []string{"stuck", "other"} {
		check(t, store.Append(t.Context(), id, 0, storetest.Numbered(id, 0, journal.RunStarted{Scope: adminAnn}, journal.RunFinished{State: journal.StateCompleted})))
	}
	rt := harness.Start(t, psych.Options{Store: undeletableStore{watch(store), store.(journal.Deleter)}})
	if rt.Admin().DeleteRun(t.Context(), "stuck") == nil {
		t.Fatal("the deletion succeeded")
	}
	check(t, rt.Runs().Delete(t.Context(), "other", "ann"))
	wantActions(t, rt.Admin(), "run.delete.started", "run.delete.failed", "run.delete.started", "run.delete")
}
