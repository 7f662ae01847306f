package postgrestest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

const (
	// User is the superuser.
	User = "keeper"
	// Password is the superuser's password. It needs URL escaping, and is distinctive enough to search for in
	// output.
	Password     = "open:sesame/@7%"
	startTimeout = 60 * time.Second
	// serverUser runs the server if the test runs as root, which PostgreSQL rejects. Debian's package creates
	// it.
	serverUser = "postgres"
)

// superviseScript runs the server until standard input closes, which also happens if the test process dies. It
// then stops the server without a clean shutdown, and waits for it.
const superviseScript = `"$@" & read -r _; kill -QUIT $!; wait $!`

// Server is a PostgreSQL server that can be restarted. Only the test's goroutine may start and stop it; the
// other methods are safe for concurrent use.
type Server struct {
	tb             testing.TB
	programs, data string
	host           string
	port           int
	databases      atomic.Int64
	output         testenv.Output
	running        *process // nil while it is stopped
	// needsRecovery means that the data directory is not from a clean shutdown.
	needsRecovery bool
}

type process struct {
	command *exec.Cmd
	guard   io.Closer
}

// Start initializes and starts a server, and waits until it accepts connections. Its output is logged if the
// test fails.
func Start(tb testing.TB) *Server {
	tb.Helper()
	return StartAt(tb, loopback)
}

const loopback = "127.0.0.1"

// StartAt is like [Start], but listens on another local address, for clients in other network namespaces.
func StartAt(tb testing.TB, host string) *Server {
	tb.Helper()
	programs := find(tb)
	data, err := os.MkdirTemp("", "postgrestest")
	testfail.On(tb, err)
	s := &Server{
		tb:       tb,
		programs: programs,
		data:     filepath.Join(data, "data"),
		host:     host,
		port:     int(testenv.ReservePort(tb, host).Port()),
	}
	tb.Cleanup(func() { testfail.Note(tb, os.RemoveAll(data)) })
	s.stopAtEnd("PostgreSQL")
	s.initialize(data)
	s.Resume()
	return s
}

// find returns the directory of PostgreSQL's programs: from PATH, or else Debian's newest.
func find(tb testing.TB) string {
	tb.Helper()
	testenv.Gate(tb, "needs PostgreSQL")
	if path, err := exec.LookPath("initdb"); err == nil {
		if target, err := filepath.EvalSymlinks(path); err == nil { // the other programs may not be linked
			path = target
		}
		return filepath.Dir(path)
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) > 0 {
		return filepath.Dir(slices.Max(found))
	}
	testenv.Unavailable(tb, "this test needs PostgreSQL, which is not installed; on Debian it is the package postgresql")
	return ""
}

// appendHBA appends a line to pg_hba.conf.
func (s *Server) appendHBA(line string) {
	s.tb.Helper()
	file, err := os.OpenFile(filepath.Join(s.data, "pg_hba.conf"), os.O_APPEND|os.O_WRONLY, 0)
	testfail.On(s.tb, err)
	_, err = file.WriteString(line)
	testfail.On(s.tb, errors.Join(err, file.Close()))
}

// command returns the command line for a PostgreSQL program, which must not run as root.
func (s *Server) command(program string, arguments ...string) []string {
	command := append([]string{filepath.Join(s.programs, program)}, arguments...)
	if os.Getuid() == 0 {
		return append([]string{"setpriv", "--reuid=" + serverUser, "--regid=" + serverUser, "--init-groups", "--"}, command...)
	}
	return command
}

// Resume starts the server at its previous address, and waits until it accepts connections. A [Standby], and a server
// after [Server.Crash], run without fsync, so do not measure the speed of their writes.
func (s *Server) Resume() {
	s.tb.Helper()
	server := s.command("postgres", "-D", s.data, "-p", fmt.Sprint(s.port), "-c", "listen_addresses="+s.host,
		"-c", "unix_socket_directories=", "-c", "max_connections=200", "-c", "log_min_error_statement=panic")
	if s.needsRecovery {
		// Before recovery, PostgreSQL syncs each of its more than 1,000 files. On a busy disk that takes longer than
		// a lease, so a test's brief outage would become a long one. Only processes crash here, never the machine,
		// so no write is lost without fsync.
		server = append(server, "-c", "fsync=off")
	}
	s.start(superviseScript, server)
}

