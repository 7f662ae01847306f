package bench_test

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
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
	"strconv"
	"strings"
	"sync"
	"testing"
)

const (
	fewTools, manyTools      = 5, 351
	smallResult, largeResult = 100, 50_000
	calledTool               = "list_issues"
	upstreamToken            = "upstream-token"
)

// githubTools returns count tools of GitHub's server, repeated under new names as needed. The
// last one is calledTool.
func githubTools(file string, count int) (string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	var listed struct{ Tools []map[string]any }
	if err := json.Unmarshal(data, &listed); err != nil {
		return "", err
	}
	called := slices.IndexFunc(listed.Tools, func(tool map[string]any) bool { return tool["name"] == calledTool })
	if called < 0 {
		return "", fmt.Errorf("%s does not list %s", file, calledTool)
	}
	var tools []map[string]any
	for i := range count - 1 {
		tool := maps.Clone(listed.Tools[i%len(listed.Tools)])
		tool["name"] = fmt.Sprint(tool["name"], "_", i/len(listed.Tools))
		tools = append(tools, tool)
	}
	data, err = json.Marshal(append(tools, listed.Tools[called]))
	return strings.Trim(string(data), "[]"), err
}

// resultText returns a JSON string of size bytes. Like most tools' text it contains JSON, so it
// has many escapes.
func resultText(size int) string {
	var text strings.Builder
	for i := 0; text.Len() < size; i++ {
		fmt.Fprintf(&text, `{"number":%d,"state":"open","title":"Retry the upload after a timeout","user":{"login":"user%d"},`+
			`"body":"The upload fails after %d seconds and is not retried.\nSee https://example.com/builds/%d for the log."}`+"\n", i, i%17, i%60, i*7919)
	}
	return strconv.Quote(text.String()[:size])
}

func serveUntilEOF(handler http.Handler) error {
	fmt.Println(httptest.NewServer(handler).URL)
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// githubRole lists N tools at /N. A call's perPage argument selects the size of its result.
var githubRole = registerRole("github", func(args []string) error {
	server := newStub()
	for _, count := range []int{fewTools, manyTools} {
		tools, err := githubTools(args[0], count)
		if err != nil {
			return err
		}
		server.lists[fmt.Sprint("/", count)] = listOf(tools, "private")
	}
	results := map[int]string{}
	for _, size := range []int{smallResult, largeResult} {
		results[perPage(size)] = `{"resultType":"complete","content":[{"type":"text","text":` + resultText(size) + `}]}`
	}
	return serveUntilEOF(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call struct {
			ID     json.RawMessage
			Params struct{ Arguments struct{ PerPage int } }
		}
		switch {
		case r.Header.Get("Authorization") != "Bearer "+upstreamToken:
			w.WriteHeader(http.StatusUnauthorized)
		case r.Header.Get("Mcp-Method") != "tools/call":
			server.ServeHTTP(w, r)
		case json.NewDecoder(r.Body).Decode(&call) != nil:
			w.WriteHeader(http.StatusBadRequest)
		default:
			server.respond(w, call.ID, results[call.Params.Arguments.PerPage])
		}
	}))
})

func perPage(size int) int { return 1 + size/1000 }

// proxyRole is the baseline: a reverse proxy with enough keep-alive connections for all callers.
var proxyRole = registerRole("reverse proxy", func(args []string) error {
	upstream, err := url.Parse(args[0])
	if err != nil {
		return err
	}
	proxy := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(upstream) },
		Transport: &http.Transport{MaxIdleConnsPerHost: 256},
	}
	if slices.Contains(args, "pooled") {
		proxy.BufferPool = &copyBuffers{sync.Pool{New: func() any { return new(copyBuffer) }}}
	}
	return serveUntilEOF(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Otherwise a fast response can close the request body while the transport still reads it.
		_ = http.NewResponseController(w).EnableFullDuplex()
		proxy.ServeHTTP(w, r)
	}))
})

type (
	copyBuffer  [32 << 10]byte
	copyBuffers struct{ pool sync.Pool }
)

func (c *copyBuffers) Get() []byte  { return c.pool.Get().(*copyBuffer)[:] }
func (c *copyBuffers) Put(b []byte) { c.pool.Put((*copyBuffer)(b)) }

func startProxy(t testing.TB, args ...string) *hop {
	t.Helper()
	p := startRole(t, proxyRole, args...)
	return newHop(t, p, p.readLine(t), "/5", upstreamToken)
}

// startGateway runs "runtime serve" on a new SQLite file, with one Spec whose server has count tools.
// settings holds further lines of its configuration.
func startGateway(t testing.TB, binary, upstream string, count int, settings ...string) *hop {
	t.Helper()
	return startServer(t, binary, gatewayConfig(upstream, settings...), githubServer(upstream, count, true))
}

func gatewayConfig(upstream string, settings ...string) string {
	config := []string{"store: sqlite:psych.db", `model: {api: openai, base_url: "` + upstream + `/unused"}`}
	return strings.Join(append(config, settings...), "\n")
}

// githubServer returns the mcp_servers field of a Spec.
func githubServer(upstream string, count int, preload bool) string {
	return fmt.Sprintf(`mcp_servers: [{name: github, url: "%s/%d", credential: github, preload: %t}]`, upstream, count, preload)
}

// startServer runs "runtime serve" with the Spec "dev". config sets at least the store and the model, and servers
// is the Spec's mcp_servers field.
func startServer(t testing.TB, binary, config, servers string) *hop {
	t.Helper()
	const token = "psych_bench"
	tokens := fmt.Sprintf(`- {sha256: "%x", tenant: acme, principal: ann, roles: [operator]}`, sha256.Sum256([]byte(token)))
	h := startServerFor(t, binary, tokens, config, servers)
	h.token = token
	return h
}

// startServerFor is like [startServer], with the given tokens file.
func startServerFor(t testing.TB, binary, tokens, config, servers string) *hop {
	t.Helper()
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "specs"), 0o700))
	if !strings.Contains(config, "\nsecrets:") {
		config = "secrets: {file: secrets.yaml}\n" + config
	}
	for name, text := range map[string]string{
		"runtime.yaml": `
specs: specs
http: {listen: "127.0.0.1:0", tokens: tokens.yaml, rate: 1000000, burst: 1000000}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
` + config,
		"tokens.yaml":    tokens,
		"secrets.yaml":   "acme: {ann: {github: " + upstreamToken + "}}",
		"specs/dev.yaml": "name: dev\nmodel: {model: unused}\n" + servers,
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	command := exec.Command(binary, "serve", "--config", filepath.Join(dir, "runtime.yaml"))
	stderr, err := command.StderrPipe()
	must(t, err)
	p := startProcess(t, command)
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		if _, address, found := strings.Cut(lines.Text(), "127.0.0.1:"); found {
			go func() { _, _ = io.Copy(os.Stderr, stderr) }() // until the process exits
			return newHop(t, p, "http://127.0.0.1:"+address, "/mcp/dev", "")
		}
		t.Log(lines.Text())
	}
	t.Fatal("runtime serve did not start")
	return nil
}
