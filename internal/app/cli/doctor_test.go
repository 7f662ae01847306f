package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/pgdatabase/postgrestest"
)

func TestDoctor_LabelsWarnings(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	steps := []diagnosisStep{{"replication", true, "warning: no standby"}, {"python", true, "3.13"}}
	if err := (&program{out: &out}).reportDiagnosis(diagnosis{Store: steps}, "missing"); err != nil {
		t.Fatal(err)
	}
	if want := "review  replication  warning: no standby\nok      python       3.13\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestDoctor_ReportsWhetherReplicationIsSynchronous(t *testing.T) {
	t.Parallel()
	server, config := postgrestest.Start(t), filepath.Join(t.TempDir(), "runtime.yaml")
	if err := os.WriteFile(config, []byte("store: "+server.Database()+"?pool_max_conns=4\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect := func(want string) {
		t.Helper()
		output, _ := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), "doctor", "--json", "--config", config).Output() // the sandbox may be missing
		if text := gjson.GetBytes(output, "store.0.text").Str; !strings.HasPrefix(text, want) || !strings.Contains(text, "needs synchronous replication") {
			t.Errorf("got %s, want %q", output, want)
		}
	}
	expect("warning: commits do not wait for a standby")
	server.Do("postgres", "ALTER SYSTEM SET synchronous_standby_names = '*'")
	server.Crash()
	expect("warning: cannot read the database's settings")
	server.Resume()
	expect("commits wait for a standby")
}