// start runs a server under a shell script and waits until it accepts connections.
func (s *Server) start(script string, server []string) {
	s.tb.Helper()
	command := exec.Command("sh", append([]string{"-c", script, "postgrestest"}, server...)...)
	command.Stdout = &s.output
	command.Stderr = &s.output
	guard, err := command.StdinPipe()
	testfail.On(s.tb, err)
	testfail.On(s.tb, command.Start())
	s.running = &process{command, guard}
	s.await()
}

func (s *Server) await() {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(s.tb.Context(), startTimeout)
	defer cancel()
	for {
		connection, err := pgx.Connect(ctx, s.url("postgres"))
		if err == nil {
			_ = connection.Close(ctx)
			return
		}
		if ctx.Err() != nil {
			s.tb.Fatalf("PostgreSQL does not start: %v", err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Crash stops the server immediately. Connections break, uncommitted data is lost, and new connections are
// refused until [Server.Resume].
func (s *Server) Crash() {
	s.tb.Helper()
	_ = s.running.guard.Close()
	_ = s.running.command.Wait() // reports the signal
	s.running = nil
	s.needsRecovery = true
}

// Database creates an empty database and returns its URL, with user and password.
func (s *Server) Database() string {
	s.tb.Helper()
	name := fmt.Sprint("test", s.databases.Add(1))
	s.Do("postgres", "CREATE DATABASE "+name)
	return s.url(name)
}

// Do executes a statement in a database, as an operator would.
func (s *Server) Do(database, statement string) {
	s.tb.Helper()
	ctx := s.tb.Context()
	connection, err := pgx.Connect(ctx, s.url(database))
	testfail.On(s.tb, err)
	defer func() { _ = connection.Close(ctx) }()
	_, err = connection.Exec(ctx, statement)
	testfail.On(s.tb, err)
}

// Hold executes a statement in a transaction and then closes the held channel. It keeps the transaction open
// until the release channel is closed, and then rolls it back.
func (s *Server) Hold(database, statement string, held chan<- struct{}, release <-chan struct{}) {
	s.tb.Helper()
	ctx := s.tb.Context()
	connection, err := pgx.Connect(ctx, s.url(database))
	if err == nil {
		defer func() { _ = connection.Close(ctx) }()
		_, err = connection.Exec(ctx, "BEGIN; "+statement)
	}
	close(held)
	if err != nil {
		s.tb.Errorf("%s: %v", statement, err)
		return
	}
	<-release
	_, err = connection.Exec(ctx, "ROLLBACK")
	testfail.Note(s.tb, err)
}

// Dump returns a database as SQL statements that [Server.Do] can execute.
func (s *Server) Dump(database string) string {
	s.tb.Helper()
	dump, err := exec.CommandContext(s.tb.Context(), "pg_dump", "--inserts", "--no-owner", s.url(database)).Output()
	testfail.On(s.tb, err, "pg_dump:")
	// Remove comments, blank lines and psql's own commands.
	return regexp.MustCompile(`(?m)^(--.*|\\.*)?\n`).ReplaceAllString(string(dump), "")
}

// Count runs a query that returns one integer.
func (s *Server) Count(database, query string) (n int) {
	s.tb.Helper()
	ctx := s.tb.Context()
	connection, err := pgx.Connect(ctx, s.url(database))
	testfail.On(s.tb, err)
	defer func() { _ = connection.Close(ctx) }()
	testfail.On(s.tb, connection.QueryRow(ctx, query).Scan(&n))
	return n
}

func (s *Server) url(database string) string {
	return (&url.URL{
		Scheme: "postgres",
		User:   url.UserPassword(User, Password),
		Host:   s.address(),
		Path:   "/" + database,
	}).String()
}

func (s *Server) address() string { return net.JoinHostPort(s.host, fmt.Sprint(s.port)) }

// stopAtEnd stops the server when the test ends, and logs its output if the test has failed.
func (s *Server) stopAtEnd(name string) {
	s.tb.Cleanup(func() {
		if s.running != nil {
			s.Crash()
		}
		if s.tb.Failed() {
			s.tb.Logf("%s printed:\n%s", name, s.output.String())
		}
	})
}
