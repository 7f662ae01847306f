//go:build linux && !race

package memory_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
)

const (
	megabyte = 1_000_000
	// Each tenant's name is also its bearer token.
	tenant, otherTenant = "tenant-acme", "tenant-globex"
)

const configuration = `store: sqlite:psych.db
model: {api: openai, base_url: "%s/v1"}
specs: specs
approvals: {selectors: []}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
http: {listen: "127.0.0.1:0", tokens: tokens.yaml}
`

// deployment is a configuration, its store and its peers. Processes come and go.
type deployment struct {
	*peers
	t         *testing.T
	directory string
}

func newDeployment(t *testing.T) *deployment {
	d := &deployment{peers: startPeers(t), t: t, directory: t.TempDir()}
	tokens := ""
	for _, name := range []string{tenant, otherTenant} {
		tokens += fmt.Sprintf("- {sha256: %x, tenant: %s, principal: ann}\n", sha256.Sum256([]byte(name)), name)
	}
	check(t, os.Mkdir(filepath.Join(d.directory, "specs"), 0o700))
	for name, content := range map[string]string{
		"runtime.yaml":      fmt.Sprintf(configuration, d.origin),
		"tokens.yaml":       tokens,
		"specs/reader.yaml": fmt.Sprintf(`{name: reader, model: {model: m}, mcp_servers: [{name: files, url: "%s/mcp"}]}`, d.origin),
	} {
		check(t, os.WriteFile(filepath.Join(d.directory, name), []byte(content), 0o600))
	}
	return d
}

func (d *deployment) command(group cgroup, words ...string) *exec.Cmd {
	command := group.command(d.t, append(words, "--config", "runtime.yaml")...)
	command.Dir = d.directory
	return command
}

// process is a running "runtime serve".
type process struct {
	t       *testing.T
	group   cgroup
	limit   int
	address string
	process *os.Process
	exited  chan struct{}
}

// serve starts a process whose memory is capped at limit bytes.
func (d *deployment) serve(binary string, limit int) *process {
	t := d.t
	t.Helper()
	p := &process{t: t, group: newCgroup(t, limit), limit: limit, exited: make(chan struct{})}
	log, err := os.CreateTemp(d.directory, "log")
	check(t, err)
	defer log.Close()
	command := d.command(p.group, binary, "serve")
	command.Stdout, command.Stderr = log, log
	check(t, command.Start())
	p.process = command.Process
	go func() {
		_ = command.Wait()
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Logf("%s printed:\n%.4000s", binary, readFile(t, log.Name()))
		}
	})
	listening := regexp.MustCompile(`HTTP .*(127\.0\.0\.1:\d+)`)
	p.await("the HTTP listener", func() bool { return listening.MatchString(readFile(t, log.Name())) })
	p.address = listening.FindStringSubmatch(readFile(t, log.Name()))[1]
	return p
}

func (p *process) kill() {
	_ = p.process.Kill()
	<-p.exited
}

// check fails the test on an error, or if the kernel has killed the process at its cap.
func (p *process) check(err error) {
	p.t.Helper()
	if p.group.kills(p.t) > 0 {
		p.t.Fatalf("out of memory: the kernel killed the process at its cap of %d MB", p.limit/megabyte)
	}
	check(p.t, err)
}

// await polls until a condition holds, and fails the test if the process exits first.
func (p *process) await(what string, condition func() bool) {
	p.t.Helper()
	for timeout := time.After(4 * time.Minute); !condition(); {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-timeout:
			p.t.Fatalf("timed out waiting for %s", what)
		case <-p.exited:
			p.check(fmt.Errorf("the process exited before %s", what))
		}
	}
}

// peak logs and returns the largest resident set size of the process so far.
func (p *process) peak(label string) int {
	p.t.Helper()
	p.check(nil)
	peak := readCounter(p.t, fmt.Sprintf("/proc/%d/status", p.process.Pid), "VmHWM:") << 10
	p.t.Logf("%s: peak %d MB", label, peak/megabyte)
	return peak
}

func (p *process) newRequest(tenant, method, path string, body io.Reader) (*http.Request, error) {
	request, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+p.address+"/v1/"+path, body)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+tenant)
	request.Header.Set("Content-Type", "application/json")
	return request, nil
}

// send makes a request as a tenant. Any goroutine may call it.
func (p *process) send(tenant, method, path, body string) (gjson.Result, error) {
	request, err := p.newRequest(tenant, method, path, strings.NewReader(body))
	if err != nil {
		return gjson.Result{}, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return gjson.Result{}, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, content)
	}
	return gjson.ParseBytes(content), err
}

func (p *process) request(tenant, method, path, body string) gjson.Result {
	p.t.Helper()
	result, err := p.send(tenant, method, path, body)
	p.check(err)
	return result
}

// start starts a Run and returns its ID.
func (p *process) start(tenant string, task task) string {
	p.t.Helper()
	return p.request(tenant, "POST", "runs", fmt.Sprintf(`{"spec": "reader", "input": %q}`, task)).Get("run_id").Str
}

// finished waits for a Run to finish with a status, and returns it. It polls the listing,
// so that waiting does not read the Run's log.
func (p *process) finished(tenant, id string, want journal.RunState) gjson.Result {
	p.t.Helper()
	p.await(id+" finished", func() bool {
		return journal.Status(p.request(tenant, "GET", "runs", "").Get(`runs.#(run_id=="` + id + `").status`).Str).Ended()
	})
	run := p.request(tenant, "GET", "runs/"+id, "")
	if run.Get("status").Str != string(want) {
		p.t.Fatalf("want status %s, got %.1000s", want, run.Raw)
	}
	return run
}

// completed waits for a Run to complete, and checks what the model received last.
func (p *process) completed(tenant, id string, results, images int) {
	p.t.Helper()
	if got, want := p.finished(tenant, id, journal.StateCompleted).Get("text").Str, summary(results, images); got != want {
		p.t.Errorf("the model received %s, want %s", got, want)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	check(t, err)
	return string(content)
}
