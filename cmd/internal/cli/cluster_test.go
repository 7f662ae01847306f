package cli

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// A node whose name is in use waits for the other node's lease to expire, which may take an hour. It reports
// the wait in its log and at its control endpoint, and exits on SIGTERM.
func TestServe_StopsWhileWaitingToJoinCluster(t *testing.T) {
	t.Parallel()
	store, dir := inCluster(t), t.TempDir()
	ca, certificate, key := linktest.NewCA(t).Write(t, dir, linktest.Certificate{Node: "dead", Hosts: []string{"127.0.0.1"}})
	const joiningWhy = "this node has not joined its cluster yet"
	controls := testenv.LoopbackAddress(t)
	for name, text := range map[string]string{
		"runtime.yaml": "store: '" + store + "'\ntoken_store: '" + store + "'\n" +
			"secrets: {file: secrets.yaml, identity_key: node-key, token_key: tokens}\nmodel: {base_url: 'http://" + testenv.LoopbackAddress(t) + "'}\n" +
			"cluster: {node: dead, lease: 1h, listen: '" + testenv.LoopbackAddress(t) + "', control: '" + controls + "', tls: {ca: '" + ca + "', certificate: '" + certificate + "', key: '" + key + "'}}\n",
		"secrets.yaml": "'*':\n  '*': {node-key: any long random text, tokens: '" + tokenKey + "'}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	serving := exec.Command("runtime", "serve", "--config", "runtime.yaml")
	serving.Dir = dir
	stderr, err := serving.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := serving.Start(); err != nil {
		t.Fatal(err)
	}
	said := bufio.NewReader(stderr)
	if line, err := said.ReadString('\n'); err != nil || !strings.Contains(line, "the name of this node is taken") {
		t.Errorf("stderr = %q, %v", line, err)
	}
	watching, err := control.Dial(controls, control.TLS{CA: ca, Certificate: certificate, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	defer watching.Close()
	if ready, err := watching.Ready(t.Context()); err != nil || ready.Ready || ready.Member || ready.Node != "dead" || ready.Why != joiningWhy {
		t.Errorf("Ready while joining = %+v, %v", ready, err)
	}
	if _, err := watching.Cluster(t.Context()); err == nil || !strings.Contains(err.Error(), joiningWhy) {
		t.Errorf("Cluster while joining: %v", err)
	}
	if err := watching.Drain(t.Context()); err == nil || !strings.Contains(err.Error(), joiningWhy) {
		t.Errorf("Drain while joining: %v", err)
	}
	if err := serving.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	rest, err := io.ReadAll(said)
	if err != nil || !strings.HasSuffix(string(rest), "runtime: the process was stopped before it had joined the cluster\n") {
		t.Errorf("stderr after SIGTERM = %q, %v", rest, err)
	}
	if serving.Wait() == nil || serving.ProcessState.ExitCode() != exitInterrupted {
		t.Errorf("exit code = %d", serving.ProcessState.ExitCode())
	}
}
