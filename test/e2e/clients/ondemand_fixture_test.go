package clients_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

var assistantKey = secret.NewText("the key of the assistant's stores")

// assistant is a deployment whose Spec, "waits", has servers with on_demand. Its model follows a [harness.Script].
type assistant struct {
	// exchange is ann's client of one node.
	*exchange

	// A test may change options and definition before it calls start.
	options    psych.Options
	definition spec.Spec
	version    spec.Version
	tokens     *harness.FlakyTokenStore
	servers    map[string]*mcptest.Server
	issuers    map[string]*mcptest.AuthorizationServer
	// request is the latest model request. thinking, if set, is called before each response.
	request  atomic.Pointer[model.Request]
	thinking func()
}

func newAssistant(t *testing.T, aliases ...string) *assistant {
	a := &assistant{
		exchange:   &exchange{waitFixture: &waitFixture{t: t, requests: new(atomic.Int64)}, token: "ann"},
		definition: spec.Spec{Name: "waits", Model: spec.Model{Model: "m"}, AskUser: true, ClientTools: true},
		tokens:     &harness.FlakyTokenStore{Store: memory.New()},
		servers:    map[string]*mcptest.Server{},
		issuers:    map[string]*mcptest.AuthorizationServer{},
	}
	a.options = psych.Options{
		Store:      harness.NewStore(t),
		Model:      psych.UseModel(a),
		Approvals:  harness.NoApprovals,
		SecretKeys: []secret.Text{assistantKey},
	}
	a.useTokens(a.tokens)
	for _, alias := range aliases {
		a.add(alias, mcptest.Protection{})
	}
	return a
}

func (a *assistant) useTokens(store tokenstore.Store) {
	sealed, err := tokenstore.Seal(store, assistantKey)
	check(a.t, err)
	a.options.MCP = &psych.MCP{
		TokenStore: sealed,
		Secrets:    harness.Secrets{},
		Redirect:   &browser.Redirect{Store: sealed, Back: "https://agents.example.com/console/"},
	}
}

// add adds a server with an issuer of its own.
func (a *assistant) add(alias string, protection mcptest.Protection) {
	find := harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found in " + alias) })
	a.issuers[alias] = mcptest.NewAuthorizationServer(a.t, mcptest.Authority{})
	a.servers[alias] = mcptest.NewServer(a.t, mcptest.Tools(find), mcptest.Instructions("Search first."), mcptest.Protected(a.issuers[alias], protection))
	a.definition.MCPServers = append(a.definition.MCPServers, spec.Server{
		Name:        alias,
		URL:         a.servers[alias].URL(),
		OAuth:       harness.UserGrant,
		OnDemand:    true,
		Description: "About " + alias,
	})
}

// withHelper adds a sub-agent that has the same servers.
func (a *assistant) withHelper() *assistant {
	helper := spec.Spec{Model: a.definition.Model, MCPServers: a.definition.MCPServers}
	a.definition.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
	return a
}

// start starts a node, to which ann's further requests go.
func (a *assistant) start() *assistant {
	t := a.t
	version, err := spec.New(a.definition)
	check(t, err)
	runtime := harness.Start(t, a.options)
	specs := func() map[string]spec.Version { return map[string]spec.Version{"waits": version} }
	api := httpapi.New(httpapi.Options{
		Runtime:  runtime,
		Access:   protocolCallers,
		Specs:    specs,
		Consents: a.options.MCP.Redirect.(*browser.Redirect),
		Rate:     1 << 20,
		Burst:    1 << 20,
	})
	agents := gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs})
	api.Mount(gateway.AgentPath, agents)
	server := httptest.NewServer(api)
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(t.Context()) })
	t.Cleanup(func() {
		agents.EndListening()
		api.EndStreams()
		server.Close()
		serving.Wait()
	})
	a.version = version
	a.waitFixture = &waitFixture{t: t, url: server.URL, runtime: runtime, requests: a.requests}
	return a
}

