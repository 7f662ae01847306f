package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func TestOnDemand_ConnectsDeclinesAndDisconnects(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki", "crm").start()
	contains(t, a.post("/v1/specs/waits/tools", nil).Get("servers.0").Raw, `"reason":"","needs":"login","on_demand":true,"description":"About wiki","login":true`)
	a.ask(connectCall("wiki"), "wiki__find {}", connectCall("crm"), connectCall("crm"), "crm__find {}").asksFor("wiki")
	contains(t, a.request.Load().System, "- wiki (not connected): About wiki\n- crm (not connected): About crm")
	equal(t, "the requests before the login", a.traffic("wiki"), 0)
	a.logIn("wiki")
	call := a.asksFor("crm")
	contains(t, a.request.Load().System, "- wiki: About wiki. Search first.\n")
	if a.runtime.Runs().Approve(t.Context(), a.run, call, "ann") == nil {
		t.Error("an approval replaced the login")
	}
	a.decline(call)
	contains(t, a.answer(), `"wiki" is connected`, "found in wiki", "denied the call", "already declined", `"crm" is not connected`)
	equal(t, "the requests to the declined server", a.traffic("crm"), 0)
	equal(t, "what a connected server needs", a.needs("wiki"), "")
	a.replay()

	a.disconnect("wiki")
	equal(t, "what a disconnected server needs", a.needs("wiki"), "login")
	a.ask(connectCall("crm")).asksFor("crm") // another Run may ask again
}

func TestOnDemand_DeclinedServerStaysOmittedAfterALoginElsewhere(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki", "crm").start()
	a.decline(a.ask(connectCall("crm"), connectCall("wiki"), "crm__find {}", connectCall("crm")).asksFor("crm"))
	call := a.asksFor("wiki")
	a.logIn("crm")
	a.decline(call)
	contains(t, a.answer(), `"crm" is not connected`, "already declined")
	equal(t, "the calls of the declined server", len(a.servers["crm"].Requests(mcptest.CallOf("find"))), 0)
	contains(t, a.ask("crm__find {}").answer(), "found in crm") // the next Run has the server
}

// replay records the Run as a case, and checks that an evaluation shows the model the same prompt and results.
func (a *assistant) replay() {
	a.t.Helper()
	reading := func() string {
		request := a.request.Load()
		text := request.System
		for _, message := range request.Messages {
			if !strings.Contains(message.Text, "denied the call") { // it names who decided
				text += "\n" + message.Text
			}
		}
		return text
	}
	want := reading()
	exported, err := evalcase.Export(a.t.Context(), a.options.Store, a.run)
	check(a.t, err)
	file := filepath.Join(a.t.TempDir(), "case.yaml")
	check(a.t, os.WriteFile(file, exported, 0o600))
	cases, err := eval.Load(file)
	check(a.t, err)
	report := eval.Suite{Config: bridge.Config(a.options), Version: a.version}.Run(a.t.Context(), cases)
	if report.Count(eval.Passed) != 1 {
		a.t.Errorf("%s\n%s", report.Table(), exported)
	}
	equal(a.t, "what the model reads in the evaluation", reading(), want)
}

func TestOnDemand_RevokedGrantIsUnconnected(t *testing.T) {
	t.Parallel()
	for _, noticedBy := range []string{"call", "listing"} {
		t.Run(noticedBy, func(t *testing.T) {
			a := newAssistant(t, "wiki").start()
			a.logIn("wiki")
			contains(t, a.ask("wiki__find {}").answer(), "found in wiki")
			a.issuers["wiki"].RevokeGrants()
			a.issuers["wiki"].RevokeTokens()
			if noticedBy == "listing" {
				_, err := a.runtime.Reconnect(t.Context(), harness.Acme, a.servers["wiki"].URL())
				check(t, err)
			}
			contains(t, a.ask("wiki__find {}").answer(), `"wiki" is not connected`)
			equal(t, "what the server needs", a.needs("wiki"), "login")
			a.ask(connectCall("wiki"), "wiki__find {}").asksFor("wiki")
			a.logIn("wiki")
			contains(t, a.answer(), "found in wiki")
		})
	}
}

