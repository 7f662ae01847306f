package postgres_test

import (
	"fmt"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
)

// No append fails with a single connection and short statement or lock timeouts, even while the tables are
// locked.
func TestAppend_RetriesStatementAndLockTimeouts(t *testing.T) {
	server := start(t)
	address := server.Database()
	open(t, address)
	limited := func(name, value string) *postgres.Store {
		parsed, err := url.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		query := parsed.Query()
		query.Set(name, value)
		query.Set("pool_max_conns", "1")
		parsed.RawQuery = query.Encode()
		return open(t, parsed.String())
	}
	stores := []*postgres.Store{limited("statement_timeout", "100"), limited("lock_timeout", "100")}
	var appending sync.WaitGroup
	write := func(seq int64) {
		for run := range 40 {
			appending.Go(func() {
				id := fmt.Sprint("run", run)
				entry := journal.Entry(started("p"))
				if seq > 0 {
					entry = journal.RunContinued{Owner: "p"}
				}
				if err := stores[run%2].Append(t.Context(), id, seq, storetest.Numbered(id, seq, entry)); err != nil {
					t.Error(err)
				}
				if _, err := stores[run%2].Renew(t.Context(), "p", time.Second); err != nil {
					t.Error(err)
				}
			})
		}
	}
	write(0)
	appending.Wait()
	for seq := range int64(3) {
		holding := make(chan struct{})
		go func() {
			defer close(holding)
			server.Do(databaseOf(address), `BEGIN; LOCK TABLE psych_journal.runs; SELECT pg_sleep(0.5); COMMIT`)
		}()
		write(1 + seq)
		appending.Wait()
		<-holding
	}
	for run := range 40 {
		if got, err := stores[0].Read(t.Context(), fmt.Sprint("run", run), 0); err != nil || len(got) != 4 {
			t.Errorf("run %d has %d records (%v)", run, len(got), err)
		}
	}
}
