package clients_test

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

// listScripts holds two scripts for each client library. One starts 130 chats, and the other deletes them while it lists them.
var listScripts = map[string]struct{ opening, start, remove string }{
	"python": {
		opening: "import psych_client\nclient = psych_client.Client(%q, 'psych_ann')\n",
		start:   "for _ in range(130): client.api.start_run({'spec': 'support', 'input': 'Hello', 'wait': True})",
		remove:  "for chat in client.conversations.list(): client.conversations.delete(chat['id'])",
	},
	"typescript": {
		opening: "import { Client } from 'psych-client';\nconst client = new Client(%q, 'psych_ann');\n",
		start:   "for (let i = 0; i < 130; i++) await client.request('post', '/v1/runs', { body: { spec: 'support', input: 'Hello', wait: true } });",
		remove:  "for await (const chat of client.conversations.list()) await client.conversations.delete(chat.id);",
	},
}

// checkLongLists has a client library and "runs ls" list more than a page of Runs. execute runs a script with that library.
func checkLongLists(t *testing.T, library string, execute func(code string)) {
	model := mcptest.NewModel(t)
	model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("Hello.") })
	for _, store := range []string{"sqlite:psych.db", postgrestest.Start(t).Database()} {
		d := &flakyDeployment{t: t, directory: t.TempDir()} // without its proxy
		testfail.On(t, os.Mkdir(filepath.Join(d.directory, "specs"), 0o750))
		for name, text := range map[string]string{
			"runtime.yaml": fmt.Sprintf(`{store: %q, token_store: memory, specs: specs, model: {api: openai, base_url: %q},
 http: {listen: "${LISTEN}", tokens: tokens.yaml, rate: 10000}, egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}}`, store, model.URL()),
			"tokens.yaml":        fmt.Sprintf(`[{sha256: "%x", tenant: acme, principal: ann}]`, sha256.Sum256([]byte("psych_ann"))),
			"specs/support.yaml": "{name: support, model: m}",
		} {
			testfail.On(t, os.WriteFile(filepath.Join(d.directory, name), []byte(text), 0o600))
		}
		d.startNode()
		t.Cleanup(d.kill)
		harness.WaitUntil(t, "the listener", func() bool {
			connection, err := net.Dial("tcp", d.node.Host)
			return err == nil && connection.Close() == nil
		})
		scripts := listScripts[library]
		opening := fmt.Sprintf(scripts.opening, d.node)

		execute(opening + scripts.start)
		ids, note := d.listRuns()
		if len(ids) != 100 || !strings.Contains(note, "--before "+ids[99]) {
			t.Fatalf("runs ls printed %d Runs and the note %q", len(ids), note)
		}
		for flag, want := range map[string]int{"--before=" + ids[99]: 30, "--before=" + ids[29]: 100, "--limit=5": 5} {
			if got, note := d.listRuns(flag); len(got) != want || note != "" {
				t.Errorf("runs ls %s printed %d Runs and the note %q, want %d and none", flag, len(got), note, want)
			}
		}

		execute(opening + scripts.remove)
		if left, _ := d.listRuns(); len(left) > 0 {
			t.Errorf("%d chats were not deleted", len(left))
		}
	}
}

// listRuns returns the IDs that "runs ls" prints, and its standard error.
func (d *flakyDeployment) listRuns(flags ...string) (ids []string, note string) {
	var stderr strings.Builder
	command := exec.CommandContext(d.t.Context(), testenv.RuntimeBinary(d.t), append([]string{"runs", "ls", "--json", "--config", "runtime.yaml"}, flags...)...)
	command.Dir = d.directory
	command.Env = append(os.Environ(), "LISTEN="+d.node.Host)
	command.Stderr = &stderr
	output, err := command.Output()
	testfail.On(d.t, err)
	for line := range strings.Lines(string(output)) {
		ids = append(ids, gjson.Get(line, "run_id").Str)
	}
	return ids, stderr.String()
}
