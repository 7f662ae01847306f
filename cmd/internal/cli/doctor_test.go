package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/secret"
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

func TestDoctor_FailsWithoutTheContentKey(t *testing.T) {
	t.Parallel()
	directory := t.TempDir()
	const key = "a content key of some length"
	store, err := sqlite.OpenEncrypted(t.Context(), filepath.Join(directory, "encrypted.db"), secret.NewText(key))
	testfail.On(t, err)
	testfail.On(t, store.Close())
	const named = "\nsecrets: {environment: true, content_key: CONTENT_KEY}"
	for _, test := range []struct{ config, key, want string }{
		{"store: sqlite:encrypted.db" + named, key, ""},
		{"store: sqlite:encrypted.db" + named, "", "cannot be used"},
		{"store: sqlite:new.db" + named, "", "cannot be used"},
		{"store: sqlite:encrypted.db" + named, "another content key, as long", "encrypted with another content key"},
		{"store: sqlite:encrypted.db", key, "has no content key"},
	} {
		config := filepath.Join(directory, "runtime.yaml")
		testfail.On(t, os.WriteFile(config, []byte(test.config), 0o600))
		command := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), "doctor", "--json", "--config", config)
		command.Env = append(os.Environ(), "CONTENT_KEY="+test.key)
		output, err := command.Output() // with the right key, the sandbox may be missing
		step := gjson.GetBytes(output, `store.#(what=="content key")`)
		mustFail := test.want != ""
		if step.Get("ok").Bool() == mustFail || !strings.Contains(step.Get("text").Str, test.want) || (mustFail && err == nil) {
			t.Errorf("%+v: got %s, %v", test, output, err)
		}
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

func TestDoctor_WarnsUnlessEncodingIsUTF8(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	address, _ := path.Split(server.Database())
	config := filepath.Join(t.TempDir(), "runtime.yaml")
	for encoding, warns := range map[string]bool{"UTF8": false, "EUC_JP": true} {
		server.Do("postgres", fmt.Sprintf(`CREATE DATABASE "%[1]s" ENCODING '%[1]s' LOCALE 'C' TEMPLATE template0`, encoding))
		testfail.On(t, os.WriteFile(config, []byte("store: "+address+encoding), 0o600))
		output, _ := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), "doctor", "--json", "--config", config).Output() // the sandbox may be missing
		if strings.Contains(string(output), "warning: the database has the encoding "+encoding) != warns {
			t.Errorf("%s: got %s", encoding, output)
		}
	}
}

func TestCommands_MentionIgnoredProxy(t *testing.T) {
	t.Parallel()
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer broken.Close()
	directory := t.TempDir()
	expect := func(advises bool, arguments ...string) string {
		t.Helper()
		command := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), arguments...)
		command.Dir = directory
		command.Env = append(os.Environ(), "HTTPS_PROXY=http://ann:s3cret@"+broken.Listener.Addr().String())
		printed, _ := command.CombinedOutput() // some are meant to fail
		output := string(printed)
		if strings.Contains(output, "set egress.proxy to ${HTTPS_PROXY}") != advises || strings.Contains(output, "s3cret") {
			t.Errorf("%s printed:\n%s", arguments, output)
		}
		return output
	}
	expect(true, "init", "--provider", "openai")

	config := filepath.Join(directory, "runtime.yaml")
	testfail.On(t, os.WriteFile(config, fmt.Appendf(nil, "model: {base_url: %q}", broken.URL), 0o600))
	expect(true, "doctor")
	if output := expect(true, "run", "--input", "Hello."); !strings.Contains(output, "could not be reached (the connection was") {
		t.Errorf("the error lacks the reason:\n%s", output)
	}
	testfail.On(t, os.WriteFile(config, []byte(`egress: {proxy: "${HTTPS_PROXY}"}`), 0o600))
	expect(false, "doctor")
}
