package console_test

import (
	"slices"
	"testing"

	psych "github.com/psych-systems/psych-go"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// A user authorizes a server in the console, and the waiting Run resumes.
func TestAuthorization_ConnectsServerAndResumesRun(t *testing.T) {
	s := newFixture(t)
	id := s.start("ann", "sales", "crm__contacts {}")
	page := s.signIn("ann", drive.Look{})
	page.Do(`
		await page.getByText("waiting for authorization").waitFor();
		await page.getByRole("link", { name: "Servers" }).click();
		await page.getByRole("button", { name: "Authorize crm" }).click();
		await page.getByText("crm is authorized. Waiting Runs have resumed.").waitFor();
		if (page.url() !== given.url + "#/servers") throw new Error("the callback query remains in " + page.url());
		const crm = page.getByRole("listitem").filter({ hasText: "crm" });
		await crm.getByText("connected", { exact: true }).waitFor();
		await crm.getByText("authorized", { exact: false }).first().waitFor();
		await page.getByRole("button", { name: "Test crm" }).click();
		await crm.getByText("The server is reachable and has 1 tool.").waitFor();
		await page.goto(given.url + "#/run/" + given.id);
		await page.getByText("I read: Ann and Bob").waitFor();
		await page.getByRole("link", { name: "Servers" }).click();
		await page.getByRole("button", { name: "Disconnect crm" }).click();
		await page.getByRole("dialog").getByRole("button", { name: "Disconnect", exact: true }).click();
		await crm.getByText("not connected yet").waitFor();
		await page.getByRole("button", { name: "Authorize crm" }).click();
		await page.getByText("crm is authorized.").waitFor();
		await crm.getByText("connected", { exact: true }).waitFor();
	`, object{"url": s.url, "id": id}, nil)
	if asked := len(s.authority.Requests(mcptest.AuthorizeEndpoint)); asked != 2 {
		t.Errorf("the page was opened %d times", asked)
	}
}

// A user has pressed Regenerate in another chat UI, so two Runs wait with the same request.
func TestAuthorization_ResumesAChatsRequestOnlyFromItsLink(t *testing.T) {
	s := newFixture(t)
	var statuses []string
	s.signIn("ann", drive.Look{}).Do(`
		const headers = { Authorization: "Bearer ann" };
		const data = { model: "sales", messages: [{ role: "user", content: "crm__contacts {}" }] };
		const ask = async () => (await page.request.post(given.api + "/v1/chat/completions", { headers, data })).headers()["psych-run"];
		const statusOf = async (run) => (await (await page.request.get(given.api + "/v1/runs/" + run, { headers })).json()).status;
		const left = await ask();
		const linked = await ask();
		await page.getByRole("link", { name: "Servers" }).click();
		await page.getByRole("button", { name: "Authorize crm" }).click();
		await page.getByText("crm is authorized.", { exact: true }).waitFor();
		const afterLogin = await statusOf(linked);
		await page.goto(given.url + "#/waiting/" + linked);
		await page.getByRole("button", { name: "Authorize" }).click();
		await page.getByText("crm is already authorized.").waitFor();
		await page.goto(given.url + "#/run/" + linked);
		await page.getByText("I read: Ann and Bob").waitFor();
		return [afterLogin, await statusOf(left)];
	`, object{"url": s.url, "api": s.apiURL}, &statuses)
	if !slices.Equal(statuses, []string{"suspended", "suspended"}) {
		t.Errorf("the linked Run after the login, and the other Run in the end, are %q", statuses)
	}
}

// A user has ignored the login in one chat, and asked again in another. A job waits for the same server.
func TestAuthorization_ContinuesOnlyItsOwnChat(t *testing.T) {
	s := newFixture(t)
	job := s.start("ann", "sales", "crm__contacts {}")
	var left string
	s.signIn("ann", drive.Look{}).Do(`
		const ask = async () => {
			await page.goto(given.url + "#/chat?agent=sales");
			await page.locator(".welcome").waitFor();
			await page.getByRole("textbox", { name: "Message" }).fill("crm__contacts {}");
			await page.keyboard.press("Enter");
			await page.getByRole("button", { name: "Authorize" }).waitFor();
			return page.url().split("/").at(-1);
		};
		const left = await ask();
		await ask();
		await page.getByRole("button", { name: "Authorize" }).click();
		await page.getByText("I read: Ann and Bob").first().waitFor();
		await page.goto(given.url + "#/run/" + given.job);
		await page.getByText("I read: Ann and Bob").first().waitFor();
		return left;
	`, object{"url": s.url, "job": job}, &left)
	result, err := s.runtime.Runs().Get(t.Context(), left)
	if err != nil || result.State != psych.StateSuspended {
		t.Errorf("the other chat is %s (%v)", result.State, err)
	}
	if calls := len(s.crm.Requests(mcptest.CallOf("contacts"))); calls != 2 {
		t.Errorf("the server has received %d calls, want those of the job and of one chat", calls)
	}
}

// A restart closes the connection, but the grant is still stored.
func TestAuthorization_IsShownWithoutAConnection(t *testing.T) {
	s := newFixture(t)
	page := s.signIn("ann", drive.Look{})
	page.Do(`
		await page.getByRole("link", { name: "Servers" }).click();
		await page.getByRole("button", { name: "Authorize crm" }).click();
		await page.getByText("crm is authorized.").waitFor();
	`, nil, nil)
	if _, err := s.runtime.Reconnect(t.Context(), ann.Scope, s.crm.URL()); err != nil {
		t.Fatal(err)
	}
	page.Do(`
		await page.reload();
		const crm = page.getByRole("listitem").filter({ hasText: "crm" });
		await crm.getByText("authorized", { exact: true }).waitFor();
		await crm.getByText("not connected yet").waitFor();
		await page.getByRole("button", { name: "Disconnect crm" }).click();
		await page.getByRole("dialog").getByRole("button", { name: "Disconnect", exact: true }).click();
		await crm.getByText("requires user authorization").waitFor();
	`, nil, nil)
	if grants, err := s.runtime.Grants(t.Context(), ann.Scope); err != nil || len(grants) > 0 {
		t.Errorf("the grants are %v, %v", grants, err)
	}
}

// A callback for a flow that this tab did not start shows an error and has no effect.
func TestAuthorization_IgnoresUnsolicitedCallback(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	s.signIn("ann", drive.Look{}).Do(`
		await page.goto(given + "?code=code-of-somebody-else&state=any");
		await page.getByText("This tab did not start that authorization.").waitFor();
		if (page.url().includes("code")) throw new Error("the code stays in the address");
	`, s.url, nil)
	if came := s.authority.Requests(mcptest.Any); len(came) > 0 {
		t.Errorf("the authorization server received %s", came[0].Path)
	}
}

func TestConnections_ExplainsThatARequiredLoginComesFirst(t *testing.T) {
	s := newFixture(t)
	sales := s.specs["sales"].Spec()
	notes := spec.Server{Name: "notes", URL: s.shop.URL(), OnDemand: true, OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode}}
	sales.MCPServers = append(sales.MCPServers, notes)
	version, err := spec.New(sales)
	if err != nil {
		t.Fatal(err)
	}
	s.specs["sales"] = version
	s.signIn("ann", drive.Look{}).Do(`
		await page.goto(given + "#/chat?agent=sales");
		await page.getByRole("button", { name: "Connections" }).click();
		await page.getByText("The agent first needs your login").waitFor();
		await assertAbsent(page.getByRole("dialog").getByRole("alert"), "the dialog shows an error");
		await page.getByText("Details", { exact: true }).click();
		await page.getByRole("dialog").locator("details").getByText("crm").waitFor();
		await page.keyboard.press("Escape");
		await page.getByRole("textbox", { name: "Message" }).fill("hello");
		await page.keyboard.press("Enter");
		await page.getByRole("button", { name: "Authorize" }).click();
		await page.getByText("crm is authorized.").waitFor();
		await page.getByRole("button", { name: "Connections" }).click();
		await page.getByRole("button", { name: "Connect notes" }).waitFor();
	`, s.url, nil)
}
