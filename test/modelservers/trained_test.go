//go:build linux && !race

package modelservers_test

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
)

// These limits apply to each message.
const (
	maxTurns        = 5
	maxOutputTokens = 120
)

// TestTrainedModel gives tasks to the runtime on SmolLM3-3B. It fails if a Run ends with any error but the turn limit, if a
// call has no outcome or two, or if a call that does not match its schema is executed. The score varies with the CPU and
// with small changes to a prompt, so a task that the model does not solve is no failure.
//
// examples/localmodel/convert.py quantizes the model, and llama.cpp runs it with CPU kernels that are built for the machine.
// The model's own template never renders tool calls, so llama.cpp builds no parser from it. The test uses
// examples/localmodel/template.jinja instead, with thinking turned off. llama.cpp constrains a call to its tool's schema, so
// the malformed calls here are those that a schema does not prevent, such as a guessed name in call_tool.
//
// Each task gets one attempt, with temperature 0, seed 1, and at most 5 turns of 120 tokens for each message. Every approval
// is given. tasks_test.go has the patterns that score the answer, the executed calls, the files and the memory. An unwanted
// call of a server's writing tool fails the task.
//
// The first run downloads 6.2 GB into the user's cache directory, and needs cmake and g++ for the kernels. The transcripts
// are in .cache/transcripts. To repeat one:
//
//	PSYCH_LARGE_PEERS=1 go test ./test/modelservers -v -run TestTrainedModel/tools/chain
func TestTrainedModel(t *testing.T) {
	testenv.LargePeer(t, "downloads a model of 6.2 GB")
	program := findServer(t, "llama-server")
	model := trainedModel(t)
	testenv.RuntimeBinary(t) // the build may need the network
	if !venv.Isolate(t) {
		return
	}
	startTrainedModel(t, program, model)
	solved, tried := 0, 0
	for _, a := range agents {
		t.Run(a.name, func(t *testing.T) {
			files, server := a.start(t)
			for _, k := range a.tasks {
				t.Run(k.name, func(t *testing.T) {
					tried++
					if attempt(t, k, files, server) {
						solved++
					}
				})
			}
		})
	}
	t.Logf("the model solved %d of %d tasks", solved, tried)
}

// attempt performs a task in a new project with the given files, and reports whether the model solved it.
func attempt(t *testing.T, k task, files map[string]string, server *recorder) bool {
	transcript := createTranscript(t)
	server.take()
	got := perform(t, k, writeProject(t, files), transcript)
	got.calls = server.take()
	for _, call := range got.calls {
		if call.malformed != nil {
			t.Errorf("the server received the malformed call %s: %v", call.text, call.malformed)
		}
	}
	flaws := k.flaws(got)
	verdict := "solved"
	if len(flaws) > 0 {
		verdict = "not solved: " + strings.Join(flaws, "; ")
	}
	t.Log(verdict)
	_, err := fmt.Fprintln(transcript, "=>", verdict)
	check(t, err)
	return len(flaws) == 0
}

func createTranscript(t *testing.T) *os.File {
	_, name, _ := strings.Cut(t.Name(), "/")
	path := testenv.Path(".cache", "transcripts", name+".txt")
	check(t, os.MkdirAll(filepath.Dir(path), 0o750))
	file, err := os.Create(path)
	check(t, err)
	t.Cleanup(func() { check(t, file.Close()) })
	return file
}

// writeProject writes an agent's files into a new directory, and changes only their model and limits.
func writeProject(t *testing.T, files map[string]string) string {
	dir, modelLine := t.TempDir(), regexp.MustCompile(`(?m)^model:.*$`)
	for name, content := range files {
		switch name {
		case "agent.yaml":
			content = modelLine.ReplaceAllString(content, fmt.Sprintf(
				"model: {model: smollm3, temperature: 0, max_output_tokens: %d}\nlimits: {max_turns: %d, deadline: 1h}", maxOutputTokens, maxTurns))
		case "runtime.yaml":
			content = modelLine.ReplaceAllString(content, "model: {base_url: 'http://"+address+"/v1'}")
		}
		writeFile(t, filepath.Join(dir, name), content)
	}
	return dir
}

func writeFile(t *testing.T, path, content string) {
	check(t, os.MkdirAll(filepath.Dir(path), 0o750))
	check(t, os.WriteFile(path, []byte(content), 0o600))
}

// trainedModel returns the path of the GGUF file in the user's cache directory, and creates it if necessary.
func trainedModel(t *testing.T) string {
	const converter = "examples/localmodel/convert.py"
	cache, err := os.UserCacheDir()
	check(t, err)
	digest := sha256.Sum256([]byte(harness.ReadFile(t, converter)))
	path := filepath.Join(cache, "psych-go", "models", fmt.Sprintf("smollm3-%x.gguf", digest[:6]))
	if _, err := os.Stat(path); err == nil {
		return path
	}
	check(t, os.MkdirAll(filepath.Dir(path), 0o750))
	python := venv.InstallCurrent(t, testenv.Path("examples", "localmodel", "requirements.txt")).Program("python")
	if output, err := exec.CommandContext(t.Context(), python, testenv.Path(converter), path).CombinedOutput(); err != nil {
		t.Fatalf("cannot download and convert the model: %v\n%s", err, output)
	}
	return path
}

// startTrainedModel starts llama.cpp with one slot, so that each prompt reuses the prefix of the previous one.
func startTrainedModel(t *testing.T, program, model string) {
	host, port, _ := net.SplitHostPort(address)
	server := command(t, t.TempDir(), program, "--model", model, "--host", host, "--port", port, "--offline", "--no-ui",
		"--chat-template-file", testenv.Path("examples", "localmodel", "template.jinja"),
		"--ctx-size", "8192", "--parallel", "1", "--cache-ram", "0", "--seed", "1", "--no-warmup")
	server.Env = append(server.Env, "MKL_NUM_THREADS=1")
	if threads := os.Getenv("LLAMA_ARG_THREADS"); threads != "" {
		server.Env = append(server.Env, "LLAMA_ARG_THREADS="+threads)
	}
	// tools/need-model-servers builds this library.
	kernels := filepath.Join(filepath.Dir(program), "..", "native", "libggml-cpu.so")
	if _, err := os.Stat(kernels); err == nil {
		server.Env = append(server.Env, "LD_PRELOAD="+kernels)
	}
	serve(t, server, "/health")
}