// Generate follows a script, and repeats any other message.
func (a *assistant) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	a.request.Store(&request)
	if a.thinking != nil {
		a.thinking()
	}
	if last := request.Messages[len(request.Messages)-1]; last.Role == model.RoleUser && !strings.HasPrefix(last.Text, "[") {
		return harness.Say("You wrote: " + last.Text), nil
	}
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

func connectCall(alias string) string { return fmt.Sprintf(`connect_server {"server":%q}`, alias) }

func helperCall(script string) string { return fmt.Sprintf(`helper {"task":%q}`, script) }

// consentAt gives ann's consent on an authorization page, and returns the query of the callback.
func consentAt(ctx context.Context, transport http.RoundTripper, page string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, page, nil)
	if err != nil {
		return "", err
	}
	request.Close = true
	request.AddCookie(&http.Cookie{Name: "person", Value: "ann"})
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	callback, err := response.Location()
	if err != nil {
		return "", err
	}
	return callback.RawQuery, nil
}

func (a *assistant) logIn(alias string) {
	a.t.Helper()
	route := "/v1/specs/waits/servers/" + alias
	started := a.post(route+"/authorize", object{})
	contains(a.t, started.Raw, `"page":"http`)
	query, err := consentAt(a.t.Context(), http.DefaultTransport, started.Get("page").Str)
	check(a.t, err)
	contains(a.t, a.post(route+"/authorized", object{"proof": started.Get("proof").Str, "query": query}).Raw, "resumed")
}

func (a *assistant) disconnect(alias string) {
	_, err := a.runtime.Disconnect(a.t.Context(), harness.Acme, a.servers[alias].URL())
	check(a.t, err)
}

// ask starts a Run that makes one call in each turn.
func (a *assistant) ask(calls ...string) *assistant { return a.send(harness.Steps(calls...)) }

func (a *assistant) send(input string) *assistant {
	var err error
	a.run, err = a.runtime.Admit(a.t.Context(), harness.Acme, a.version, input)
	check(a.t, err)
	return a
}

// rest waits until the Run has finished or is suspended, and checks which.
func (a *assistant) rest(want journal.RunState) psych.Result {
	a.t.Helper()
	result, err := a.runtime.Wait(harness.Timeout(a.t, testenv.HangTimeout), a.run)
	if result.State != want {
		a.t.Fatalf("the Run is %s (%v) with %q and the waits %+v, want %s", result.State, err, result.Text, result.Waits, want)
	}
	return result
}

// answer returns the response of a Run that completes without a warning.
func (a *assistant) answer() string {
	a.t.Helper()
	result := a.rest(journal.StateCompleted)
	equal(a.t, "the warnings", fmt.Sprint(result.Warnings), "[]")
	return result.Text
}

// asksFor checks that the Run's first wait is a request to connect a server, and returns its call ID.
func (a *assistant) asksFor(alias string) string {
	a.t.Helper()
	wait := a.rest(psych.StateSuspended).Waits[0]
	if !wait.Deniable || wait.Server != alias || wait.Reason != journal.ReasonAuthorization {
		a.t.Fatalf("the Run waits for %+v, want the login to %s", wait, alias)
	}
	return wait.CallID
}

func (a *assistant) decline(callID string) {
	a.t.Helper()
	got := a.post("/v1/runs/"+a.run+"/deny", object{"call_id": callID})
	equal(a.t, "the error of the denial", got.Get("error.message").Str, "")
}

func (a *assistant) needs(alias string) string {
	a.t.Helper()
	tools := a.post("/v1/specs/waits/tools", nil)
	contains(a.t, tools.Raw, `"servers"`)
	return tools.Get(fmt.Sprintf("servers.#(name==%q).needs", alias)).Str
}

// traffic counts the requests that a server and its issuer have received.
func (a *assistant) traffic(alias string) int {
	return len(a.servers[alias].Requests(mcptest.Any)) + len(a.issuers[alias].Requests(mcptest.Any))
}