func TestOnDemand_WaitForMoreScopesCannotBeDenied(t *testing.T) {
	t.Parallel()
	a := newAssistant(t)
	a.add("wiki", harness.ScopedServer())
	a.start().logIn("wiki")
	wait := a.ask("wiki__find {}").rest(psych.StateSuspended).Waits[0]
	if wait.Deniable || a.runtime.Runs().Deny(t.Context(), a.run, wait.CallID, "ann", "") == nil {
		t.Fatalf("the wait %+v can be denied", wait)
	}
	a.logIn("wiki")
	harness.WaitUntil(t, "the call is repeated", func() bool { return a.post("/v1/runs/"+a.run, nil).Get("status").Str == "completed" })
	contains(t, a.answer(), "found in wiki")
}

func TestOnDemand_UnavailableTokenStoreIsRetried(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki", "crm").start()
	a.logIn("wiki")
	a.tokens.Away.Store(true)
	tools, err := a.runtime.Tools(t.Context(), harness.Acme, a.version)
	check(t, err)
	equal(t, "what the server needs", tools.Servers[0].Needs, "")
	contains(t, tools.Servers[0].Reason, "token store")
	equal(t, "what the route says that it needs", a.needs("wiki"), "")
	a.ask("wiki__find {}")
	harness.WaitUntil(t, "the Run waits for the store", func() bool {
		return strings.Contains(a.post("/v1/runs/"+a.run+"/records", nil).Raw, `"token_store"`)
	})
	a.tokens.Away.Store(false)
	contains(t, a.rest(journal.StateCompleted).Text, "found in wiki")
	equal(t, "the requests to the other server", a.traffic("crm"), 0)
}

func TestOnDemand_MissingSecret(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "crm")
	a.definition.MCPServers[0].OAuth = &spec.OAuth{
		Grant:                  spec.GrantAuthorizationCode,
		Issuer:                 a.issuers["crm"].Issuer(),
		PreregisteredClientID:  "client",
		ClientSecretCredential: "client-secret",
	}
	server := mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()))
	a.definition.MCPServers = append(a.definition.MCPServers, spec.Server{Name: "mail", URL: server.URL(), Credential: "mail-key", OnDemand: true})
	a.start()
	equal(t, "what the server needs", a.needs("mail"), "secret")
	contains(t, a.ask(connectCall("mail")).answer(), "mail-key", "tell the user")
	equal(t, "the requests", len(server.Requests(mcptest.Any)), 0)
	a.replay()
	_, err := harness.Start(t, a.options).Admin().PutSecret(t.Context(), harness.Acme, "mail-key", secret.NewText("ann's"), "")
	check(t, err)
	equal(t, "the token after another process has stored it", harness.FromHex(a.ask("mail__whoami {}").answer()), "ann's")

	equal(t, "what a server without its client's secret needs", a.needs("crm"), "login")
	contains(t, a.post("/v1/specs/waits/servers/crm/authorize", object{}).Get("error").Raw, "client-secret")
}

func TestOnDemand_LauncherWithoutItsSecretIsNotStarted(t *testing.T) {
	t.Parallel()
	a := newAssistant(t)
	a.options.Launchers = map[string]launcher.Config{"local": {
		Command: []string{os.Args[0], "-test.run=^$"},
		Env:     map[string]launcher.Value{"KEY": {Credential: "local-key"}},
		Sandbox: new(false),
	}}
	a.options.Tenants = map[string]psych.Tenant{"acme": {Launchers: []string{"local"}}}
	a.definition.MCPServers = []spec.Server{{Name: "local", Launcher: "local", OnDemand: true}}
	equal(t, "what the server needs", a.start().needs("local"), "secret")
	contains(t, a.ask(connectCall("local")).answer(), "local-key")
	connections, err := a.runtime.Connections(t.Context(), "acme")
	check(t, err)
	equal(t, "the connections", len(connections), 0)
}

