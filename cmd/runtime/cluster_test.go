package main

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
	"github.com/psych-systems/psych-go/cluster/link/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// A node whose name another holds waits for the end of a lease, which may last an hour.
// It says so, also at its control endpoint, and goes when it is told to.
func TestANodeThatWaitsForItsNameIsStopped(t *testing.T) {
	t.Parallel()
	store, place := inCluster(t), t.TempDir()
	ca, certificate, key := linktest.NewCA(t).Write(t, place, linktest.Certificate{Node: "dead", Hosts: []string{"127.0.0.1"}})
	const joiningWhy = "this node has not joined its cluster yet"
	controls := testenv.LoopbackAddress(t)
	for name, text := range map[string]string{
		"runtime.yaml": "store: '" + store + "'\ntoken_store: '" + store + "'\n" +
			"secrets: {file: secrets.yaml, identity_key: node-key, token_key: tokens}\nmodel: {base_url: 'http://" + testenv.LoopbackAddress(t) + "'}\n" +
			"cluster: {node: dead, lease: 1h, listen: '" + testenv.LoopbackAddress(t) + "', control: '" + controls + "', tls: {ca: '" + ca + "', certificate: '" + certificate + "', key: '" + key + "'}}\n",
		"secrets.yaml": "'*':\n  '*': {node-key: any long random text, tokens: '" + tokenKey + "'}\n",
	} {
		if err := os.WriteFile(filepath.Join(place, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	serving := exec.Command("runtime", "serve", "--config", "runtime.yaml")
	serving.Dir = place
	stderr, err := serving.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := serving.Start(); err != nil {
		t.Fatal(err)
	}
	said := bufio.NewReader(stderr)
	if line, err := said.ReadString('\n'); err != nil || !strings.Contains(line, "the name of this node is taken") {
		t.Errorf("it says %q, %v", line, err)
	}
	watching, err := control.Dial(controls, control.TLS{CA: ca, Certificate: certificate, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	defer watching.Close()
	if ready, err := watching.Ready(t.Context()); err != nil || ready.Ready || ready.Member || ready.Node != "dead" || ready.Why != joiningWhy {
		t.Errorf("meanwhile it is ready: %+v, %v", ready, err)
	}
	if _, err := watching.Cluster(t.Context()); err == nil || !strings.Contains(err.Error(), joiningWhy) {
		t.Errorf("asked for its cluster it says %v", err)
	}
	if err := watching.Drain(t.Context()); err == nil || !strings.Contains(err.Error(), joiningWhy) {
		t.Errorf("asked to drain it says %v", err)
	}
	if err := serving.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	rest, err := io.ReadAll(said)
	if err != nil || !strings.HasSuffix(string(rest), "runtime: the process was stopped before it had joined the cluster\n") {
		t.Errorf("when it is stopped it says %q, %v", rest, err)
	}
	if serving.Wait() == nil || serving.ProcessState.ExitCode() != exitInterrupted {
		t.Errorf("it exits with %d", serving.ProcessState.ExitCode())
	}
}
