package tenants_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

func writeFile(t testing.TB, path, content string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, []byte(content), 0o600))
}

var compressedValue = regexp.MustCompile(`\\x(78[0-9a-f]+)`)

// inDump reports whether a database dump contains text, either literally, hex-encoded as in a binary column, or in a
// compressed record.
func inDump(dump, text string) bool {
	for _, match := range compressedValue.FindAllStringSubmatch(dump, -1) {
		if body, _ := hex.DecodeString(match[1]); strings.Contains(string(journalformat.Expand(body)), text) {
			return true
		}
	}
	return strings.Contains(dump, text) || strings.Contains(strings.ToLower(dump), hex.EncodeToString([]byte(text)))
}

// site is the directory of a deployment, and the servers that its agents call.
type site struct {
	t                *testing.T
	dir              string
	env              []string
	plain, protected *mcptest.Server
	authority        *mcptest.AuthorizationServer
}

// newSite creates a deployment in which the token "root" has all roles and "file" belongs to acme.
func newSite(t *testing.T) *site {
	testenv.Gate(t, "runs the command")
	s := &site{t: t, dir: t.TempDir(), env: []string{"HOST=127.0.0.1", "PATH=" + filepath.Dir(testenv.RuntimeBinary(t)) + ":" + os.Getenv("PATH")}}
	s.plain = mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
	s.authority, s.protected = harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	s.write("secrets.yaml", `"*": {"*": {token-key: a key of sixteen bytes, identity-key: another key of sixteen}}`)
	s.write("script.yaml", "turns:\n- tool_calls: [{name: plain__find}, {name: protected__find}]\n- text: Done.\n")
	s.write("tokens.yaml", fmt.Sprintf(`[{sha256: "%x", tenant: ops, principal: root, roles: [admin, operator]}, {sha256: "%x", tenant: acme, principal: bot}]`,
		sha256.Sum256([]byte("root")), sha256.Sum256([]byte("file"))))
	return s
}

func (s *site) write(name, content string) { writeFile(s.t, filepath.Join(s.dir, name), content) }

// configure writes the configuration and appends the YAML in the last argument. If that YAML starts with
// indented lines, they extend the http section.
func (s *site) configure(store, tokenStore, more string) {
	s.write("runtime.yaml", fmt.Sprintf(`
store: %q
token_store: %q
model: {api: scripted, script: script.yaml}
secrets: {file: secrets.yaml, token_key: token-key, identity_key: identity-key}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
http:
  listen: "${HOST}:8080"
  tokens: tokens.yaml
  rate: 100000
%s`, store, tokenStore, more))
}

func (s *site) command(script string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "bash", "-ec", script)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, append(os.Environ(), s.env...), s.t.Output()
	return cmd
}

