package commands_test

import (
	"crypto/rand"
	"fmt"
	"math"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// These tests follow the Docker guide, with a mock model and a mock server:
//
//   - After a restart, with SQLite and under Compose, an OAuth login and a waiting approval survive. A call that is in flight
//     at SIGTERM is made once and recorded as ok.
//   - The memory budget follows --memory, and a program that exceeds its own limit fails alone.
//   - Every container that serves has --read-only. Without a writable /tmp, vacuum and erasure work too.
//   - With deploy/seccomp.json, programs and stdio servers run. A stdio server fails without any one of the six system calls
//     that it adds to Docker's default.
//
// The tests of container_image_linux_test.go check that both stages build, that the binary has its version, and that
// tools/release/image pushes it to a registry on loopback. tools/container/bases makes substitutes for the Go, Debian and
// PostgreSQL images from Debian's packages and the local Go, and keeps them in .cache/container. The engine has its own
// network namespace, which has a route to the outside only while it builds images.

const (
	stopContainer = `docker stop psych >/dev/null; docker wait psych; docker rm psych >/dev/null`
	inContainer   = "docker exec psych runtime %s --config /etc/psych/runtime.yaml"
)

// newContainer prepares the guide's deployment with one container, but does not start it.
func newContainer(t *testing.T, extraSettings string) *dockerDeployment {
	needEngine(t, "isolated")
	d := newDockerDeployment(t, "", "config", dockerGuide(t, "yaml")+extraSettings)
	d.token = d.shell(dockerGuide(t, "sh prepare"))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(d.shell("docker logs psych 2>&1 || true"))
		}
		d.shell("docker rm --force psych; docker volume rm --force psych-data")
	})
	return d
}

func (d *dockerDeployment) start(script string) {
	d.t.Helper()
	d.shell(script)
	d.waitUntil("the container is ready", d.isReady)
}

func TestContainer_KeepsRunsAndLoginsAcrossRestarts(t *testing.T) {
	d := newContainer(t, "")
	start := dockerGuide(t, "sh start")
	d.start(start)
	d.refundAcrossRestarts(stopContainer, start)
	contains(t, d.shell(dockerGuide(t, "sh exec")), "completed")
}

func TestContainer_DerivesItsBudgetFromTheMemoryLimit(t *testing.T) {
	d := newContainer(t, "")
	d.start(dockerGuide(t, "sh start"))

	// The guide's command also adds a token while the container runs.
	d.token = d.shell(dockerGuide(t, "sh prepare"))
	_, metrics := d.send("GET /metrics", "")
	found := regexp.MustCompile(`psych_memory_bytes\{part="limit"\} (\S+)`).FindStringSubmatch(metrics)
	if found == nil {
		t.Fatalf("no memory budget in:\n%s", metrics)
	}
	budget, err := strconv.ParseFloat(found[1], 64)
	must(t, err)
	if want := 0.8 * (1 << 30) / 4; math.Abs(budget-want) > 1<<10 {
		t.Errorf("the budget is %.0f bytes, want %.0f", budget, want)
	}
}

func TestContainer_ErasesAndVacuumsWithoutTemporaryDirectory(t *testing.T) {
	d := newContainer(t, "")
	d.start(replaceOnce(t, dockerGuide(t, "sh start"), "--tmpfs /tmp", ""))
	contains(t, d.shell("! docker exec psych touch /tmp/file 2>&1"), "Read-only file system")
	d.logIn()

	// SQLite needs a temporary file only if the database exceeds its cache, so store several megabytes.
	d.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("Done.") })
	var runs []string
	for range 40 {
		var input strings.Builder
		for input.Len() < 200_000 {
			input.WriteString(rand.Text())
		}
		run := d.request("POST /v1/runs", fmt.Sprintf(`{"spec": "support", "input": %q}`, &input)).Get("run_id").Str
		d.waitForStatus("/v1/runs/"+run, "completed")
		runs = append(runs, run)
	}

	// Only a rebuild shrinks the file after Runs were deleted.
	size := func() int64 { return gjson.Parse(d.shell("docker exec psych stat -c %s psych.db")).Int() }
	d.shell(fmt.Sprintf(inContainer, "vacuum"))
	for i, command := range []string{"vacuum", "admin erase acme/bob --yes"} {
		d.shell(fmt.Sprintf(inContainer, "runs rm "+strings.Join(runs[5*i:5*i+5], " ")))
		before := size()
		d.shell(fmt.Sprintf(inContainer, command))
		d.waitUntil(command+" has shrunk the file", func() bool { return size() < before-500_000 })
	}
}

