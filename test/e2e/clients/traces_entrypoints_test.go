package clients_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"
	collect "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

func traceparent(n int) string { return fmt.Sprintf("00-%032x-%016x-01", n, n) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCollector returns a collector's URL, and a function that waits for the child of a caller's span.
func newCollector(t *testing.T) (string, func(caller int, name string)) {
	t.Helper()
	var seen sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var request collect.ExportTraceServiceRequest
		if body, err := io.ReadAll(r.Body); err != nil || proto.Unmarshal(body, &request) != nil {
			return
		}
		batch, resource := request.GetResourceSpans()[0], map[string]string{}
		for _, attribute := range batch.GetResource().GetAttributes() {
			resource[attribute.GetKey()] = attribute.GetValue().GetStringValue()
		}
		if resource["service.name"] != "agents" || resource["team"] != "support" {
			t.Errorf("got resource %v", resource)
		}
		for _, span := range batch.GetScopeSpans()[0].GetSpans() {
			seen.Store(fmt.Sprintf("00-%x-%x-01 %s", span.GetTraceId(), span.GetParentSpanId(), span.GetName()), true)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, func(caller int, name string) {
		t.Helper()
		harness.Eventually(t, name+" is exported", func() bool { _, ok := seen.Load(traceparent(caller) + " " + name); return ok })
	}
}

func TestEntryPoints_JoinTheCallersTrace(t *testing.T) {
	collector, wantSpan := newCollector(t)
	shop := mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()))
	model := mcptest.NewModel(t, mcptest.Say("run"), mcptest.Say("start"), mcptest.ModelFailure(403, "follow-up"), mcptest.Say("retry"))
	token, digest := access.New()
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "specs"), 0o700))
	for name, text := range map[string]string{
		"tokens.yaml":        fmt.Sprintf("- {sha256: %q, tenant: acme, principal: ann}", digest),
		"specs/support.yaml": fmt.Sprintf("{name: support, instructions: Help., model: {model: m}, mcp_servers: [{name: shop, url: %q}]}", shop.URL()),
		"runtime.yaml": fmt.Sprintf(`{specs: specs, model: {api: openai, base_url: %q}, telemetry: {otlp: %q},
  http: {listen: "127.0.0.1:0", tokens: tokens.yaml}, egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}}`, model.URL(), collector),
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), append(args, "--config", "runtime.yaml")...)
		cmd.Dir, cmd.Env = dir, []string{"OTEL_SERVICE_NAME=agents", "OTEL_RESOURCE_ATTRIBUTES=team=support", "TRACEPARENT=" + traceparent(1)}
		return cmd
	}
	if out, err := command("run", "specs/support.yaml", "--input", "hello").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	wantSpan(1, "invoke_agent support")

	base := traceServe(t, command("serve"))
	post := func(caller int, path, body, span string) string {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, base+path, strings.NewReader(body))
		must(t, err)
		request.Header = http.Header{
			"Authorization": {"Bearer " + token.Reveal()}, "Content-Type": {"application/json"},
			"Accept": {"application/json, text/event-stream"}, "Traceparent": {traceparent(caller)},
		}
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		if response.StatusCode >= http.StatusBadRequest {
			t.Fatalf("%s: %s", path, text)
		}
		if span != "" {
			wantSpan(caller, span)
		}
		return "/v1/runs/" + gjson.GetBytes(text, "run_id").Str
	}
	run := post(2, "/v1/runs", `{"spec":"support","input":"hello"}`, "invoke_agent support")
	run = post(3, run+"/follow-up", `{"input":"more"}`, "invoke_agent support")
	post(4, run+"/retry", `{}`, "invoke_agent support")
	const call = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"shop__whoami","_meta":{%s}}}`
	post(5, "/mcp/support", fmt.Sprintf(call, ""), "tools/call shop__whoami")
	post(6, "/mcp/support", fmt.Sprintf(call, `"traceparent":"`+traceparent(7)+`"`), "")
	wantSpan(7, "tools/call shop__whoami")
}

// traceServe starts a server and returns its URL.
func traceServe(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	log, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if _, address, found := strings.Cut(lines.Text(), "the HTTP interface is at "); found {
			return "http://" + address
		}
		t.Log(lines.Text())
	}
	t.Fatal("the server exited")
	return ""
}
