package interop_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/messages"
)

const (
	oldTokenKey = "q3Zr8Lw0v1XkT7bN5mHc2YfJ9dGs4PaE6uRi+oWx/Ck="
	newTokenKey = "Vb7n0Qe2Kx9Ls4Td1Mz8Hy3Rc6Jw5Fg+Ua/oPiNlE0A="
)

// shoppers returns users of two tenants that have the same principals.
func shoppers() (scopes []messages.Scope) {
	for i := range 10 {
		for _, tenant := range []string{"acme", "globex"} {
			scopes = append(scopes, messages.Scope{Tenant: tenant, Principal: fmt.Sprint("user", i)})
		}
	}
	return scopes
}

func ordersOf(scope messages.Scope) string {
	return "orders of " + scope.Principal + " at " + scope.Tenant
}

func allOrders() map[string]string {
	orders := map[string]string{}
	for _, scope := range shoppers() {
		orders[scope.String()] = ordersOf(scope)
	}
	return orders
}

// shownShop returns the source of the guide's server in a language.
func shownShop(t *testing.T, language string) string {
	return harness.Fenced(harness.ReadSection(t, "docs/guides/identity.md", "Verify it in your server"), language)[0]
}

// goShop starts the guide's Go server, and returns its URL.
func goShop(t *testing.T, issuer string) string {
	shown := shownShop(t, "go")
	if !strings.Contains(harness.ReadFile(t, "test/interop/identityshop_test.go"), shown) {
		t.Error("the guide's Go server differs from the one that is tested")
	}
	server := httptest.NewUnstartedServer(nil)
	url := "http://" + server.Listener.Addr().String() + "/mcp"
	server.Config.Handler = shopHandler(t.Context(), issuer, url, allOrders())
	server.Start()
	t.Cleanup(server.Close)
	return url
}

// pythonShop starts the guide's FastMCP server, and returns its URL.
func pythonShop(t *testing.T, issuer string) string {
	env := venv.InstallCurrent(t, pythonFile("mcp2.txt"))
	address := testenv.ReservePort(t, "127.0.0.1")
	url := "http://" + address.String() + "/mcp"
	local := strings.NewReplacer("https://agents.example.com", issuer, "https://tools.example.com/mcp", url, "port=8000", fmt.Sprint("port=", address.Port()))
	orders, err := json.Marshal(allOrders())
	must(t, err)
	directory := t.TempDir()
	script := filepath.Join(directory, "server.py")
	must(t, os.WriteFile(script, []byte(local.Replace(shownShop(t, "python"))), 0o600))
	must(t, os.WriteFile(filepath.Join(directory, "shop.py"), append([]byte("ORDERS = "), orders...), 0o600))
	listen(t, address, func() *exec.Cmd { return env.Command(t, "python", script) })
	return url
}

// shopDeployment is the files of a deployment. Each token in its tokens file is its caller's Scope, such as "acme/user0".
type shopDeployment struct {
	t                  *testing.T
	directory, address string
	modelURL           string
}

func newShopDeployment(t *testing.T) *shopDeployment {
	testenv.Gate(t, "runs the command")
	d := &shopDeployment{
		t:         t,
		directory: t.TempDir(),
		address:   testenv.ReservePort(t, "127.0.0.1").String(),
		modelURL:  harness.ServeModel(t, harness.ScriptFollower{}),
	}
	roles := map[messages.Scope]string{
		{Tenant: "acme", Principal: "admin"}:    "admin",
		{Tenant: "ops", Principal: "root"}:      "admin, operator",
		{Tenant: "initech", Principal: "user0"}: "",
	}
	for _, scope := range shoppers() {
		roles[scope] = ""
	}
	var callers strings.Builder
	for scope, role := range roles {
		fmt.Fprintf(&callers, "- {sha256: \"%x\", tenant: %s, principal: %s, roles: [%s]}\n", sha256.Sum256([]byte(scope.String())), scope.Tenant, scope.Principal, role)
	}
	d.write("tokens.yaml", callers.String())
	d.write("secrets.yaml", fmt.Sprintf(`"*": {"*": {old: %q, new: %q, weak: sixteen-bytes-or-more}}`, oldTokenKey, newTokenKey))
	d.configure("token_key: old")
	return d
}

func (d *shopDeployment) origin() string { return "http://" + d.address }

func (d *shopDeployment) path(name string) string { return filepath.Join(d.directory, name) }

func (d *shopDeployment) write(name, content string) {
	must(d.t, os.WriteFile(d.path(name), []byte(content), 0o600))
}

func (d *shopDeployment) configure(keys string) {
	d.write("runtime.yaml", fmt.Sprintf(`
store: sqlite:psych.db
specs: support.yaml
model: {base_url: %q}
secrets: {file: secrets.yaml, %s}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
http: {listen: %q, public_url: %q, tokens: tokens.yaml, rate: 10000, burst: 10000}
`, d.modelURL, keys, d.address, d.origin()))
}

func shopSpec(name, url string) string {
	return fmt.Sprintf(`{"name":%q,"model":"m","mcp_servers":[{"name":"shop","url":%q,"identity":true}]}`, name, url)
}

// serve runs "runtime serve" until stop is called or the test ends.
func (d *shopDeployment) serve() (stop func()) {
	return harness.Serve(d.t, d.path("runtime.yaml"), d.address)
}

// request sends "METHOD PATH", and reports a status other than want. It may be called from any goroutine.
func (d *shopDeployment) request(want int, token, route, body string, headers ...string) gjson.Result {
	d.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(d.t.Context(), method, d.origin()+path, strings.NewReader(body))
	if err != nil {
		d.t.Error(err)
		return gjson.Result{}
	}
	request.Close = true
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Accept", "application/json, text/event-stream")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	for i := 0; i+1 < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		d.t.Error(err)
		return gjson.Result{}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != want {
		d.t.Errorf("%s: got %d %s, %v; want %d", route, response.StatusCode, text, err, want)
	}
	_, object, _ := strings.Cut(string(text), "{") // the gateway may respond with one event
	return gjson.Parse("{" + object)
}

var listOrders = harness.Script([]string{"shop__my_orders {}"})

// run starts a Run that calls my_orders, and returns the finished Run.
func (d *shopDeployment) run(token string) gjson.Result {
	d.t.Helper()
	return d.request(http.StatusOK, token, "POST /v1/runs", fmt.Sprintf(`{"spec":"support","input":%q,"wait":true}`, listOrders))
}

// callGateway calls my_orders through the gateway, and returns the response.
func (d *shopDeployment) callGateway(token string) gjson.Result {
	d.t.Helper()
	return d.request(http.StatusOK, token, "POST /mcp/support", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"shop__my_orders","arguments":{}}}`)
}
