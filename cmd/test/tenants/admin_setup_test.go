package tenants_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// callers lists the entries of the tokens file. Each token is also its principal, except that the principal of
// "namesake" is "owner".
var callers = []struct{ token, tenant, roles string }{
	{"owner", "acme", ""},
	{"peer", "acme", ""},
	{"approver", "acme", "approver"},
	{"admin", "acme", "admin"},
	{"outsider", "globex", "admin, approver"},
	{"wildcard", "*", "admin"},
	{"operator", "ops", "operator"},
	{"root", "ops", "operator, admin, approver"},
	{"erased", "former", "admin, approver"},
	{"namesake", "globex", ""},
}

const configuration = `
store: %q
specs: specs
secrets: {file: secrets.yaml, token_key: token-key}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
approvals: {selectors: []}
http: {listen: "127.0.0.1:1", public_url: "http://127.0.0.1", tokens: tokens.yaml, rate: 1000000, burst: 1000000}
tenants:
  fixed: {specs: [], servers: {crm: "https://crm.example/mcp"}}
`

const secrets = `
"*": {"*": {token-key: a-key-for-this-test-only}}
acme:
  "*": {shared: operator-value}
  peer: {personal: operator-value}
`

// platform is the files of a deployment, and an MCP server whose tool returns the bearer token.
type platform struct {
	t      *testing.T
	dir    string
	server *mcptest.Server
	// wrap, if not nil, turns the journal into a custom store.
	wrap  func(journal.Store) journal.Store
	model psych.Model
}

func newPlatform(t *testing.T, store string) *platform {
	p := &platform{t: t, dir: t.TempDir(), server: mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI())), model: harness.ByInput()}
	var tokens strings.Builder
	for _, c := range callers {
		principal := strings.Replace(c.token, "namesake", "owner", 1)
		fmt.Fprintf(&tokens, "- {sha256: \"%x\", tenant: %q, principal: %s, roles: [%s]}\n", sha256.Sum256([]byte(c.token)), c.tenant, principal, c.roles)
	}
	fmt.Fprintf(&tokens, "- {sha256: \"%x\", tenant: acme, principal: backend, roles: [delegate, approver, admin, operator]}\n", sha256.Sum256([]byte("backend")))
	p.write("runtime.yaml", fmt.Sprintf(configuration, store))
	p.write("tokens.yaml", tokens.String())
	p.write("secrets.yaml", secrets)
	p.write("specs/support.yaml", p.spec("support", ""))
	return p
}

func (p *platform) write(name, content string) {
	path := filepath.Join(p.dir, name)
	check(p.t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(p.t, os.WriteFile(path, []byte(content), 0o600))
}

func (p *platform) spec(name, credential string) string {
	return fmt.Sprintf(`{"name":%q,"model":{"model":"m"},"mcp_servers":[{"name":"crm","url":%q,"credential":%q}]}`, name, p.server.URL(), credential)
}

// adminNode is one serving runtime with its HTTP server.
type adminNode struct {
	*platform
	runtime *deployment.Runtime
	http    *deployment.HTTPServer
}

func startNode(t *testing.T) *adminNode { return newPlatform(t, "sqlite:psych.db").start() }

func (p *platform) start() *adminNode {
	t, n := p.t, &adminNode{platform: p}
	d, err := deployment.Load(filepath.Join(p.dir, "runtime.yaml"))
	check(t, err)
	d.Config.HTTP.Listen = "127.0.0.1:0"
	options := deployment.StartOptions{Logger: zap.NewNop(), Model: p.model}
	options.Records, err = d.DurableRecords(t.Context())
	check(t, err)
	if p.wrap != nil {
		options.Records = p.wrap(options.Records)
	}
	options.Telemetry, err = d.Telemetry(options.Logger)
	check(t, err)
	n.runtime, err = d.Start(t.Context(), options)
	check(t, err)
	t.Cleanup(n.runtime.Shutdown)
	specs, err := deployment.LoadSpecs(d.Config.Specs, n.runtime.Register)
	check(t, err)
	n.http, err = d.Listen(t.Context(), n.runtime, specs)
	check(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { n.runtime.Serve(t.Context()) })
	t.Cleanup(func() {
		serving.Wait()
		n.http.Close(context.Background())
	})
	return n
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type response struct {
	gjson.Result
	status     int
	text, etag string
}

// open sends "METHOD PATH" with headers given as name, value pairs.
func (n *adminNode) open(token, route, body string, headers ...string) *http.Response {
	n.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(n.t.Context(), method, "http://"+n.http.Address()+path, strings.NewReader(body))
	check(n.t, err)
	request.Close = true
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	if strings.HasPrefix(path, "/mcp/") {
		request.Header.Set("Accept", "application/json, text/event-stream")
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	got, err := http.DefaultTransport.RoundTrip(request)
	check(n.t, err)
	return got
}

func (n *adminNode) send(token, route, body string, headers ...string) response {
	n.t.Helper()
	got := n.open(token, route, body, headers...)
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	check(n.t, err)
	return response{gjson.ParseBytes(text), got.StatusCode, string(text), got.Header.Get("ETag")}
}

func (n *adminNode) want(status int, token, route, body string, headers ...string) response {
	n.t.Helper()
	got := n.send(token, route, body, headers...)
	if got.status != status {
		n.t.Fatalf("%s as %s: got %d %s, want %d", route, token, got.status, got.text, status)
	}
	return got
}

func (n *adminNode) eventually(status int, token, route string) {
	n.t.Helper()
	harness.Eventually(n.t, fmt.Sprint(route, " returns ", status), func() bool { return n.send(token, route, "").status == status })
}

// run calls the whoami tool in a Run, and returns the Run's ID and records.
func (n *adminNode) run(token, spec string) (id, records string) {
	n.t.Helper()
	id = n.want(202, token, "POST /v1/runs", fmt.Sprintf(`{"spec":%q,"input":"crm__whoami","attachments":[{"media_type":"image/gif","data":"R0lGODlhAQABAAAAACwAAAAAAQABAAACAkQBADs="}]}`, spec)).Get("run_id").Str
	harness.Eventually(n.t, "the Run finishes", func() bool {
		records = n.want(200, token, "GET /v1/runs/"+id+"/records", "").text
		return strings.Contains(records, "run_finished")
	})
	return id, records
}

var anyETag = []string{"If-Match", "*"}

const listTools = `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`
