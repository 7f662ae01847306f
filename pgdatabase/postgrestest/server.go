package postgrestest

import (
	"bytes"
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
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const (
	// User is the superuser.
	User = "keeper"
	// Password is the superuser's. It has characters that a URL escapes, and is no part
	// of anything else.
	Password = "open:sesame/@7%"
	// startTime is how long a server may take until it lets a user in.
	startTime = 60 * time.Second
	// serverUser is who runs the server where the test is run by root, whom PostgreSQL
	// refuses. Debian's package makes it.
	serverUser = "postgres"
)

// guarded runs the server until the standard input ends, which it does with the test's
// process too; then the server is stopped as by a crash, and awaited.
const guarded = `"$@" & read -r _; kill -QUIT $!; wait $!`

// Server is one server, over as many lives as a test gives it. Only the test's own
// goroutine starts and stops it; the other methods are safe for concurrent use.
type Server struct {
	tb             testing.TB
	programs, data string
	// host is where the server listens.
	host      string
	port      int
	databases atomic.Int64
	output    printed
	running   *process // nil while it is stopped
}

// process is one life of a server.
type process struct {
	command *exec.Cmd
	guard   io.Closer
}

// Start makes a cluster, starts a server on it and waits until it lets users in. What
// it prints is told when the test fails.
func Start(tb testing.TB) *Server {
	tb.Helper()
	return StartAt(tb, loopback)
}

// loopback is where a server listens that is told nothing else.
const loopback = "127.0.0.1"

// StartAt is [Start] at an address of this machine, for users in other network
// namespaces.
func StartAt(tb testing.TB, host string) *Server {
	tb.Helper()
	programs := find(tb)
	data, err := os.MkdirTemp("", "postgrestest")
	if err != nil {
		tb.Fatal(err)
	}
	s := &Server{tb: tb, programs: programs, data: filepath.Join(data, "data"), host: host, port: int(testenv.ReservePort(tb, host).Port())}
	tb.Cleanup(func() {
		if s.running != nil {
			s.Crash()
		}
		if err := os.RemoveAll(data); err != nil {
			tb.Error(err)
		}
		if tb.Failed() {
			tb.Logf("PostgreSQL printed:\n%s", s.output.String())
		}
	})
	s.initialise(data)
	s.Resume()
	return s
}

// find is where the programs of the newest PostgreSQL lie.
func find(tb testing.TB) string {
	tb.Helper()
	testenv.Heavy(tb, "needs PostgreSQL")
	if path, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(path)
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) > 0 {
		return filepath.Dir(slices.Max(found))
	}
	testenv.Unavailable(tb, "this test needs PostgreSQL, which is not installed; on Debian it is the package postgresql")
	return ""
}

// initialise makes the cluster.
func (s *Server) initialise(directory string) {
	s.tb.Helper()
	password := filepath.Join(directory, "password")
	if err := os.WriteFile(password, []byte(Password+"\n"), 0o644); err != nil {
		s.tb.Fatal(err)
	}
	if os.Getuid() == 0 {
		if output, err := exec.CommandContext(s.tb.Context(), "chown", "-R", serverUser, directory).CombinedOutput(); err != nil {
			s.tb.Fatalf("%v: %s", err, output)
		}
	}
	command := s.command("initdb", "--pgdata="+s.data, "--username="+User, "--pwfile="+password,
		"--auth=scram-sha-256", "--encoding=UTF8", "--locale=C", "--no-sync")
	made := exec.CommandContext(s.tb.Context(), command[0], command[1:]...)
	if output, err := made.CombinedOutput(); err != nil {
		s.tb.Fatalf("initdb: %v: %s", err, output)
	}
	if s.host != loopback {
		s.admit("host all all all scram-sha-256\n")
	}
}

