//go:build linux && !race

package modelservers_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// These ports are always free, because the test has its own network.
const (
	shopAddress = "127.0.0.1:7072"
	// backendAddress is where an example's MCP server listens, behind a recorder at the address that its Spec names.
	backendAddress = "127.0.0.1:7170"
)

// agent is a project with its tasks.
type agent struct {
	name string
	// start starts the agent's MCP server, and returns the project's files by path.
	start func(t *testing.T) (map[string]string, *recorder)
	tasks []task
}

// tutorial returns the files that the tutorial has its reader write.
func tutorial(t *testing.T) (map[string]string, *recorder) {
	files := map[string]string{}
	page := harness.ReadFile(t, "docs/guides/tutorial.md")
	for _, found := range regexp.MustCompile(`(?ms)^cat > (\S+) <<'EOF'\n(.*?)^EOF$`).FindAllStringSubmatch(page, -1) {
		files[found[1]] = found[2]
	}
	return files, startBackend(t, "127.0.0.1:7070", testenv.RuntimeBinary(t), "demo", "--desk", backendAddress)
}

// shop returns the start function of an agent with further Spec fields and files.
func shop(fields string, extra map[string]string) func(*testing.T) (map[string]string, *recorder) {
	return func(t *testing.T) (map[string]string, *recorder) {
		files := map[string]string{
			"agent.yaml":   instructions + fields,
			"runtime.yaml": "store: sqlite:psych.db\nmodel: {}\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n",
		}
		maps.Copy(files, extra)
		return files, record(t, shopAddress, mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(shopTools()...)).URL())
	}
}

func startBackend(t *testing.T, front, program string, args ...string) *recorder {
	server := command(t, t.TempDir(), program, args...)
	check(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the test's context kills it
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		connection, err := new(net.Dialer).DialContext(t.Context(), "tcp", backendAddress)
		if err == nil {
			check(t, connection.Close())
			return record(t, front, "http://"+backendAddress+"/mcp")
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// readTree returns the files below a directory by their relative paths. A missing directory has none.
func readTree(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	if _, err := os.Stat(dir); os.IsNotExist(err) {
		return files
	}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(content)
		return err
	}))
	return files
}

// serverCall is a call that reached an MCP server.
type serverCall struct {
	text     string
	readOnly bool
	// malformed is set if the server has no such tool, or the arguments do not match its schema.
	malformed error
}

// recorder is a proxy in front of an MCP server. It checks calls against the tool list that it has relayed.
type recorder struct {
	mu    sync.Mutex
	tools map[string]gjson.Result
	calls []serverCall
}

func record(t *testing.T, front, backend string) *recorder {
	target, err := url.Parse(backend)
	check(t, err)
	r := &recorder{tools: map[string]gjson.Result{}}
	proxy := &httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) { p.Out.URL, p.Out.Host = target, target.Host }}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body) // the server rejects an incomplete body
		request.Body = io.NopCloser(bytes.NewReader(body))
		relay := *proxy
		switch message := gjson.ParseBytes(body); message.Get("method").Str {
		case "tools/list":
			relay.ModifyResponse = r.addTools
		case "tools/call":
			r.addCall(message.Get("params.name").Str, message.Get("params.arguments").Raw)
		}
		relay.ServeHTTP(w, request)
	}))
	check(t, server.Listener.Close())
	server.Listener, err = new(net.ListenConfig).Listen(t.Context(), "tcp", front)
	check(t, err)
	server.Start()
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	return r
}

func (r *recorder) addTools(response *http.Response) error {
	body, err := io.ReadAll(response.Body)
	_ = response.Body.Close()
	response.Body = io.NopCloser(bytes.NewReader(body))
	r.mu.Lock()
	defer r.mu.Unlock()
	// In an event stream, the message follows "data: ".
	for _, tool := range gjson.GetBytes(body[max(bytes.IndexByte(body, '{'), 0):], "result.tools").Array() {
		r.tools[tool.Get("name").Str] = tool
	}
	return err
}

func (r *recorder) addCall(name, arguments string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	tool := r.tools[name]
	r.calls = append(r.calls, serverCall{
		text: name + " " + arguments, readOnly: tool.Get("annotations.readOnlyHint").Bool(),
		malformed: validate([]byte(tool.Get("inputSchema").Raw), []byte(arguments)),
	})
}

// take returns the calls since the last take.
func (r *recorder) take() (calls []serverCall) {
	r.mu.Lock()
	defer r.mu.Unlock()
	calls, r.calls = r.calls, nil
	return calls
}

func validate(source, arguments []byte) error {
	var schema jsonschema.Schema
	if err := json.Unmarshal(source, &schema); err != nil {
		return fmt.Errorf("the tool has no schema: %w", err)
	}
	resolved, err := schema.Resolve(nil)
	if err != nil {
		return err
	}
	var value any
	if err := json.Unmarshal(arguments, &value); err != nil {
		return err
	}
	return resolved.Validate(value)
}
