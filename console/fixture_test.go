package console_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/console"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

var (
	ann      = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}}
	cho      = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "cho"}, Roles: []access.Role{access.Approver}}
	sam      = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "sam"}, Roles: []access.Role{access.SelfApprover}}
	ada      = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "ada"}, Roles: []access.Role{access.Admin, access.Approver}}
	oda      = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "oda"}, Roles: []access.Role{access.Operator, access.Admin}}
	eve      = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "00u1f3a9c2-7b41"}, DisplayName: "Eve <i>Okafor</i>"}
	long     = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: strings.Repeat("0a1b", 16)}, DisplayName: strings.Repeat("Wolfeschlegel", 7)}
	fay      = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "fay"}, Roles: []access.Role{access.Admin, "approver:finance"}}
	operator = access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "root"}, Roles: []access.Role{access.Operator}}
)

var loopback = egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true}

// markup is a tool result that tries to inject HTML into the page.
const markup = `<img src=x onerror="document.title='mine'"><b id="forged">bold</b> ` + "evil\u202etxt.exe\u0007"

// fixture is a serving runtime with the HTTP API and the console.
type fixture struct {
	t *testing.T
	// url is the console's URL, and apiURL the API's.
	url, apiURL string
	runtime     *psych.Runtime
	store       journal.Store
	specs       map[string]spec.Version
	shop        *mcptest.Server
	crm         *mcptest.Server
	authority   *mcptest.AuthorizationServer
	browser     *drive.Browser
	// answers receives the users' responses to the shop's input requests.
	answers chan string
	// paint is the result that the tool named "paint" returns.
	paint atomic.Pointer[mcptest.Result]
	// resumeModel is closed to let a paused response finish.
	resumeModel chan struct{}
	// failAfterCall makes the model fail once, when it next reads a tool's result.
	failAfterCall atomic.Bool
	// respond replaces the model, if it is set.
	respond atomic.Pointer[func(model.Request) (model.Response, error)]

	mu    sync.Mutex
	calls map[string][]string
}

// inputRequest is the form that the shop requests before it takes an order.
const inputRequest = `{"who":{"method":"elicitation/create","params":{"message":"Who is it for?","requestedSchema":{"type":"object","required":["name"],"properties":{` +
	`"name":{"type":"string","title":"Name","minLength":2},"count":{"type":"integer","title":"How many","minimum":1},` +
	`"colour":{"type":"string","title":"Colour","oneOf":[{"const":"red","title":"Red"},{"const":"navy","title":"Dark blue"}]},` +
	`"gift":{"type":"boolean","title":"As a gift","description":"It is wrapped."},"arguments":{"type":"string","title":"Wishes"}}}}}}`

const dropDefinition = `{"name":"drop","title":"Delete an order","description":"Deletes an <b>order</b>.","inputSchema":{"type":"object"},` +
	`"annotations":{"destructiveHint":true,"title":"Not shown"}}`

// newFixture starts a shop server, a server that requires user authorization, and one that is down.
func newFixture(t *testing.T, changes ...func(*psych.Options)) *fixture {
	t.Helper()
	chromium := useBrowser(t)
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
	if err != nil {
		t.Fatal(err)
	}
	return newFixtureWith(t, chromium, store, changes...)
}

