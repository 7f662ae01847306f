package postgres_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
)

// A runtime polls ServerID, so it follows a switchover even if it writes nothing.
func TestServerID_FindsNewPrimaryWithoutAWrite(t *testing.T) {
	old := start(t)
	direct := old.Database()
	standby, endpoint := old.Standby(), nettest.NewEndpoint(t, direct)
	store := open(t, endpoint.URL)
	before, err := store.ServerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	endpoint.Point(standby.SwitchOver())
	_, _ = store.ServerID(t.Context())
	if after, err := store.ServerID(t.Context()); after == before || err != nil {
		t.Errorf("the second poll still reached the old server (%v)", err)
	}
}

// A conflict would stop the Run before the runtime has found out which of its writes were lost.
func TestAppend_LostRecordsAreAChangeOfServerAndNoConflict(t *testing.T) {
	primary := start(t)
	standby := primary.Standby()
	url := standby.Both(primary.Database())
	// Each Run continues in a store that has not cached its log, as after a lost connection or a suspension.
	stores := map[string]*postgres.Store{"shorter": open(t, url), "vanished": open(t, url)}
	first := open(t, url)
	server, err := first.ServerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	onPrimary := storeext.WithServer(t.Context(), server)
	add := func(store *postgres.Store, id string, expected int64, entry journal.Entry) {
		if err := store.Append(onPrimary, id, expected, storetest.Numbered(id, expected, entry)); err != nil {
			t.Fatal(err)
		}
	}
	// A store's first append always queries the server's ID, so that append must come before the failover.
	for id, store := range stores {
		add(store, "before "+id, 0, started("p"))
	}
	add(first, "shorter", 0, started("p"))
	standby.Disconnect()
	add(first, "vanished", 0, started("p"))
	for id := range stores {
		add(first, id, 1, journal.TurnStarted{Turn: 1})
	}
	primary.Crash()
	standby.Promote()
	for id, store := range stores {
		err := store.Append(onPrimary, id, 2, storetest.Numbered(id, 2, journal.RunContinued{Owner: "p"}))
		if !errors.Is(err, storeext.ErrServerChanged) {
			t.Errorf("the append to the %s run returned %v, want a change of server", id, err)
		}
	}
}

// PostgreSQL rejects an expired cloud token with SQLSTATE 28000, as it does a role that may not log in.
func TestRead_RejectedLoginIsAnOutage(t *testing.T) {
	server := start(t)
	url := server.Database()
	server.Do("postgres", `CREATE ROLE node LOGIN SUPERUSER PASSWORD 'open'`)
	store := open(t, "postgres://node:open"+url[strings.LastIndex(url, "@"):])
	server.Do("postgres", `ALTER ROLE node NOLOGIN`)
	server.Do("postgres", `SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = 'node'`)
	_, err := store.Runs(connshare.WithRequest(t.Context()), journal.Query{})
	if failure.KindOf(err) != failure.KindBusy || !errors.Is(err, pgdatabase.ErrAway) {
		t.Errorf("a request got %v, want Busy", err)
	}
	server.Do("postgres", `ALTER ROLE node LOGIN`)
	if err := store.Append(t.Context(), "run", 0, storetest.Numbered("run", 0, started("p"))); err != nil {
		t.Error(err)
	}
}
