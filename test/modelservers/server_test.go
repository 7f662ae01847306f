//go:build linux && !race

package modelservers_test

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/tinymodel"
)

const (
	// programVariable passes the server's path to the test process in the network namespace.
	programVariable = "PSYCH_TEST_MODEL_SERVER"
	modelName       = "tiny"
	// address is always free, because each server has its own network.
	address = "127.0.0.1:8080"
	window  = "4096"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// isolated runs test in a new process whose only network interface is loopback, so that a server cannot
// check for updates or download anything. It passes the path of the named program.
func isolated(t *testing.T, name string, test func(program string)) {
	if program := os.Getenv(programVariable); program != "" {
		enableLoopback(t)
		test(program)
		return
	}
	testenv.LargePeer(t, "needs "+name)
	t.Parallel()
	program := findServer(t, name)
	self, err := os.Executable()
	check(t, err)
	var output bytes.Buffer
	child := exec.CommandContext(t.Context(), self, "-test.v", "-test.timeout=5m", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), programVariable+"="+program)
	child.Stdout, child.Stderr = &output, &output
	child.SysProcAttr = &syscall.SysProcAttr{
		// When the first process of a PID namespace exits, the kernel kills the server and its children.
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	if err := child.Start(); err != nil {
		testenv.Unavailable(t, "cannot create a network namespace: "+err.Error())
	}
	err = child.Wait()
	t.Logf("\n%s", &output)
	check(t, err)
}

// findServer returns the path of a model server. Without one, the test skips, or fails with CI=true.
func findServer(t *testing.T, name string) string {
	program, err := exec.LookPath(testenv.Path(".cache", "model-servers", name, "bin", name))
	if err != nil {
		if program, err = exec.LookPath(name); err != nil {
			testenv.Unavailable(t, name+" is not installed; run make test-models")
		}
	}
	return program
}

func enableLoopback(t *testing.T) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	check(t, err)
	request, err := unix.NewIfreq("lo")
	check(t, err)
	request.SetUint16(unix.IFF_UP)
	check(t, errors.Join(unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request), unix.Close(socket)))
	interfaces, err := net.Interfaces()
	check(t, err)
	for _, one := range interfaces {
		if one.Flags&net.FlagUp != 0 && one.Flags&net.FlagLoopback == 0 {
			t.Fatalf("the test is not isolated: interface %s is up", one.Name)
		}
	}
}

// command returns a command that runs in dir and inherits no settings from the environment.
func command(t *testing.T, dir, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "TMPDIR=" + dir, "OLLAMA_HOST=" + address, "OLLAMA_NO_CLOUD=1", "OLLAMA_CONTEXT_LENGTH=" + window}
	return cmd
}

// serve starts a server and waits until a GET of path succeeds. A failed test prints the server's log.
func serve(t *testing.T, server *exec.Cmd, path string) {
	log, err := os.Create(filepath.Join(server.Dir, "log"))
	check(t, err)
	server.Stdout, server.Stderr = log, log
	check(t, server.Start())
	exited := make(chan struct{})
	go func() { _ = server.Wait(); close(exited) }()
	t.Cleanup(func() {
		<-exited
		_ = log.Close()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("the end of the server's log:\n%s", text[max(0, len(text)-8000):])
		}
	})
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for !healthy(t, path) {
		select {
		case <-exited:
			t.Fatalf("the server exited: %v", server.ProcessState)
		case <-poll.C:
		}
	}
}

func healthy(t *testing.T, path string) bool {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, http.NoBody)
	check(t, err)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// writeModel writes model.gguf into a new directory and returns the directory.
func writeModel(t *testing.T, options tinymodel.Options) string {
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "model.gguf"), tinymodel.GGUF(options), 0o600))
	return dir
}

// distance returns the number of tokens from the start of the tool's result to the end of a ChatML prompt,
// given the text that the template adds to start the assistant's turn.
func distance(prefill string) int {
	const controlTokens = 2 // <|im_end|> and <|im_start|>
	return codeLength + len("\n</tool_response>"+"\n"+"assistant\n"+prefill) + controlTokens
}

func startLlamaCpp(t *testing.T, program string) {
	template, err := os.ReadFile("testdata/chatml.jinja")
	check(t, err)
	dir := writeModel(t, tinymodel.Options{
		Template: string(template), Opening: "Result: ", Distance: distance(""),
		Call: fmt.Sprintf("<tool_call>\n{\"name\": %q, \"arguments\": {\"order\": 1043}}\n</tool_call>", offeredName),
	})
	host, port, _ := net.SplitHostPort(address)
	serve(t, command(t, dir, program, "--model", "model.gguf", "--host", host, "--port", port, "--offline", "--no-ui",
		"--ctx-size", window, "--parallel", "1", "--threads", "1"), "/health")
}

// startOllama uses the built-in Qwen 3.5 format, in which every response starts with reasoning.
func startOllama(t *testing.T, program string) {
	dir := writeModel(t, tinymodel.Options{
		Opening: "I think.\n</think>\n\nResult: ", Distance: distance("<think>\n"),
		Call: "<tool_call>\n<function=" + offeredName + ">\n<parameter=order>\n1043\n</parameter>\n</function>\n</tool_call>",
	})
	const modelfile = "FROM ./model.gguf\nRENDERER qwen3.5\nPARSER qwen3.5\nPARAMETER num_thread 1\n"
	check(t, os.WriteFile(filepath.Join(dir, "Modelfile"), []byte(modelfile), 0o600))
	serve(t, command(t, dir, program, "serve"), "/api/version")
	if output, err := command(t, dir, program, "create", modelName).CombinedOutput(); err != nil {
		t.Fatalf("ollama create: %v\n%s", err, output)
	}
}