// newFixtureWith is newFixture on a given store, which it closes when the test ends.
func newFixtureWith(t *testing.T, chromium *drive.Browser, store journal.Store, changes ...func(*psych.Options)) *fixture {
	t.Helper()
	s := &fixture{
		t: t, browser: chromium, store: store, authority: mcptest.NewAuthorizationServer(t, mcptest.Authority{}),
		answers: make(chan string, 1), calls: map[string][]string{}, resumeModel: make(chan struct{}),
	}
	s.paint.Store(new(mcptest.Text(markup)))
	answers := func(text string) func(context.Context, mcptest.Call) mcptest.Result {
		return func(_ context.Context, call mcptest.Call) mcptest.Result {
			s.recordCall(call)
			return mcptest.Text(text)
		}
	}
	s.shop = mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "find", Annotations: `{"readOnlyHint":true,"title":"Find <b>goods</b>"}`, Call: answers("a teapot")},
		mcptest.Tool{Name: "drop", Definition: dropDefinition, Call: answers("dropped")},
		mcptest.Tool{Name: "paint", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result { return *s.paint.Load() }},
		mcptest.Tool{Name: "order", Annotations: `{"readOnlyHint":true}`, Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			if len(call.InputResponses) == 0 {
				return mcptest.Wants(inputRequest, "")
			}
			s.answers <- string(call.InputResponses)
			return mcptest.Text("ordered")
		}},
	))
	s.crm = mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "contacts", Annotations: `{"readOnlyHint":true}`, Call: answers("Ann and Bob")},
	), mcptest.Protected(s.authority, mcptest.Protection{}))
	gone := mcptest.NewServer(t)
	gone.Stop()
	tokens := memory.New()
	consents := &browser.Redirect{Store: tokens}
	options := psych.Options{
		Model: psych.UseModel(s), MCP: &psych.MCP{TokenStore: tokens, Redirect: consents, Elicitation: true}, Store: store,
		Approvals: approval.Rules{}, Sandbox: bubblewrap.New(bubblewrap.Options{}),
		SecretKeys: []secret.Text{secret.NewText("a key for the tests' stored secrets")},
		Egress:     loopback, Prices: map[string]model.Prices{"default": {"*": {Input: 1000, Output: 1000}}},
	}
	for _, change := range changes {
		change(&options)
	}
	var err error
	s.runtime, err = psych.New(options)
	if err != nil {
		t.Fatal(err)
	}
	s.publishSpecs(gone.URL())
	api := httpapi.New(httpapi.Options{
		Runtime: s.runtime, Access: access.Known{"ann": ann, "cho": cho, "sam": sam, "ada": ada, "root": operator, "oda": oda, "eve": eve, "long": long, "fay": fay}, Consents: consents,
		Specs: func() map[string]spec.Version { return s.specs }, Currency: "EUR",
	})
	api.Mount("GET "+console.Path, console.Pages())
	listening, err := api.Listen(t.Context(), httpapi.Listening{Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	s.apiURL = "http://" + listening.Address()
	s.url = s.apiURL + console.Path
	consents.Back = s.url
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.runtime.Serve(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
		ending, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := s.runtime.Close(ending); err != nil {
			t.Error(err)
		}
		listening.Close(ending)
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (s *fixture) publishSpecs(unreachableURL string) {
	gpt := spec.Model{Model: "gpt-5"}
	shop := []spec.Server{{Name: "shop", URL: s.shop.URL()}}
	crm := []spec.Server{{Name: "crm", URL: s.crm.URL(), OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode}}}
	s.specs = map[string]spec.Version{}
	for _, one := range []spec.Spec{
		{Name: "support", MCPServers: shop, ShowReasoning: true, CodeExecution: &spec.CodeExecution{}},
		{Name: "sales", MCPServers: crm},
		{Name: "archive", MCPServers: []spec.Server{{Name: "shop", URL: s.shop.URL(), Allow: []string{"find"}}, {Name: "old", URL: unreachableURL, Optional: true}}},
		{Name: "team", Instructions: "Lead the <b>team</b>.", ClientTools: true, AcceptInstructions: true, AcceptHistory: true, Agents: []spec.Agent{
			{Name: "crm_agent", Description: "Finds contacts.", Spec: &spec.Spec{Model: gpt, MCPServers: crm}},
			{Name: "shop_agent", Description: "Looks after the shop.", Spec: &spec.Spec{Model: gpt, AskUser: true, Agents: []spec.Agent{
				{Name: "stock_agent", Description: "Changes the stock.", Spec: &spec.Spec{Model: gpt, MCPServers: shop}},
			}}},
		}},
	} {
		one.Model = gpt
		version, err := spec.New(one)
		if err != nil {
			s.t.Fatal(err)
		}
		s.specs[one.Name] = version
	}
}

// Generate is the fixture's model. The last message selects its response:
//
//	crm__find {"q":"x"}   If a user's first word contains "_", the model calls that tool with the rest as arguments.
//	a_b {} then c_d {}    It makes the second call after the first has its result, and announces it.
//	a_b {} && c_d {}      It makes these calls in one response.
//	ramble on             After "ramble", its response reaches the length limit.
//	pause here            After "pause", it streams "I read: ", waits for resumeModel, and then streams the message.
//	ponder this           After "ponder", it streams some reasoning, and waits for resumeModel.
//	cached text           After "cached", its usage has cache reads and writes.
//	hello                 It repeats any other message, and any tool result: "I read: hello".
func (s *fixture) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if respond := s.respond.Load(); respond != nil {
		return (*respond)(request)
	}
	usage := model.Usage{Input: new(int64(100)), Output: new(int64(10))}
	last := request.Messages[len(request.Messages)-1]
	if last.CallID != "" && s.failAfterCall.Swap(false) {
		return model.Response{}, failure.New(failure.KindModelError, "models.internal:8443 returned HTTP 400", nil)
	}
	first, second, isChain := strings.Cut(request.Messages[0].Text, " then ")
	switch {
	case isChain && len(request.Messages) == 1:
		last.Text = first
	case isChain && len(request.Messages) == 3:
		name, arguments, _ := strings.Cut(second, " ")
		return model.Response{Text: "Next I call " + name + ".", ToolCalls: []model.ToolCall{{ID: "next", Name: name, Arguments: arguments}}, Usage: usage}, nil
	}
	if name, _, ok := strings.Cut(last.Text, " "); ok && last.Role == model.RoleUser && strings.Contains(name, "_") {
		return model.Response{ToolCalls: callsIn(last.Text), Usage: usage}, nil
	}
	if strings.HasPrefix(last.Text, "ramble") {
		usage.Output = new(int64(1000)) // the runtime takes a round number for an output limit, and not for a full context window
		return model.Response{Text: "Once upon a", Cut: provider.CutLength, Usage: usage}, nil
	}
	if strings.HasPrefix(last.Text, "cached") {
		usage.CacheRead = new(int64(600))
		usage.CacheWrite = new(int64(300))
	}
	if strings.HasPrefix(last.Text, "ponder") {
		request.OnReasoning("Let me think.")
		select {
		case <-s.resumeModel:
		case <-ctx.Done():
			return model.Response{}, ctx.Err()
		}
	}
	if strings.HasPrefix(last.Text, "pause") {
		onText("I read: ")
		select {
		case <-s.resumeModel:
			onText(last.Text)
		case <-ctx.Done():
			return model.Response{}, ctx.Err()
		}
	}
	return model.Response{Text: "I read: " + last.Text, Usage: usage}, nil
}

// callsIn returns the calls that a message such as "a_b {} && c_d {}" requests. Their IDs are call, call2 and so on.
func callsIn(message string) (calls []model.ToolCall) {
	for i, call := range strings.Split(message, " && ") {
		name, arguments, _ := strings.Cut(call, " ")
		id := "call"
		if i > 0 {
			id = fmt.Sprint("call", i+1)
		}
		calls = append(calls, model.ToolCall{ID: id, Name: name, Arguments: arguments})
	}
	return calls
}

// signIn opens the console and signs in with a user's name, which is also the user's token.
func (s *fixture) signIn(who string, look drive.Look) *drive.Page {
	s.t.Helper()
	page := s.browser.Open(s.t, look)
	signIn(s.t, page, s.url, who)
	return page
}

type object = map[string]any

// start starts a Run through the API and returns its ID.
func (s *fixture) start(who, spec, input string) (id string) {
	s.t.Helper()
	body, err := json.Marshal(object{"spec": spec, "input": input})
	if err != nil {
		s.t.Fatal(err)
	}
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.apiURL+"/v1/runs", strings.NewReader(string(body)))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header = http.Header{"Authorization": {"Bearer " + who}, "Content-Type": {"application/json"}}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	var told struct {
		ID string `json:"run_id"`
	}
	if err := json.NewDecoder(response.Body).Decode(&told); err != nil || told.ID == "" {
		s.t.Fatalf("%s %v", response.Status, err)
	}
	return told.ID
}