func TestOnDemand_AnswersANewMessageInEveryProtocol(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki").withHelper().start()
	const text = "never mind"
	second := object{"id": "m2", "role": "user", "content": text}
	inMode := func(mode string) string {
		a.send(a.input).asksFor("wiki")
		a.run = a.post("/v1/conversations/"+a.run+"/messages", object{"input": text, "mode": mode}).Get("run_id").Str
		return a.answer()
	}
	overA2A := func(field string) string {
		a.send(a.input).asksFor("wiki")
		return a.a2a("SendMessage", object{"message": object{"messageId": a.run, field: a.run, "role": "ROLE_USER", "parts": []object{{"text": text}}}}).Raw
	}
	overOpenAI := func() string {
		showOpenAI(a.exchange)
		contains(t, a.text, "connect the server wiki")
		return a.openAI(object{"role": "assistant", "content": a.text}, object{"role": "user", "content": text}).Raw
	}
	for name, write := range map[string]func() string{
		"steer":       func() string { return inMode("steer") },
		"queue":       func() string { return inMode("queue") },
		"interrupt":   func() string { return inMode("interrupt") },
		"A2A task":    func() string { return overA2A("taskId") },
		"A2A context": func() string { return overA2A("contextId") },
		"OpenAI":      overOpenAI,
		"OpenAI without a thread": func() string {
			a.thread = ""
			return overOpenAI()
		},
		"AG-UI": func() string {
			showAGUI(a.exchange)
			contains(t, a.wait.Raw, `"deniable":true`)
			return a.agUI(nil, second).Raw
		},
		"AI SDK": func() string {
			showAISDK(a.exchange)
			contains(t, a.wait.Raw, `"deniable":true`)
			return a.aiSDK(object{"id": "m2", "role": "user", "parts": []object{{"type": "text", "text": text}}}).Raw
		},
	} {
		for i, call := range []string{connectCall("wiki"), helperCall(harness.Steps(connectCall("wiki")))} {
			a.thread = fmt.Sprint(name, i)
			a.input = harness.Steps(call)
			if got := write(); !strings.Contains(got, "You wrote: "+text) {
				t.Errorf("%s, after %s: got %s", name, call, got)
			}
		}
	}
	a.thread = "a cancelled interrupt"
	showAGUI(a.exchange)
	a.agUI([]object{{"interruptId": a.id, "status": "cancelled"}})
	contains(t, a.answer(), "denied the call")
}

func TestOnDemand_WaitOutlastsAnotherLogin(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki", "crm").start()
	seen := a.send(harness.Script([]string{connectCall("wiki"), connectCall("crm")}, []string{"wiki__find {}"})).rest(psych.StateSuspended)
	a.logIn("wiki")
	check(t, a.runtime.Runs().Deny(t.Context(), a.run, a.asksFor("crm"), "ann", "Later.", psych.Seen(seen.Seq)))
	contains(t, a.answer(), "Later.", "found in wiki")
	a.replay()
}

func TestOnDemand_NoticesALoginDuringTheResponse(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki")
	release := make(chan struct{})
	a.thinking = func() { <-release }
	a.start().ask(connectCall("wiki"), "wiki__find {}")
	harness.WaitUntil(t, "the model has the request", func() bool { return a.request.Load() != nil })
	a.logIn("wiki")
	close(release)
	contains(t, a.answer(), "found in wiki")
}

func TestOnDemand_SubAgentAsksOnTheRoot(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki", "crm", "mail").withHelper().start()
	first := helperCall(harness.Steps(connectCall("crm"), connectCall("mail"), connectCall("wiki"), "wiki__find {}"))
	declined := a.ask(first, helperCall(harness.Steps(connectCall("crm"))), connectCall("mail")).asksFor("crm")
	a.decline(declined)
	next := a.asksFor("mail")
	if next == declined {
		t.Error("a repeated denial would decline the next server")
	}
	a.decline(next)
	a.asksFor("wiki")
	a.logIn("wiki")
	contains(t, a.answer(), "found in wiki")
	equal(t, "the refused repeats", strings.Count(a.answer(), "already declined"), 2)
	a.replay()
}

func TestOnDemand_SiblingsAreDeclinedOneByOne(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki", "crm", "mail").withHelper().start()
	a.send(harness.Script([]string{
		helperCall(harness.Steps(connectCall("wiki"))),
		helperCall(harness.Script([]string{connectCall("crm"), connectCall("mail")})),
	}))
	var seen psych.Result
	harness.WaitUntil(t, "all three wait", func() bool {
		seen = a.rest(psych.StateSuspended)
		return len(seen.Waits) == 3
	})
	for _, wait := range seen.Waits {
		a.rest(psych.StateSuspended)
		check(t, a.runtime.Runs().Deny(t.Context(), a.run, wait.CallID, "ann", "", psych.Seen(seen.Seq)))
	}
	equal(t, "the denials", strings.Count(a.answer(), "denied the call"), 3)
}

func TestOnDemand_ApprovalPrecedesTheLoginOnce(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki")
	a.options.Approvals.Custom = []approval.Rule{{Name: "logins", Tools: []string{"connect_server"}, Then: journal.VerdictAsk}}
	wait := a.start().ask(connectCall("wiki"), "wiki__find {}").rest(psych.StateSuspended).Waits[0]
	check(t, a.runtime.Runs().Approve(t.Context(), a.run, wait.CallID, "bob"))
	a.asksFor("wiki")
	a.logIn("wiki")
	contains(t, a.answer(), "found in wiki")
	a.replay()
}

