package postgrestest

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

var initdbFlags = []string{"--username=" + User, "--auth=scram-sha-256", "--encoding=UTF8", "--locale=C", "--no-sync"}

// verifier is [Password] hashed with one iteration. PostgreSQL's default of 4,096 is most of the cost of a connection
// under the race detector. RFC 5803 defines the format; a new password needs a new verifier.
const verifier = "SCRAM-SHA-256$1:cG9zdGdyZXN0ZXN0$/D0aADqOPTyEQXMioN4NGzP6ZeiH6rmFDSsemciYkkY=:HXd+ltHGsGagVF2V+l9rjVKeDiWXVlclmumT+SojdLs="

// initialize creates the data directory inside directory. It copies a cached one, which takes a tenth of the time
// of initdb. Without a cache directory, it runs initdb.
func (s *Server) initialize(directory string) {
	s.tb.Helper()
	if os.Getuid() == 0 {
		s.run("chown", serverUser, directory)
	}
	if template, unlock, err := s.lockTemplate(); err != nil {
		s.initdb(directory)
	} else {
		defer unlock()
		s.useTemplate(template, directory)
	}
	if s.host != loopback {
		s.appendHBA("host all all all scram-sha-256\n")
	}
}

// lockTemplate returns the path of the cached data directory for this installation of PostgreSQL. It may not exist yet.
func (s *Server) lockTemplate() (path string, unlock func(), err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", nil, err
	}
	program, err := os.Stat(filepath.Join(s.programs, "postgres"))
	if err != nil {
		return "", nil, err
	}
	key := sha256.Sum256(fmt.Append(nil, s.programs, program.Size(), program.ModTime().Unix(), initdbFlags, verifier))
	path = filepath.Join(cache, "psych-go", fmt.Sprintf("postgres-%x", key[:8]))
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", nil, err
	}
	unlock, err = lockedfile.MutexAt(path + ".lock").Lock()
	return path, unlock, err
}

func (s *Server) useTemplate(template, directory string) {
	s.tb.Helper()
	if _, err := os.Stat(template); err == nil {
		s.run("cp", "-Rp", template, s.data)
		return
	}
	s.initdb(directory)
	// The rename keeps a process that is killed here from leaving half a template.
	s.run("rm", "-rf", template+".partial")
	s.run("cp", "-Rp", s.data, template+".partial")
	s.run("mv", template+".partial", template)
}

func (s *Server) initdb(directory string) {
	s.tb.Helper()
	password := filepath.Join(directory, "password")
	testfail.On(s.tb, os.WriteFile(password, []byte(verifier+"\n"), 0o644))
	if os.Getuid() == 0 {
		s.run("chown", serverUser, password)
	}
	s.run(s.command("initdb", append([]string{"--pgdata=" + s.data, "--pwfile=" + password}, initdbFlags...)...)...)
}

func (s *Server) run(command ...string) {
	s.tb.Helper()
	if output, err := exec.CommandContext(s.tb.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
		s.tb.Fatalf("%s: %v: %s", command, err, output)
	}
}
