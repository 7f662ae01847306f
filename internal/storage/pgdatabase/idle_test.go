package pgdatabase_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func TestOpen_ClosesIdleConnectionsEarlyOnlyInGeneralPool(t *testing.T) {
	type settings struct {
		idle, period time.Duration
		minimum      int32
	}
	address := postgrestest.Start(t).Database()
	for query, want := range map[string]struct{ general, reserved settings }{
		"": {settings{time.Minute, 15 * time.Second, 1}, settings{30 * time.Minute, time.Minute, 0}},
		"?pool_max_conn_idle_time=1h&pool_health_check_period=1s&pool_min_conns=0": {
			settings{time.Hour, time.Second, 0}, settings{time.Hour, time.Second, 0},
		},
	} {
		general, err := pgdatabase.Open(t.Context(), address+query, pgdatabase.Options{What: "the store"})
		testfail.On(t, err)
		t.Cleanup(general.Close)
		leases, err := general.Reserve(t.Context())
		testfail.On(t, err)
		t.Cleanup(leases.Close)
		writers, err := general.ReserveWriters(t.Context(), 2)
		testfail.On(t, err)
		t.Cleanup(writers.Close)

		for database, want := range map[*pgdatabase.Database]settings{general: want.general, leases: want.reserved, writers: want.reserved} {
			config := database.Pool().Config()
			if got := (settings{config.MaxConnIdleTime, config.HealthCheckPeriod, config.MinConns}); got != want {
				t.Errorf("%q: got %+v, want %+v", query, got, want)
			}
		}
		testfail.On(t, writers.Pool().Ping(t.Context()))
		if got := general.Pool().Stat().IdleConns(); got > 1 {
			t.Errorf("%q: Open left %d connections, want 1", query, got)
		}
	}
}
