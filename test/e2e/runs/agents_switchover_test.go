package runs_test

import (
	"context"
	"net/url"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	members "github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/tokenstore"
	tokens "github.com/psych-systems/psych-go/tokenstore/postgres"
)

// The demoted server stays up with its sessions, and answers their reads with old data.
func TestSwitchover_LeavesTheDemotedServer(t *testing.T) {
	t.Parallel()
	old := postgrestest.Start(t)
	direct := old.Database()
	standby, endpoint, database := old.Standby(), nettest.NewEndpoint(t, direct), path.Base(direct)
	s := newSurvivor(t, failoverCase{}, endpoint.URL)
	// These two stores only read, so no error of their own tells them of the switchover.
	grants, err := tokens.Open(t.Context(), endpoint.URL)
	s.must(err)
	defer grants.Close()
	leases, err := members.Open(t.Context(), endpoint.URL)
	s.must(err)
	defer leases.Close()
	var watching, watchEnded atomic.Bool
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watcher.Go(func() { watchEnded.Store(leases.Watch(ctx, func() { watching.Store(true) }) != nil) })
	harness.Eventually(t, "membership is watched", watching.Load)
	s.token = s.createToken("leaked")
	s.run = s.start("crm__write;>crm__write")
	s.reach('>')

	promoted := standby.SwitchOver()
	endpoint.Point(promoted)
	standby.Do(database, `INSERT INTO psych_tokens.records VALUES ('acme', 'ann', 'https://crm.test', 'grant', 1, 'new')`)
	close(s.model.promoted)
	s.wait(s.run, journal.StateCompleted)
	s.expectWrites(2)
	key := tokenstore.Key{Owner: tokenstore.Owner{Tenant: "acme", Principal: "ann", URL: "https://crm.test"}, Name: "grant"}
	if record, err := grants.Load(t.Context(), key); string(record.Value) != "new" {
		t.Errorf("the token store read %q from the old server (%v)", record.Value, err)
	}
	other := newSurvivor(t, failoverCase{}, endpoint.URL)
	s.must(other.Admin().RevokeToken(t.Context(), "acme", "leaked", ""))
	harness.Eventually(t, "the revocation applies", func() bool { return s.authenticate() != nil })
	harness.Eventually(t, "the watch of membership has ended", watchEnded.Load)
	const sessions = `SELECT count(*) FROM pg_stat_activity WHERE application_name = 'psych'`
	harness.Eventually(t, "the old server has no sessions", func() bool { return old.Count("postgres", sessions) == 0 })
	harness.Eventually(t, "both processes listen on the new server", func() bool {
		return standby.Count("postgres", sessions+` AND query = 'LISTEN psych_runs'`) == 2
	})
	if s.lostRecords() > 0 {
		t.Errorf("%d records count as lost", s.lostRecords())
	}

	// A stale DNS answer leads a new connection back to the old server.
	address, _ := url.Parse(direct)
	endpoint.Point(address.Host)
	standby.Do("postgres", `SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE application_name = 'psych'`)
	if record, err := grants.Load(harness.Timeout(t, time.Second), key); err == nil {
		t.Errorf("the token store read %q from the old server", record.Value)
	}
	endpoint.Point(promoted)
}