func TestOnDemand_UserMayDeclineManyServers(t *testing.T) {
	t.Parallel()
	aliases := strings.Fields("a b c d e f g")
	var calls []string
	for _, alias := range aliases {
		calls = append(calls, connectCall(alias))
	}
	a := newAssistant(t, aliases...).start().ask(calls...)
	for _, alias := range aliases {
		a.decline(a.asksFor(alias))
	}
	equal(t, "the denials", strings.Count(a.answer(), "denied the call"), len(aliases))
}

func TestOnDemand_RunThatCannotAsk(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki").withHelper().start()
	for _, call := range []string{connectCall("wiki"), helperCall(harness.Steps(connectCall("wiki")))} {
		created := a.post("/v1/schedules", object{"spec": "waits", "input": harness.Steps(call), "at": time.Now().Add(time.Hour)})
		a.run = a.post("/v1/schedules/"+created.Get("id").Str+"/run", object{}).Get("run_id").Str
		contains(t, a.rest(journal.StateCompleted).Text, "a scheduled run cannot ask")
		contains(t, a.post("/v1/runs/"+a.run, nil).Get("warning_details").Raw, "server_not_connected")
	}
	run, err := harness.Start(t, psych.Options{Model: a.options.Model, MCP: &psych.MCP{}}).Start(t.Context(), harness.Acme, a.version, harness.Steps(connectCall("wiki")))
	check(t, err)
	contains(t, harness.Follow(t, run).End.Text, "an in-memory run cannot wait")
	equal(t, "the requests", a.traffic("wiki"), 0)
}

func TestOnDemand_ModelDoesNotLearnOfAForbiddenServer(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki", "payroll", "ledger")
	a.definition.MCPServers[0].Preload = new(false)
	a.options.Tenants = map[string]psych.Tenant{"acme": {
		Allow:    map[string][]string{"wiki": {"*"}, "ledger": {"*"}},
		Servers:  map[string]string{"ledger": "https://ledger.example/mcp"},
		Describe: map[string]string{"wiki": "Our handbook"},
	}}
	a.start().logIn("wiki")
	listed := a.ask(`list_tools {"server":"nothing"}`).answer()
	offered, err := bridge.Engine(a.runtime).Offer(t.Context(), harness.Acme, a.version, psych.Client{}, nil)
	check(t, err)
	read := listed + a.request.Load().System + offered.Instructions()
	contains(t, read, "Our handbook")
	for _, hidden := range []string{"payroll", "ledger", "About wiki"} {
		equal(t, "the mentions of "+hidden, strings.Count(read, hidden), 0)
	}
	a.replay()
	guess := func(alias string) string {
		return strings.ReplaceAll(a.ask(connectCall(alias), alias+"__x {}", fmt.Sprintf(`list_tools {"server":%q}`, alias)).answer(), alias, "?")
	}
	equal(t, "the results of a right guess", guess("payroll"), guess("nothing"))
	tools := a.post("/v1/specs/waits/tools", nil)
	equal(t, "the servers to connect", tools.Get("servers.#(on_demand==true)#.name").Raw, `["wiki"]`)
	contains(t, tools.Get("warnings").Raw, "ledger is left out")
}

func TestOnDemand_WaitsForASlowServerAfterItsLogin(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		version := harness.Agent(t, nil, spec.Server{Name: "wiki", URL: server.URL(), OAuth: harness.UserGrant, OnDemand: true})
		runtime := harness.Start(t, psych.Options{
			Store: harness.NewStore(t),
			Model: psych.UseModel(harness.ScriptFollower{}),
			MCP:   &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}},
		})
		run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps(connectCall("wiki"), "wiki__find {}"))
		check(t, err)
		result, _ := run.Wait(t.Context())
		equal(t, "the state", result.State, psych.StateSuspended)
		_, err = harness.Probe(t, runtime, server, harness.UserGrant)
		check(t, err)
		_, err = runtime.Reconnect(t.Context(), harness.Acme, server.URL())
		check(t, err)
		server.On("tools/list", mcptest.Delay(8*time.Second))
		run, err = runtime.Resume(t.Context(), run.ID())
		check(t, err)
		result, err = run.Wait(t.Context())
		check(t, err)
		contains(t, result.Text, "is connected")
		equal(t, "the calls", len(server.Requests(mcptest.CallOf("find"))), 1)
	})
}