// hostnameServer is a stdio MCP server whose only tool returns the name of its host.
const hostnameServer = `import json, socket, sys
results = {
    "initialize": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "host", "version": "1"}},
    "tools/list": {"tools": [{"name": "name", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": True}}]},
    "tools/call": {"content": [{"type": "text", "text": "the host is " + socket.gethostname()}]},
}
for request in map(json.loads, sys.stdin):
    if "id" in request:
        result = results.get(request["method"])
        reply = {"result": result} if result else {"error": {"code": -32601, "message": "unknown method"}}
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **reply}), flush=True)
`

const sandboxSettings = `sandbox: {programs: 2}
launchers:
  host: {command: [python3, /app/server.py], mounts: [{source: servers, target: /app}]}
tenants:
  acme: {launchers: [host]}
`

// writeSandboxSpec adds the Spec "sandbox", which has programs, a skill and a stdio server.
func (d *dockerDeployment) writeSandboxSpec(config string) {
	d.write(config+"/servers/server.py", hostnameServer)
	d.write(config+"/skills/sums/SKILL.md", "---\nname: sums\ndescription: Adds numbers.\n---\nRun sum.py.\n")
	d.write(config+"/skills/sums/sum.py", "print(20 + 22)\n")
	d.write(config+"/specs/sandbox.yaml", `name: sandbox
model: m
code_execution: {}
skills: [../skills/sums]
mcp_servers: [{name: host, transport: stdio, launcher: host}]
`)
	d.shell("chmod -R a+rX " + config)
}

func (d *dockerDeployment) runProgram(code string) string {
	d.t.Helper()
	return d.callResult(d.startRun("sandbox", "run_code", fmt.Sprintf(`{"code": %q}`, code))).Raw
}

func (d *dockerDeployment) expectSandbox() {
	d.t.Helper()
	contains(d.t, d.callResult(d.startRun("sandbox", "host__name", "{}")).Raw, "the host is sandbox")
	contains(d.t, d.runProgram(`import subprocess, threading
thread = threading.Thread(target=print, args=["a thread ran"])
thread.start()
thread.join()
"the sum is " + subprocess.check_output(["python3", "/skills/sums/sum.py"], text=True)`), "a thread ran", "the sum is 42")
}

func TestContainer_RunsProgramsAndStdioServersWithTheProfile(t *testing.T) {
	d := newContainer(t, sandboxSettings)
	d.writeSandboxSpec("config")
	d.write("seccomp.json", harness.ReadFile(t, "deploy/seccomp.json"))
	start := replaceOnce(t, dockerGuide(t, "sh start"), "--memory 1g", "--memory 2g "+strings.TrimSpace(dockerGuide(t, "sh sandbox")))
	d.start(start)
	contains(t, d.shell("docker exec psych runtime doctor"), "a test program ran")
	d.expectSandbox()

	// A program that wants more than the container has fails alone.
	contains(t, d.runProgram(`len(b"x" * (3 << 30))`), "memory")
	d.expectSandbox()

	// The runtime is process 1, so it must collect the sandboxes' orphans.
	d.waitUntil("no process is a zombie", func() bool {
		return !strings.Contains(d.shell("docker exec psych sh -c 'cat /proc/[0-9]*/status || true'"), "zombie")
	})
}

