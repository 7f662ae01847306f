package clients_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

const thinSecret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="

// Each client is packaged and installed outside the checkout. It then runs its checks of faults, its scenario and its
// examples in the manual against "runtime serve", with kill -9 in mid-stream and a proxy that drops the first response to
// every change.
func TestThinClients(t *testing.T) {
	testenv.Program(t, "git")
	t.Parallel()
	installClientTools(t)
	for _, client := range []struct {
		name, language, scenario string
		install                  func(t *testing.T, source, project string) (interpreter string)
	}{{"python", "python", "scenario.py", installPythonClient}, {"typescript", "js", "scenario.mjs", installTypeScriptClient}} {
		t.Run(client.name, func(t *testing.T) {
			t.Parallel()
			source, project := filepath.Join(t.TempDir(), "clients", client.name), t.TempDir()
			run(t, "", "sh", "-c", `mkdir -p "$2" && tar -C "$1" --exclude node_modules --exclude dist -c . | tar -C "$2" -x`, "sh", testenv.Path("clients", client.name), source)
			interpreter, d := client.install(t, source, project), newFlakyDeployment(t)
			execute := func(code string) {
				t.Helper()
				script := filepath.Join(project, client.scenario)
				if err := os.WriteFile(script, []byte(code), 0o600); err != nil {
					t.Fatal(err)
				}
				run(t, project, "env", "PYTHONPATH="+project, "PSYCH_URL="+d.url, "PSYCH_TOKEN=psych_backend", "WEBHOOK_SECRET="+thinSecret, interpreter, script)
			}
			execute(harness.ReadFile(t, filepath.Join("clients", client.name, "faults"+filepath.Ext(client.scenario))))
			execute(harness.ReadFile(t, filepath.Join("clients", client.name, client.scenario)))
			d.wantRefunds(`{"order":7}`)
			examples := harness.Fenced(harness.ReadFile(t, "docs/guides/libraries.md"), client.language)
			for _, example := range examples {
				execute(example)
			}
			d.wantRefunds(slices.Repeat([]string{`{"order":7}`}, 1+len(examples))...)
			if got, _ := os.ReadFile(filepath.Join(project, "report.csv")); string(got) != "order,7\n" {
				t.Errorf("report.csv has %q", got)
			}
			checkLongLists(t, client.name, execute)
		})
	}
}

// installPythonClient installs the client from a git URL, from which pip builds a wheel. httpx comes from the tools' environment.
func installPythonClient(t *testing.T, source, project string) string {
	python, repository := testenv.Path(".cache", "clients-venv", "bin", "python"), filepath.Dir(filepath.Dir(source))
	run(t, repository, "sh", "-c", "git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm client")
	run(t, project, python, "-m", "pip", "install", "--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--target", project,
		"git+file://"+repository+"#subdirectory=clients/python")
	return python
}

func installTypeScriptClient(t *testing.T, source, project string) string {
	run(t, source, "env", "PATH="+testenv.Path("tools", "js", "node_modules", ".bin")+":"+os.Getenv("PATH"), "npm", "pack")
	run(t, project, "sh", "-c", `echo {} > package.json && npm install --offline --no-audit --no-fund "$1"/psych-client-*.tgz`, "sh", source)
	// In a CommonJS project, TypeScript 5 ignores "exports" in package.json.
	run(t, project, "sh", "-c", `echo 'export { Client } from "psych-client";' > commonjs.ts &&
		"$1" --noEmit --strict --skipLibCheck --target es2023 --module commonjs commonjs.ts`, "sh", testenv.Path("tools", "js", "node_modules", "typescript", "bin", "tsc"))
	return "node"
}

// flakyDeployment is "runtime serve" behind a proxy. The proxy drops the first response to every request that changes
// something, stalls the first stream, and rate-limits the first request.
type flakyDeployment struct {
	t              *testing.T
	url, directory string
	webhook        chan *http.Request

	mu        sync.Mutex
	process   *exec.Cmd
	node      *url.URL
	refunds   []string
	dropped   map[string]bool
	limitedAt time.Time
	stalled   atomic.Bool
}

