package httpapi_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/journalfile"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// twoNodes is two runtimes with their own connections to one database. Only the first executes Runs.
type twoNodes struct {
	t       testing.TB
	client  http.Client
	urls    [2]string
	db      *sql.DB
	runs    psych.Runs
	refunds atomic.Int32
	// values holds the replacements of placeholders such as {run}.
	values map[string]string
}

// closableStore is a store of any database.
type closableStore interface {
	journal.Store
	io.Closer
}

// newTwoNodes starts the nodes on SQLite.
func newTwoNodes(t testing.TB) *twoNodes {
	file := journalfile.New(t)
	n := newTwoNodesOn(t, func() (closableStore, error) { return sqlite.Open(t.Context(), file) })
	var err error
	n.db, err = sql.Open("sqlite", file+"?_pragma=busy_timeout(20000)")
	n.check(err)
	t.Cleanup(func() { n.check(n.db.Close()) })
	return n
}

// newTwoNodesOn starts the nodes, and leaves db nil. For the input "refund", the model requests two refunds, one after
// the other.
func newTwoNodesOn(t testing.TB, open func() (closableStore, error)) *twoNodes {
	n := &twoNodes{t: t, values: map[string]string{"{spec}": "support", "{tenant}": "acme", "{memory}": "support", "{path}": "a.md", "{thread}": "t", "{server}": "crm"}}
	shop := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "refund", Call: func(context.Context, mcptest.Call) mcptest.Result {
		n.refunds.Add(1)
		return mcptest.Text("refunded")
	}}))
	crm := mcptest.NewServer(t, mcptest.Protected(mcptest.NewAuthorizationServer(t, mcptest.Authority{}), mcptest.Protection{}))
	model := mcptest.NewModel(t)
	model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		first := slices.IndexFunc(request.Messages, func(m mcptest.ModelMessage) bool { return m.Role == "user" })
		switch input, turn := request.Messages[first].Content, (len(request.Messages)-first)/2; {
		case input == "refund" && turn < 2:
			return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("c", turn), Name: "shop__refund", Arguments: `{}`})
		case input == "ask" && turn < 2:
			return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("c", turn), Name: "ask_user", Arguments: `{"question":"Why?"}`})
		case input == "function" && turn == 0:
			return mcptest.Ask(mcptest.ModelCall{ID: "f", Name: "client__pay", Arguments: `{"amount":500}`})
		case input == "delegate" && turn == 0:
			return mcptest.Ask(mcptest.ModelCall{ID: "d", Name: "helper", Arguments: `{"task":"refund"}`})
		default:
			return mcptest.Say("Done.")
		}
	})
	helper := spec.Spec{Name: "helper", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "shop", URL: shop.URL()}}}
	specs := map[string]spec.Version{}
	for _, one := range []spec.Spec{
		{Name: "support", Model: helper.Model, MCPServers: helper.MCPServers, AskUser: true, ClientTools: true, Agents: []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}},
		{Name: "sales", Model: helper.Model, MCPServers: []spec.Server{{Name: "crm", URL: crm.URL(), OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode}}}},
	} {
		version, err := spec.New(one)
		n.check(err)
		specs[one.Name] = version
	}
	known := access.Known{
		"all":     {Scope: callers["ann"].Scope, Roles: []access.Role{access.Admin, access.Approver, access.Operator}},
		"demoted": callers["ann"], "cho": callers["cho"],
	}
	consents := &browser.Redirect{Store: memory.New(), Back: "https://agents.example.com/console/"}
	n.client.Transport = nettest.Transport(t)
	var hooks testhook.Settings
	if network := nettest.NetworkOf(t); network != nil {
		hooks.Dial = network.Dial
	}
	for i := range n.urls {
		store, err := open()
		n.check(err)
		runtime, err := psych.New(testhook.With(psych.Options{
			Model: psych.OpenAI(model.URL(), nil), MCP: &psych.MCP{TokenStore: consents.Store, Redirect: consents}, Store: store, Approvals: approval.Rules{},
			Egress:     egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
			SecretKeys: []secret.Text{secret.NewText("a-key-for-this-test-only")},
			Lease:      testenv.HangTimeout,
		}, hooks))
		n.check(err)
		server := nettest.NewServer(t, httpapi.New(httpapi.Options{Runtime: runtime, Access: known, Consents: consents, Rate: 10_000, Specs: func() map[string]spec.Version { return specs }}))
		var serving sync.WaitGroup
		if n.urls[i], n.runs = server.URL, runtime.Runs(); i == 0 {
			serving.Go(func() { _ = runtime.Serve(t.Context()) })
		}
		t.Cleanup(func() {
			server.Close()
			serving.Wait()
			n.check(runtime.Close(context.Background()))
			n.check(store.Close())
		})
	}
	return n
}

func (n *twoNodes) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

var placeholders = regexp.MustCompile(`\{[a-z]+\}`)

// send sends a request to a node. headers holds names and values in turn.
func (n *twoNodes) send(node int, token, route, body string, headers ...string) apiResponse {
	expand := func(text string) string {
		return placeholders.ReplaceAllStringFunc(text, func(name string) string { return n.values[name] })
	}
	method, path, _ := strings.Cut(expand(route), " ")
	request, _ := http.NewRequestWithContext(n.t.Context(), method, n.urls[node]+path, strings.NewReader(expand(body)))
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := n.client.Do(request)
	if err != nil {
		n.t.Error(err)
		return apiResponse{}
	}
	defer response.Body.Close()
	got, _ := io.ReadAll(response.Body)
	return apiResponse{gjson.ParseBytes(got), response.StatusCode, response.Header}
}

func (n *twoNodes) must(route, body string, headers ...string) apiResponse {
	n.t.Helper()
	got := n.send(0, "all", route, body, headers...)
	if got.status >= http.StatusBadRequest {
		n.t.Fatalf("%s: %d %s", route, got.status, got.Raw)
	}
	return got
}
