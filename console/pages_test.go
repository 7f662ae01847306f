package console_test

import (
	"slices"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// An unreachable server shows the same error message that a Run would get.
func TestServers_ShowConnectionError(t *testing.T) {
	s := newFixture(t)
	s.signIn("ann", drive.Look{}).Do(`
		await page.getByRole("link", { name: "Servers" }).click();
		await page.getByRole("button", { name: "Test old" }).click();
		await page.getByRole("status").getByText('the server "old" could not be reached: the connection was refused').waitFor();
		await page.getByRole("button", { name: "Test shop" }).first().click();
		await page.getByText("The server is reachable and has 4 tools.").waitFor();
		await page.getByRole("link", { name: "View tools" }).first().click();
		await page.getByText("3 tools excluded").waitFor();
		await page.getByRole("alert").getByText('the server "old" could not be reached').waitFor();
		await page.getByRole("listitem").filter({ hasText: "shop__drop" }).getByText("The Spec does not allow it.").waitFor();
		await page.getByText("1 tool offered").waitFor();
	`, nil, nil)
}

// A tool's result is shown as text even if it contains markup, and invisible characters are revealed.
func TestTimeline_ShowsToolResultAsText(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	id := s.start("ann", "support", "shop__paint {}")
	const want = `<img src=x onerror="document.title='mine'"><b id="forged">bold</b> evilU+202Etxt.exeU+0007`
	s.signIn("ann", drive.Look{}).Do(`
		await page.goto(given.url + "#/run/" + given.id);
		await page.getByText("I read:").waitFor();
		await page.getByRole("button", { name: "shop__paint" }).click();
		const result = page.getByRole("group", { name: "Result of shop__paint" });
		await seeEqual(() => result.innerText(), given.want);
		await assertAbsent(page.locator("#forged, main img"));
		if (await page.title() === "mine") throw new Error("the result's script has run");
	`, object{"url": s.url, "id": id, "want": want}, nil)
}

func TestTimeline_CollapsesProgramCalls(t *testing.T) {
	s := newFixture(t)
	id := s.start("ann", "support", `run_code {"code":"[await shop__find() for i in range(3)]"}`)
	s.signIn("ann", drive.Look{}).Do(`
		await page.goto(given.url + "#/run/" + given.id);
		const program = page.getByRole("listitem").filter({ hasText: "run_code" }).filter({ hasText: "3 calls from this program" });
		const call = program.getByText("shop__find", { exact: true }).first();
		await program.waitFor();
		await assertAbsent(call.filter({ visible: true }), "the calls are not folded");
		await program.getByRole("button", { name: "run_code" }).click();
		await call.waitFor();
	`, object{"url": s.url, "id": id}, nil)
}

// A timeline whose stream is interrupted resumes without missing or repeating a record.
func TestTimeline_ResumesInterruptedStream(t *testing.T) {
	s := newFixture(t)
	id := s.start("ann", "support", "shop__find {}")
	var from []string
	s.signIn("ann", drive.Look{}).Do(`
		const from = [];
		await page.route("**/events", async (route) => {
			from.push(route.request().headers()["last-event-id"] ?? "");
			if (from.length > 1) return route.continue();
			const response = await route.fetch();
			const events = (await response.text()).split("\n\n").filter((event) => event.startsWith("id:"));
			await route.fulfill({ response, body: events.slice(0, 4).join("\n\n") + "\n\n" + events[4].slice(0, 20) });
		});
		await page.goto(given.url + "#/run/" + given.id);
		await page.getByText("I read: a teapot").waitFor();
		const kinds = () => page.locator(".waterfall li:not([data-kind=gap])").evaluateAll((all) => all.map((one) => one.dataset.kind));
		await seeEqual(kinds, ["model", "tool", "model"]);
		return from;
	`, object{"url": s.url, "id": id}, &from)
	if !slices.Equal(from, []string{"", "4"}) {
		t.Errorf("Last-Event-ID values: %q", from)
	}
}

// A double click starts only one Run, which is then followed up and cancelled.
func TestRuns_StartFollowUpAndCancel(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	s.signIn("ann", drive.Look{}).Do(`
		await page.getByText("There are no Runs yet.").waitFor();
		await page.getByRole("link", { name: "Chat" }).click();
		await page.getByRole("combobox", { name: "Agent" }).selectOption("support");
		await page.waitForURL(/agent=support/);
		await page.getByLabel("Message", { exact: true }).fill("hello");
		await page.getByRole("button", { name: "Send the message" }).dblclick();
		await page.getByRole("button", { name: "Regenerate" }).waitFor();
		await page.getByLabel("Message", { exact: true }).fill("shop__drop {}");
		await page.keyboard.press("Enter");
		await page.getByRole("article", { name: "shop__drop" }).waitFor();
		await page.getByRole("link", { name: "Trace" }).last().click();
		await page.getByRole("link", { name: "follows an earlier Run" }).waitFor();
		await page.getByRole("article", { name: "shop__drop" }).waitFor();
		await page.getByRole("button", { name: "Cancel Run" }).click();
		await page.getByText("ann cancelled the Run").waitFor();
		await page.getByRole("article").waitFor({ state: "detached" });
		await page.getByRole("link", { name: "Runs" }).click();
		await page.getByRole("cell", { name: "cancelled", exact: true }).waitFor();
		await assertCount(page.locator("tbody tr"), 2);
	`, nil, nil)
}

// A wrong token shows an error. A token is never stored in the URL or a cookie.
func TestSignIn_RejectsWrongTokenAndLeavesNoTrace(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	var left struct {
		URL     string
		Cookies []any
		Token   *string
	}
	s.browser.Open(t, drive.Look{}).Do(`
		await page.goto(given);
		await page.getByLabel("Token").fill("nobody");
		await page.getByRole("button", { name: "Sign in" }).click();
		await page.getByText("This token is not accepted.").waitFor();
		await page.getByLabel("Token").fill("ann");
		await page.getByRole("button", { name: "Sign in" }).click();
		await page.getByRole("button", { name: "Menu" }).waitFor();
		await page.reload();
		await page.getByRole("button", { name: "Menu" }).click();
		await page.getByText("acme/ann").waitFor();
		await page.getByRole("button", { name: "Sign out" }).click();
		await page.getByLabel("Token").waitFor();
		return { URL: page.url(), Cookies: await context.cookies(), Token: await page.evaluate(() => sessionStorage.getItem("psych.token")) };
	`, s.url, &left)
	if left.URL != s.url || len(left.Cookies) > 0 || left.Token != nil {
		t.Errorf("after signing out: %+v", left)
	}
}
