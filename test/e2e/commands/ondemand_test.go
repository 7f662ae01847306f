package commands_test

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

var screenshots = flag.String("screenshots", "", "save the steps of the OAuth guide to this absolute `directory`")

// assistant is the project that the OAuth guide sets up, with local servers in place of the vendors'.
type assistant struct {
	*project
	guide, token           string
	issuer                 *mcptest.AuthorizationServer
	notion, linear, github *mcptest.Server
	// holdModel delays the model's responses while it is locked.
	holdModel sync.RWMutex
}

func newAssistant(t *testing.T) *assistant {
	a := &assistant{project: newProject(t, nil), issuer: mcptest.NewAuthorizationServer(t, mcptest.Authority{})}
	a.guide = harness.ReadSection(t, "docs/guides/authorization.md", "Let each user choose their servers")
	search := mcptest.Tools(harness.Tool("search", func(mcptest.Call) mcptest.Result { return mcptest.Text("Take the train.") }))
	a.notion = mcptest.NewServer(t, search, mcptest.Protected(a.issuer, mcptest.Protection{}))
	a.linear = mcptest.NewServer(t, search, mcptest.Protected(a.issuer, mcptest.Protection{}))
	a.github = mcptest.NewServer(t)
	a.token = printedToken.FindString(a.run(0, "init"))
	a.edit("agent.yaml", "mcp_servers: []", harness.Fenced(a.guide, "yaml")[0])
	a.edit("agent.yaml", "https://mcp.notion.com/mcp", a.notion.URL())
	a.edit("agent.yaml", "https://mcp.linear.app/mcp", a.linear.URL())
	a.edit("agent.yaml", "https://api.githubcopilot.com/mcp/", a.github.URL())
	a.edit("runtime.yaml", "allow_cidrs: []", "allow_cidrs: [127.0.0.1/32]")
	a.edit("runtime.yaml", "allow_http: false", "allow_http: true")
	a.useModel().AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		a.holdModel.RLock()
		defer a.holdModel.RUnlock()
		return searchNamedServer(request)
	})
	return a
}

func (a *assistant) edit(name, old, replacement string) {
	a.t.Helper()
	contains(a.t, a.read(name), old)
	a.write(name, strings.ReplaceAll(a.read(name), old, replacement))
}

// searchNamedServer is a model that searches the server in the user's last message, and asks for it once if it lacks its tool.
// If it has the sub-agent "clerk", it passes the message on instead.
func searchNamedServer(request mcptest.ModelRequest) mcptest.ModelAnswer {
	var input, server string
	for _, message := range request.Messages {
		if message.Role == "user" {
			input = strings.ToLower(message.Content)
		}
	}
	for _, name := range []string{"notion", "linear"} {
		if strings.Contains(input, " in "+name) {
			server = name
		}
	}
	offered := map[string]bool{}
	for _, tool := range request.Tools {
		offered[tool.Name] = true
	}
	call := func(name, arguments string) mcptest.ModelAnswer {
		return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("call_", len(request.Messages)), Name: name, Arguments: arguments})
	}
	switch last := request.Messages[len(request.Messages)-1]; {
	case server == "":
		return mcptest.Say("That needs no server.")
	case strings.Contains(last.Content, "Take the train."):
		return mcptest.Say("The policy says: Take the train.")
	case offered[server+"__search"]:
		return call(server+"__search", "{}")
	case last.Role == "tool":
		return mcptest.Say("I will do without " + server + ".")
	case offered["clerk"]:
		return call("clerk", `{"task":"Search in `+server+`"}`)
	default:
		return call("connect_server", `{"server":"`+server+`"}`)
	}
}

func TestOnDemand_CheckSuggestsItForSeveralOptionalLogins(t *testing.T) {
	t.Parallel()
	a := newAssistant(t)
	omits(t, a.run(0, "check"), "warning")
	contains(t, a.run(0, "tools"), "notion is not connected: it needs a login", "github is not connected: it needs a secret")
	a.edit("agent.yaml", "on_demand: true, description: Code", "optional: true, description: Code")
	a.edit("agent.yaml", "on_demand: true, description: Pages", "optional: true, description: Pages")
	omits(t, a.run(0, "check"), "on_demand")
	a.edit("agent.yaml", "on_demand", "optional")
	contains(t, a.run(0, "check"), "servers notion, linear; set on_demand: true")
	a.edit("agent.yaml", "optional: true", "optional: false")
	omits(t, a.run(0, "check"), "on_demand")
}

func TestOnDemand_IsDeclinedWithoutTerminal(t *testing.T) {
	t.Parallel()
	a := newAssistant(t)
	_, command, _ := strings.Cut(a.run(3, "run", "--input", "Search in Notion"), "or decline with: runtime ")
	args := strings.Fields(command)
	a.run(0, args...)
	contains(t, a.run(0, "runs", "resume", args[2]), "I will do without notion.")
	a.stdin = "Search in Linear\nHello\n"
	contains(t, a.run(0, "chat"), "I will do without linear.", "That needs no server.")
}