// admit adds a line to who is let in.
func (s *Server) admit(line string) {
	s.tb.Helper()
	file, err := os.OpenFile(filepath.Join(s.data, "pg_hba.conf"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		s.tb.Fatal(err)
	}
	_, err = file.WriteString(line)
	if err := errors.Join(err, file.Close()); err != nil {
		s.tb.Fatal(err)
	}
}

// command is one of PostgreSQL's programs, as a user that it lets run it.
func (s *Server) command(program string, arguments ...string) []string {
	command := append([]string{filepath.Join(s.programs, program)}, arguments...)
	if os.Getuid() == 0 {
		return append([]string{"setpriv", "--reuid=" + serverUser, "--regid=" + serverUser, "--init-groups", "--"}, command...)
	}
	return command
}

// Resume starts the server and waits until it lets users in; its address stays the
// same.
func (s *Server) Resume() {
	s.tb.Helper()
	server := s.command("postgres", "-D", s.data, "-p", fmt.Sprint(s.port), "-c", "listen_addresses="+s.host,
		"-c", "unix_socket_directories=", "-c", "max_connections=200", "-c", "log_min_error_statement=panic")
	s.start(guarded, server)
}

// start runs a server under a shell script and waits until it accepts connections.
func (s *Server) start(script string, server []string) {
	s.tb.Helper()
	command := exec.Command("sh", append([]string{"-c", script, "postgrestest"}, server...)...)
	command.Stdout, command.Stderr = &s.output, &s.output
	guard, err := command.StdinPipe()
	if err != nil {
		s.tb.Fatal(err)
	}
	if err := command.Start(); err != nil {
		s.tb.Fatal(err)
	}
	s.running = &process{command, guard}
	s.await()
}

func (s *Server) await() {
	s.tb.Helper()
	ctx, cancel := context.WithTimeout(s.tb.Context(), startTime)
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

// Crash stops the server at once: connections break, what was not committed is lost,
// and clients are refused until [Server.Resume].
func (s *Server) Crash() {
	s.tb.Helper()
	_ = s.running.guard.Close()
	_ = s.running.command.Wait() // it says that it was told to quit
	s.running = nil
}

// Database makes an empty database and returns its URL, with user and password.
func (s *Server) Database() string {
	s.tb.Helper()
	name := fmt.Sprint("test", s.databases.Add(1))
	s.Do("postgres", "CREATE DATABASE "+name)
	return s.url(name)
}

// Do executes a statement in a database, as a person would by hand.
func (s *Server) Do(database, statement string) {
	s.tb.Helper()
	ctx := s.tb.Context()
	connection, err := pgx.Connect(ctx, s.url(database))
	if err != nil {
		s.tb.Fatal(err)
	}
	defer func() { _ = connection.Close(ctx) }()
	if _, err := connection.Exec(ctx, statement); err != nil {
		s.tb.Fatal(err)
	}
}

// Hold executes a statement in a transaction that it leaves open from when held is closed
// until release is.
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
	if _, err := connection.Exec(ctx, "ROLLBACK"); err != nil {
		s.tb.Error(err)
	}
}

// Dump returns a database as SQL statements that [Server.Do] can execute.
func (s *Server) Dump(database string) string {
	s.tb.Helper()
	dump, err := exec.CommandContext(s.tb.Context(), "pg_dump", "--inserts", "--no-owner", s.url(database)).Output()
	if err != nil {
		s.tb.Fatalf("pg_dump: %v", err)
	}
	// Remove comments, blank lines and psql's own commands.
	return regexp.MustCompile(`(?m)^(--.*|\\.*)?\n`).ReplaceAllString(string(dump), "")
}

// Count is the one number that a query returns.
func (s *Server) Count(database, query string) (n int) {
	s.tb.Helper()
	ctx := s.tb.Context()
	connection, err := pgx.Connect(ctx, s.url(database))
	if err != nil {
		s.tb.Fatal(err)
	}
	defer func() { _ = connection.Close(ctx) }()
	if err := connection.QueryRow(ctx, query).Scan(&n); err != nil {
		s.tb.Fatal(err)
	}
	return n
}

func (s *Server) url(database string) string {
	return (&url.URL{
		Scheme: "postgres", User: url.UserPassword(User, Password),
		Host: net.JoinHostPort(s.host, fmt.Sprint(s.port)), Path: "/" + database,
	}).String()
}

// printed is what a server printed. It is safe for concurrent use.
type printed struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (p *printed) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(text)
}

func (p *printed) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}
