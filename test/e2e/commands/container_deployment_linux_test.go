package commands_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// bridgeHost is the test's own address on the engine's default bridge, at which the containers reach the mock servers.
const bridgeHost = "172.17.0.1"

// needEngine skips the test unless tools/container/engine has started it, with the network "online" or "isolated".
func needEngine(t *testing.T, network string) {
	if os.Getenv("PSYCH_TEST_ENGINE") != network {
		t.Skip("needs a Docker engine of its own; run make test-container")
	}
}

// dockerGuide returns a code block of the guide.
func dockerGuide(t *testing.T, label string) string {
	return harness.Fenced(harness.ReadFile(t, "docs/guides/docker.md"), label)[0]
}

// replaceOnce fails the test if text does not contain old, as after a change of the guide.
func replaceOnce(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("%q is missing in:\n%s", old, text)
	}
	return strings.Replace(text, old, replacement, 1)
}

// runShell returns the standard output of a script, which must succeed.
func runShell(t *testing.T, dir, script string) string {
	t.Helper()
	// Cleanups call this too, after the test's context was cancelled.
	command := exec.CommandContext(context.WithoutCancel(t.Context()), "bash", "-ec", script)
	command.Dir = dir
	command.Env = append(os.Environ(), "OPENAI_API_KEY=sk-test")
	var stderr strings.Builder
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", script, err, output, &stderr)
	}
	return strings.TrimSpace(string(output))
}

// dockerDeployment is a user's directory, with a mock model and a mock server that requires an OAuth login.
// All deployments publish the same port, so their tests cannot run in parallel.
type dockerDeployment struct {
	*project
	model *mcptest.Model
	shop  *mcptest.Server
	token string
}

// newDockerDeployment writes the configuration to the directory config, changed only so that it reaches the mocks.
func newDockerDeployment(t *testing.T, files, config, settings string) *dockerDeployment {
	d := &dockerDeployment{project: newProject(t, nil), model: mcptest.NewModelAt(t, bridgeHost)}
	if files != "" {
		must(t, os.CopyFS(filepath.Join(d.dir, files), os.DirFS(testenv.Path(files))))
	}
	d.model.RequireKey("sk-test")
	issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{At: bridgeHost, Metadata: func(document map[string]any) {
		document["authorization_endpoint"] = strings.Replace(document["authorization_endpoint"].(string), "http:", "https:", 1)
	}})
	d.shop = mcptest.NewServer(t, mcptest.At(bridgeHost), mcptest.Protected(issuer, mcptest.Protection{}), mcptest.Tools(mcptest.Tool{
		Name: "refund",
		Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("refunded") },
	}))
	settings = replaceOnce(t, settings, "api: openai-responses", fmt.Sprintf("api: openai-responses, base_url: %q", d.model.URL()))
	d.write(config+"/runtime.yaml", settings+"egress: {allow_cidrs: ["+bridgeHost+"/32], allow_http: true}\n")
	d.write(config+"/specs/support.yaml", fmt.Sprintf(
		"name: support\nmodel: m\nmcp_servers: [{name: shop, url: %q, oauth: {grant: authorization_code}}]\n", d.shop.URL()))
	return d
}

func (d *dockerDeployment) shell(script string) string {
	d.t.Helper()
	return runShell(d.t, d.dir, script)
}

// send returns status 0 if the container does not respond.
func (d *dockerDeployment) send(route, body string) (int, string) {
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(d.t.Context(), method, "http://127.0.0.1:8080"+path, strings.NewReader(body))
	must(d.t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + d.token}, "Content-Type": {"application/json"}}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

func (d *dockerDeployment) request(route, body string) gjson.Result {
	d.t.Helper()
	status, response := d.send(route, body)
	if status/100 != 2 {
		d.t.Fatalf("%s: %d %s", route, status, response)
	}
	return gjson.Parse(response)
}

func (d *dockerDeployment) waitUntil(what string, holds func() bool) {
	d.t.Helper()
	harness.Eventually(d.t, what, holds)
	if d.t.Failed() {
		d.t.FailNow()
	}
}

func (d *dockerDeployment) isReady() bool {
	status, _ := d.send("GET /readyz?exclude=model", "")
	return status == http.StatusOK
}

func (d *dockerDeployment) logIn() {
	d.t.Helper()
	consent := d.request("POST /v1/specs/support/servers/shop/authorize", "{}")
	// The runtime sends users only to an HTTPS page, so the mock advertises one. It serves plain HTTP.
	page := strings.Replace(consent.Get("page").Str, "https:", "http:", 1)
	callback, err := mcptest.Person{Name: "ann"}.Visit(d.t.Context(), page)
	must(d.t, err)
	d.request("POST /v1/specs/support/servers/shop/authorized", fmt.Sprintf(`{"proof":%q,"query":%q}`, consent.Get("proof").Str, callback.Encode()))
}

// startRun returns the path of a new Run, in which the model makes one call and then finishes.
func (d *dockerDeployment) startRun(spec, tool, arguments string) string {
	d.t.Helper()
	d.model.Play(mcptest.Ask(mcptest.ModelCall{ID: "c1", Name: tool, Arguments: arguments}), mcptest.Say("Done."))
	return "/v1/runs/" + d.request("POST /v1/runs", fmt.Sprintf(`{"spec": %q, "input": "Go."}`, spec)).Get("run_id").Str
}

func (d *dockerDeployment) waitForStatus(run, status string) {
	d.t.Helper()
	d.waitUntil("the Run is "+status, func() bool { return d.request("GET "+run, "").Get("status").Str == status })
}

// callResult waits for a Run to complete, and returns the record of its call's outcome.
func (d *dockerDeployment) callResult(run string) gjson.Result {
	d.t.Helper()
	d.waitForStatus(run, "completed")
	finished := d.request("GET "+run+"/records", "").Get(`records.#(type=="tool_call_finished")#`).Array()
	if len(finished) != 1 {
		d.t.Fatalf("the Run has the outcomes %v, want one", finished)
	}
	return finished[0]
}

// refundAcrossRestarts replaces the container twice: while a Run waits for approval, and while its call is in flight.
// The script stop must send SIGTERM and print the container's exit status.
func (d *dockerDeployment) refundAcrossRestarts(stop, start string) {
	d.t.Helper()
	d.logIn()
	run := d.startRun("support", "shop__refund", "{}")
	d.waitForStatus(run, "suspended")
	d.shell(stop)
	d.shell(start)
	d.waitUntil("the second container is ready", d.isReady)

	// The call needs no new login. The server responds only after the runtime has started to shut down.
	released := make(chan struct{})
	d.shop.On(mcptest.CallOf("refund"), mcptest.Until(released))
	d.request("POST "+run+"/approve", `{"call_id": "c1"}`)
	d.shop.WaitFor(mcptest.CallOf("refund"), 1)
	go func() {
		defer close(released)
		harness.Eventually(d.t, "the runtime drains", func() bool { return !d.isReady() })
	}()
	if status := d.shell(stop); status != "0" {
		d.t.Errorf("the exit status after SIGTERM is %s", status)
	}
	<-released

	d.shell(start)
	d.waitUntil("the third container is ready", d.isReady)
	if result := d.callResult(run); result.Get("outcome").Str != "ok" {
		d.t.Errorf("the call in flight was recorded as %s", result)
	}
	if calls := d.shop.Requests(mcptest.CallOf("refund")); len(calls) != 1 {
		d.t.Errorf("the server received %d refunds", len(calls))
	}
}