func TestContainer_DoctorNamesTheMissingOption(t *testing.T) {
	needEngine(t, "isolated")
	options := strings.TrimSpace(dockerGuide(t, "sh sandbox"))
	for option, want := range map[string]string{
		"--security-opt seccomp=seccomp.json":   "deploy/seccomp.json",
		"--security-opt systempaths=unconfined": "--security-opt systempaths=unconfined",
	} {
		script := "! docker run --rm " + replaceOnce(t, options, option, "") + " psych doctor 2>&1"
		contains(t, runShell(t, testenv.Path("deploy"), script), "cannot run programs", want)
	}
}

// The profile's first rule has the system calls that Docker's default profile denies. The sandbox of a stdio server needs them all.
func TestContainer_ProfileAddsOnlyWhatTheSandboxNeeds(t *testing.T) {
	d := newContainer(t, sandboxSettings)
	d.writeSandboxSpec("config")
	probe := `docker run --rm -e OPENAI_API_KEY --env-file psych.env -v "$PWD/config:/etc/psych:ro" ` + strings.TrimSpace(dockerGuide(t, "sh sandbox")) +
		" psych probe stdio:host --scope acme --config /etc/psych/runtime.yaml --log-level info 2>&1"

	// Threads need clone too, so the test always allows it without a namespace flag, as Docker does.
	const cloneThreads = `{"action": "SCMP_ACT_ALLOW", "names": ["clone"], "args": [{"index": 0, "op": "SCMP_CMP_MASKED_EQ", "value": 2114060288}]},`
	profile := harness.ReadFile(t, "deploy/seccomp.json")
	d.write("seccomp.json", profile)
	contains(t, d.shell(probe), "lists 1 tool")
	for _, name := range gjson.Get(profile, "syscalls.0.names").Array() {
		without := replaceOnce(t, profile, name.Raw, `"getpid"`)
		d.write("seccomp.json", replaceOnce(t, without, `"syscalls": [`, `"syscalls": [`+cloneThreads))
		contains(t, d.shell("! "+probe), "bwrap: ")
	}
}

// newCompose prepares a copy of deploy/compose, but does not start it.
func newCompose(t *testing.T, extraSettings string) *dockerDeployment {
	needEngine(t, "isolated")
	if exec.CommandContext(t.Context(), "docker", "compose", "version").Run() != nil {
		testenv.Unavailable(t, "this test needs Docker Compose, which is not installed")
	}
	settings := harness.ReadFile(t, "deploy/compose/config/runtime.yaml")
	d := newDockerDeployment(t, "deploy/compose", "deploy/compose/config", settings+extraSettings)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(d.shell("docker compose --project-name psych logs"))
		}
		d.shell("docker compose --project-name psych down --volumes")
	})
	return d
}

func TestContainer_ComposeKeepsRunsAndLoginsInPostgreSQL(t *testing.T) {
	d := newCompose(t, "")
	contains(t, d.shell("cd deploy/compose; ! docker compose config 2>&1"), "set it in .env")
	d.token = d.shell(dockerGuide(t, "sh compose"))
	const stop = `cd deploy/compose; docker compose stop; docker wait psych-runtime-1; docker compose down`
	d.refundAcrossRestarts(stop, "cd deploy/compose; docker compose up --wait")
	d.model.Play(mcptest.Say("Hello."))
	d.waitForStatus("/v1/runs/"+d.request("POST /v1/runs", `{"spec": "assistant", "input": "Hi."}`).Get("run_id").Str, "completed")
	if runs := d.shell("docker exec psych-db-1 psql -U psych -Atc 'SELECT count(*) FROM psych_journal.runs'"); runs != "2" {
		t.Errorf("PostgreSQL has %s Runs, want 2", runs)
	}
}

func TestContainer_ComposeRunsProgramsWithItsOptions(t *testing.T) {
	d := newCompose(t, sandboxSettings)
	d.writeSandboxSpec("deploy/compose/config")
	d.write("deploy/seccomp.json", harness.ReadFile(t, "deploy/seccomp.json"))
	d.write("deploy/compose/compose.yaml", strings.ReplaceAll(d.read("deploy/compose/compose.yaml"), "# - ", "- "))
	d.token = d.shell(dockerGuide(t, "sh compose"))
	d.expectSandbox()
}