func TestOnDemand_GuideWorksInBrowser(t *testing.T) {
	t.Parallel()
	chromium := browser.Start(t)
	page := chromium.Open(t, browser.Look{})
	a := newAssistant(t)
	contains(t, a.guide, "*Chat*", "Find the travel policy in Notion", "*Connect*", "List my issues in Linear", "*Not now*", "*Connections*", "*Disconnect*")
	a.env = append(a.env, fmt.Sprint("PSYCH_PORT=", testenv.ReservePort(t, "127.0.0.1").Port()))
	origin, _ := a.serve()
	step := func(name, script string) {
		t.Helper()
		given := map[string]string{
			"helpers":     testenv.Path("console", "testdata", "helpers.js"),
			"url":         origin + "/console/",
			"token":       a.token,
			"name":        name,
			"screenshots": *screenshots,
		}
		page.Do(`const { capture, follow, press, say, sayNow, see } = await import(given.helpers);`+script+`await capture(page, given, given.name);`, given, nil)
		for _, violation := range page.Violations() {
			t.Errorf("%s: %+v", name, violation)
		}
	}
	const signIn = `
		page.setDefaultTimeout(60_000);
		await page.goto(given.url);
		await page.getByLabel("Token").fill(given.token);
		await page.keyboard.press("Enter");
	`
	step("asked", signIn+`
		await follow(page, "Chat");
		await say(page, "Find the travel policy in Notion");
		await see(page, "Connect notion?");
	`)
	if n := len(a.notion.Requests(mcptest.Any)) + len(a.issuer.Requests(mcptest.Any)); n > 0 {
		t.Errorf("%d requests were sent before the user agreed", n)
	}
	step("declined", `
		await press(page, "Connect");
		await see(page, "notion is connected.");
		await see(page, "The policy says: Take the train.");
		await say(page, "List my issues in Linear");
		await press(page, "Not now");
		await see(page, "I will do without linear.");
		await page.locator(".call", { hasText: "Connect linear" }).getByText("declined").waitFor();
	`)
	step("connections", `
		await press(page, "Connections");
		await page.getByRole("button", { name: "Disconnect notion" }).waitFor();
		await see(page, "needs a key");
		await assertAbsent(page.getByRole("button", { name: "Connect github" }), "a server without a login has a button");
	`)
	step("wrote-again", `
		await press(page, "Disconnect notion");
		await page.getByRole("button", { name: "Connect notion", exact: true }).waitFor();
		await press(page, "Close");
		await say(page, "Find the holidays in Notion");
		await see(page, "Connect notion?");
		await say(page, "Or the calendar in Notion");
		await page.locator(".exchange", { hasText: "Or the calendar" }).getByText("Connect notion?").waitFor();
		await say(page, "Never mind");
		await see(page, "That needs no server.");
		await page.getByRole("button", { name: "Not now" }).waitFor({ state: "detached" });
	`)
	contains(t, fetch(t, origin+"/v1/grants", a.token, ""), `"grants":[]`)
	if n := len(a.linear.Requests(mcptest.Any)) + len(a.github.Requests(mcptest.Any)); n > 0 {
		t.Errorf("the unconnected servers received %d requests", n)
	}
	step("phone", `
		await page.setViewportSize({ width: 375, height: 700 });
		await press(page, "Connections");
		await press(page, "Connect linear");
		await see(page, "linear is connected.");
		await press(page, "Connections");
		await page.getByRole("button", { name: "Disconnect linear" }).waitFor();
	`)

	// A colleague does not share that login, and needs no role to decline.
	a.token = printedToken.FindString(a.run(0, "token", "--scope", "local/bob", "--into", "tokens.yaml"))
	page = chromium.Open(t, browser.Look{Width: 375, Dark: true})
	step("colleague", signIn+`
		await say(page, "List my issues in Linear");
		await press(page, "Not now");
		await see(page, "I will do without linear.");
	`)

	// A message that is queued before the agent asks does not decline.
	a.holdModel.Lock()
	release := sync.OnceFunc(a.holdModel.Unlock)
	defer release()
	step("queued", `
		await say(page, "Find the holidays in Notion");
		await page.locator(".exchange", { hasText: "Find the holidays" }).waitFor();
		await sayNow(page, "Queue", "Never mind");
		await page.locator(".exchange", { hasText: "Never mind" }).waitFor();
	`)
	release()
	step("queued-answered", `
		await see(page, "Your next message is answered once you choose Connect or Not now.");
		await press(page, "Not now");
		await see(page, "That needs no server.");
	`)
}
