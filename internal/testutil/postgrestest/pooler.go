package postgrestest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// PgBouncer starts PgBouncer in transaction mode in front of the server. It returns a
// function that converts a URL from [Server.Database] to one that goes through the pooler.
func (s *Server) PgBouncer() func(url string) string {
	s.tb.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/pgbouncer")
	}
	if err != nil {
		testenv.Unavailable(s.tb, "this test needs PgBouncer; on Debian, install the package pgbouncer")
	}
	pooler := &Server{
		tb:       s.tb,
		programs: filepath.Dir(program),
		host:     s.host,
		port:     int(testenv.ReservePort(s.tb, s.host).Port()),
	}
	users := filepath.Join(filepath.Dir(s.data), "users.txt")
	config := filepath.Join(filepath.Dir(s.data), "pgbouncer.ini")
	for path, content := range map[string]string{
		users:  fmt.Sprintf("%q %q\n", User, Password),
		config: fmt.Sprintf(poolerConfig, s.host, s.port, pooler.port, users),
	} {
		testfail.On(s.tb, os.WriteFile(path, []byte(content), 0o644))
	}
	pooler.stopAtEnd("PgBouncer")
	pooler.start(strings.Replace(superviseScript, "-QUIT", "-KILL", 1), pooler.command("pgbouncer", config))
	return strings.NewReplacer(s.address(), pooler.address()).Replace
}

// poolerConfig configures PgBouncer. Round robin gives consecutive transactions different sessions, which
// exposes code that relies on session state.
const poolerConfig = `[databases]
* = host=%[1]s port=%[2]d
[pgbouncer]
listen_addr = %[1]s
listen_port = %[3]d
unix_socket_dir =
auth_type = scram-sha-256
auth_file = %[4]s
pool_mode = transaction
default_pool_size = 3
max_client_conn = 500
server_round_robin = 1
log_connections = 0
log_disconnections = 0
`
