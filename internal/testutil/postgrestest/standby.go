package postgrestest

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// Standby is a server that replicates a primary by asynchronous streaming. This loses the primary's latest commits:
//
//	standby.Disconnect()
//	// commit on the primary
//	primary.Crash()
//	standby.Promote()
type Standby struct {
	*Server
	primary *Server
}

// Standby copies the server and starts the copy as its standby.
func (s *Server) Standby() *Standby {
	s.tb.Helper()
	port := int(testenv.ReservePort(s.tb, s.host).Port())
	copied := &Server{
		tb:       s.tb,
		programs: s.programs,
		data:     filepath.Join(filepath.Dir(s.data), fmt.Sprint("standby", port)),
		host:     s.host,
		port:     port,
		// The copy is taken from a running server.
		needsRecovery: true,
	}
	if s.host != loopback {
		s.appendHBA("host replication all all scram-sha-256\n")
		s.Do("postgres", "SELECT pg_reload_conf()")
	}
	s.run(s.command("pg_basebackup", "--dbname="+s.url("postgres"), "--pgdata="+copied.data, "--write-recovery-conf", "--checkpoint=fast", "--no-sync")...)
	copied.stopAtEnd("The standby")
	copied.Resume()
	return &Standby{copied, s}
}

// Both converts a URL of the primary to one that names both servers, so that a client uses the writable one.
func (s *Standby) Both(url string) string {
	return strings.Replace(url, s.primary.address(), s.primary.address()+","+s.address(), 1)
}

// Disconnect waits until the standby has the primary's commits so far, and then stops replication.
func (s *Standby) Disconnect() {
	s.tb.Helper()
	position := s.primary.Count("postgres", `SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint`)
	s.until(fmt.Sprintf(`pg_last_wal_replay_lsn() - '0/0' >= %d`, position))
	s.Do("postgres", `ALTER SYSTEM SET primary_conninfo = ''`)
	s.Do("postgres", `SELECT pg_reload_conf()`)
	s.until(`current_setting('primary_conninfo') = '' AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver')`)
}

// Promote makes the standby a primary, and waits until it accepts writes.
func (s *Standby) Promote() {
	s.tb.Helper()
	s.Do("postgres", `SELECT pg_promote(wait => false)`)
	s.until(`NOT pg_is_in_recovery()`)
}

// SwitchOver promotes the standby without losing a commit, and returns its host and port. The old primary becomes
// read-only, and keeps its sessions.
func (s *Standby) SwitchOver() (address string) {
	s.tb.Helper()
	s.primary.Do("postgres", `ALTER SYSTEM SET default_transaction_read_only = on`)
	s.primary.Do("postgres", `SELECT pg_reload_conf()`)
	s.primary.until(`current_setting('transaction_read_only')::bool`)
	since := s.primary.Count("postgres", `SELECT (extract(epoch FROM now()) * 1000)::bigint`) + 100 // sessions reload one by one
	s.primary.until(fmt.Sprintf(`now() > to_timestamp(%[1]d / 1000.0) AND NOT EXISTS (SELECT FROM pg_stat_activity
		WHERE backend_type = 'client backend' AND xact_start < to_timestamp(%[1]d / 1000.0))`, since))
	s.Disconnect()
	s.Promote()
	return s.address()
}

// until waits for a SQL condition.
func (s *Server) until(condition string) {
	s.tb.Helper()
	for start := time.Now(); s.Count("postgres", `SELECT (`+condition+`)::integer`) == 0; time.Sleep(20 * time.Millisecond) {
		if time.Since(start) > startTimeout {
			s.tb.Fatalf("PostgreSQL timed out waiting for %s", condition)
		}
	}
}