func newFlakyDeployment(t *testing.T) *flakyDeployment {
	d := &flakyDeployment{t: t, directory: t.TempDir(), webhook: make(chan *http.Request, 1), dropped: map[string]bool{}}
	shop := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "refund", Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.refunds = append(d.refunds, string(call.Arguments))
		return mcptest.Text("refunded")
	}}))
	model, proxy := mcptest.NewModel(t), httptest.NewServer(d)
	model.AnswerWith(refundScript())
	t.Cleanup(func() {
		d.kill()
		proxy.CloseClientConnections()
		proxy.Close()
	})
	d.url = proxy.URL
	for name, text := range map[string]string{
		"runtime.yaml": fmt.Sprintf(`{store: "sqlite:psych.db", specs: specs, model: {api: openai, base_url: %q}, http: {listen: "${LISTEN}", tokens: tokens.yaml}, secrets: {file: secrets.yaml},
 egress: {allow_cidrs: [127.0.0.1/32], allow_http: true},
 approvals: {series: {tools: [shop__refund]}}, rules: [{name: large, tools: [shop__refund], when: "args.order > 100", then: ask}],
 tenants: {acme: {webhooks: {done: {url: %q, credential: signing, events: [run.completed], metadata: true}}}}}`, model.URL(), d.url+"/control/receive"),
		"secrets.yaml":       fmt.Sprintf(`{acme: {"*": {signing: %q}}}`, thinSecret),
		"tokens.yaml":        fmt.Sprintf(`[{sha256: "%x", tenant: acme, principal: backend, roles: [delegate, approver]}]`, sha256.Sum256([]byte("psych_backend"))),
		"specs/support.yaml": fmt.Sprintf(`{name: support, model: m, files: true, memory: true, ask_user: true, mcp_servers: [{name: shop, url: %q}]}`, shop.URL()),
	} {
		name = filepath.Join(d.directory, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d.startNode()
	return d
}

// refundScript returns the model. Its first answer to "Refund two orders" never ends, and differs from the second.
func refundScript() func(mcptest.ModelRequest) mcptest.ModelAnswer {
	var stalled atomic.Bool
	return func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		var input string
		turn := 0
		for _, message := range request.Messages {
			switch message.Role {
			case "user":
				input, turn = message.Content, 0
			case "assistant":
				turn++
			}
		}
		calls := [][2]string{{"shop__refund", `{"order":7}`}, {"write_file", `{"path":"/files/report.csv","content":"order,7\n"}`}}
		twice := strings.HasPrefix(input, "Refund two orders")
		if twice {
			calls = slices.Insert(calls, 1, [2]string{"shop__refund", `{"order":999}`}, [2]string{"ask_user", `{"question":"Which color?"}`})
		}
		switch {
		case turn < len(calls):
			return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("c", len(request.Messages)), Name: calls[turn][0], Arguments: calls[turn][1]})
		case twice && !stalled.Swap(true):
			return mcptest.Say("Draft that the node will never finish").IdlesAfter(3)
		default:
			return mcptest.Say("All\u2028done, 李明.")
		}
	}
}

// startNode starts a process on a new port, and sends further requests to it.
func (d *flakyDeployment) startNode() {
	address := testenv.LoopbackAddress(d.t)
	process := exec.CommandContext(d.t.Context(), testenv.RuntimeBinary(d.t), "serve", "--config", "runtime.yaml")
	process.Dir, process.Stderr, process.Env = d.directory, d.t.Output(), append(os.Environ(), "LISTEN="+address)
	if err := process.Start(); err != nil {
		d.t.Error(err)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.process, d.node = process, &url.URL{Scheme: "http", Host: address}
}

func (d *flakyDeployment) kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.process != nil {
		_ = d.process.Process.Kill()
		_ = d.process.Wait() // it reports the signal
	}
}

func (d *flakyDeployment) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/control/kill":
		d.kill()
		d.startNode()
	case "/control/receive":
		body, _ := io.ReadAll(r.Body)
		select {
		case d.webhook <- &http.Request{Header: r.Header, Body: io.NopCloser(bytes.NewReader(body))}:
		default:
		}
	case "/control/webhook":
		select {
		case received := <-d.webhook:
			maps.Copy(w.Header(), received.Header)
			io.Copy(w, received.Body)
		case <-r.Context().Done():
		}
	default:
		d.forward(w, r)
	}
}

func (d *flakyDeployment) forward(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	node, key, limitedAt := d.node, r.Header.Get("Idempotency-Key"), d.limitedAt
	if limitedAt.IsZero() {
		d.limitedAt = time.Now()
	}
	d.mu.Unlock()
	switch {
	case limitedAt.IsZero():
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		return
	case time.Since(limitedAt) < time.Second:
		d.t.Error("the client ignored Retry-After")
	case strings.HasSuffix(r.URL.Path, "/events") && !d.stalled.Swap(true):
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		return
	}
	body, _ := io.ReadAll(r.Body) // net/http closes the body if the response starts before the proxy has read its end
	r.Body = io.NopCloser(bytes.NewReader(body))
	(&httputil.ReverseProxy{
		Rewrite:       func(request *httputil.ProxyRequest) { request.SetURL(node) },
		FlushInterval: -1,
		ErrorHandler:  func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		ModifyResponse: func(response *http.Response) error {
			d.mu.Lock()
			defer d.mu.Unlock()
			if r.Method != http.MethodGet && !d.dropped[key] {
				d.dropped[key] = true
				_ = response.Body.Close()
				panic(http.ErrAbortHandler)
			}
			return nil
		},
	}).ServeHTTP(w, r)
}

func (d *flakyDeployment) wantRefunds(want ...string) {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.refunds, want) {
		d.t.Errorf("the refunds are %v, want %v", d.refunds, want)
	}
}