func (s *site) shell(script string) string {
	s.t.Helper()
	out, err := s.command(script).Output()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

var hosts atomic.Int32

// newHost returns a loopback address that no other test listens on.
func newHost() string { return fmt.Sprintf("127.81.%d.%d", os.Getpid()%256, hosts.Add(1)%254+1) }

// lifecycleNode is a "runtime serve" process.
type lifecycleNode struct {
	*site
	host    string
	process *exec.Cmd
}

func (s *site) serve(host, name string) *lifecycleNode {
	n := &lifecycleNode{s, host, s.command(fmt.Sprintf("HOST=%s NODE=%s exec runtime serve --config runtime.yaml", host, name))}
	check(s.t, n.process.Start())
	s.t.Cleanup(n.kill)
	return n
}

func (n *lifecycleNode) ready() *lifecycleNode {
	n.eventually(200, "", "GET /readyz")
	return n
}

func (n *lifecycleNode) kill() { _, _ = n.process.Process.Kill(), n.process.Wait() }

// send sends a request and returns the status and the body. The status is 0 if the node does not respond.
func (n *lifecycleNode) send(token, route, body string, etag ...string) (int, string) {
	header := http.Header{}
	if len(etag) > 0 {
		header.Set("If-Match", etag[0])
	}
	return n.sendWith(token, route, body, header)
}

// sendWith is like send, with additional headers.
func (n *lifecycleNode) sendWith(token, route, body string, header http.Header) (int, string) {
	method, path, _ := strings.Cut(route, " ")
	request, _ := http.NewRequestWithContext(n.t.Context(), method, "http://"+n.host+":8080"+path, strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	maps.Copy(request.Header, header)
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

func (n *lifecycleNode) want(status int, token, route, body string, etag ...string) gjson.Result {
	n.t.Helper()
	got, text := n.send(token, route, body, etag...)
	if got != status {
		n.t.Fatalf("%s: got %d %s, want %d", route, got, text, status)
	}
	return gjson.Parse(text)
}

func (n *lifecycleNode) eventually(status int, token, route string) {
	n.t.Helper()
	harness.Eventually(n.t, fmt.Sprint(route, " returns ", status), func() bool {
		got, _ := n.send(token, route, "")
		return got == status
	})
}

// onboard creates a tenant and returns its user's token. All of its content contains "TENANT-private".
func (n *lifecycleNode) onboard(tenant, policy string) string {
	n.t.Helper()
	path, mark := "/v1/tenants/"+tenant, tenant+"-private"
	n.want(201, "root", "PUT "+path, policy)
	n.want(201, "root", "PUT "+path+"/secrets/"+mark, `{"value":"secret-value"}`)
	n.want(201, "root", "PUT /v1/specs/agent?tenant="+tenant, fmt.Sprintf(`{"name":"agent","instructions":%[1]q,"model":{"model":"m"},"mcp_servers":[
		{"name":"plain","url":%[2]q,"credential":%[1]q}, {"name":"protected","url":%[3]q,"oauth":{}}]}`, mark, n.plain.URL(), n.protected.URL()))
	return n.want(201, "root", "POST "+path+"/tokens", `{"principal":"`+mark+`"}`).Get("token").Str
}

// run returns a finished Run.
func (n *lifecycleNode) run(token, input string) (run gjson.Result) {
	n.t.Helper()
	id := n.want(202, token, "POST /v1/runs", fmt.Sprintf(`{"spec":"agent","input":%[1]q,"metadata":{"label":%[1]q}}`, input)).Get("run_id").Str
	harness.Eventually(n.t, "the Run finishes", func() bool {
		run = n.want(200, token, "GET /v1/runs/"+id, "")
		return run.Get("status").Str == "completed" || run.Get("status").Str == "failed"
	})
	return run
}

// complete returns the ID of a Run whose calls succeeded.
func (n *lifecycleNode) complete(token, input string) string {
	n.t.Helper()
	run := n.run(token, input)
	id := run.Get("run_id").Str
	if records := n.want(200, token, "GET /v1/runs/"+id+"/records", "").Raw; run.Get("status").Str != "completed" || strings.Count(records, `"outcome":"ok"`) != 2 {
		n.t.Fatalf("want two successful calls: %s", records)
	}
	return id
}

func (n *lifecycleNode) waitForErasures() {
	harness.Eventually(n.t, "the erasures finish", func() bool { return n.want(200, "root", "GET /v1/erasures", "").Get("erasures.#").Int() == 0 })
}

// exportLines returns the data of a complete export, by type.
func exportLines(t *testing.T, export string) map[string][]string {
	t.Helper()
	lines := map[string][]string{}
	for line := range strings.Lines(export) {
		kind := gjson.Get(line, "type").Str
		lines[kind] = append(lines[kind], gjson.Get(line, "data").Raw)
	}
	if end := fmt.Sprintf(`{"type":"end","data":{"lines":%d}}`+"\n", strings.Count(export, "\n")); !strings.HasSuffix(export, end) {
		t.Fatalf("the export does not end with %s%s", end, export)
	}
	return lines
}

// snapshot returns a tenant's export without the lines that exporting changes.
func (n *lifecycleNode) snapshot(tenant string) string {
	lines := exportLines(n.t, n.want(200, "root", "GET /v1/tenants/"+tenant+"/export", "").Raw)
	lines["export"], lines["audit"], lines["end"] = nil, nil, nil
	return fmt.Sprint(lines)
}
