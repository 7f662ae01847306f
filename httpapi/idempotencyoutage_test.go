package httpapi_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/base/outage"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model/scripted"
)

// interruptedStore reports an outage in the next administrative change, before or after its commit.
type interruptedStore struct {
	*sqlite.Store

	kind          failure.Kind
	before, after atomic.Bool
}

func (s *interruptedStore) WriteResources(ctx context.Context, record journal.AuditRecord, changes ...journal.Resource) error {
	away := failure.New(s.kind, "the database is away", outage.ErrDatabase)
	if s.before.Swap(false) {
		return away
	}
	if err := s.Store.WriteResources(ctx, record, changes...); err != nil || !s.after.Swap(false) {
		return err
	}
	return away
}

func TestIdempotency_OutageFreesTheKeyOnlyBeforeACommit(t *testing.T) {
	t.Parallel()
	for _, kind := range []failure.Kind{failure.KindInternal, failure.KindBusy} {
		n := &twoNodes{t: t}
		file, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
		n.check(err)
		store := &interruptedStore{Store: file, kind: kind}
		runtime, err := psych.New(psych.Options{Model: psych.UseModel(scripted.New()), Store: store})
		n.check(err)
		server := httptest.NewServer(httpapi.New(httpapi.Options{Runtime: runtime, Access: access.Known{"all": {Scope: callers["ann"].Scope, Roles: []access.Role{access.Admin, access.Operator}}}}))
		n.urls[0] = server.URL
		create := func(key string) string {
			got := n.send(0, "all", "POST /v1/tenants/acme/tokens", `{"principal":"bot"}`, "Idempotency-Key", key)
			return fmt.Sprint(got.status, " ", got.Get("error.code").Str, ";")
		}
		store.before.Store(true)
		if got := create("refused") + create("refused"); got != "503 unavailable;201 ;" {
			t.Errorf("%s before the commit: %s", kind, got)
		}
		store.after.Store(true)
		if got := create("lost") + create("lost") + create("lost"); got != "503 unavailable;409 outcome_unknown;409 outcome_unknown;" {
			t.Errorf("%s after the commit: %s", kind, got)
		}
		n.check(runtime.Close(context.Background()))
		if records, err := file.AuditRecords(t.Context(), "acme", 1<<62, 10); len(records) != 2 {
			t.Errorf("%s: two keys made the changes %v, %v", kind, records, err)
		}
		server.Close()
		n.check(file.Close())
	}
}
