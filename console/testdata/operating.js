// Scenarios for operating_test.go and supervision_test.go.
import assert from "node:assert/strict";
import { assertAbsent, assertCount, editor, follow, post, press, say, see, seeRows, seeValue, setClock, submit, visit, write } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/**
 * Sends a request as another tab would. A write replaces whatever is stored.
 * @param {Page} page @param {string} token @param {string} method @param {string} route @param {string} [data] @param {string} [type]
 */
async function send(page, token, method, route, data, type = "application/json") {
  const url = new URL("/v1" + route, page.url()).href;
  const headers = { Authorization: "Bearer " + token, "Content-Type": type };
  const { etag } = (await page.request.get(url, { headers })).headers();
  const response = await page.request.fetch(url, { method, data, headers: { ...headers, ...(etag && method !== "GET" && { "If-Match": etag }) } });
  assert.ok(response.ok(), await response.text());
  return response;
}

/** @param {Page} page @param {string} token */
async function signIn(page, token) {
  await page.getByLabel("Token").fill(token);
  await press(page, "Sign in");
}

/** @param {Page} page */
const seeClosed = (page) => page.getByRole("dialog").waitFor({ state: "detached" });

/** @param {Page} page */
const shopRow = (page) => page.locator(".panel").filter({ has: page.getByRole("heading", { name: "support" }) }).getByRole("listitem");

/** @type {Scenario} */
export async function testShop(page, { badge }) {
  await visit(page, "servers");
  await Promise.all([page.waitForResponse("**/probe"), shopRow(page).getByRole("button", { name: "Test shop" }).click()]);
  await shopRow(page).getByText(badge, { exact: true }).waitFor();
  await shopRow(page).getByText(badge === "failing" ? "connected" : "failing", { exact: true }).waitFor({ state: "detached" });
}

/** @type {Scenario} */
export async function seeOutage(page) {
  for (const route of ["overview", "servers"]) {
    await visit(page, route);
    await page.getByRole("heading", { name: route, level: 1 }).waitFor();
    await see(page, "Failing for acme (2 users), globex/bob");
  }
}

/** @type {Scenario} */
export async function seeRecovery(page) {
  for (const route of ["overview", "overview?tenant=globex"]) {
    await visit(page, route);
    await page.reload();
    await see(page, "No server is known to be failing.");
  }
  await visit(page, "supervision?tenant=globex");
  await see(page, "Earlier error:");
}

/**
 * The server has responded only to acme since it failed. A user of globex must not learn that another tenant uses it.
 * @type {Scenario}
 */
export async function seeOnlyOwnTenant(page, { approver }) {
  await press(page, "Sign out");
  await signIn(page, approver);
  await follow(page, "Overview");
  await see(page, "Failing for globex/bob");
  assert.doesNotMatch(await (await send(page, approver, "GET", "/connections")).text(), /acme/);
}

/** @type {Scenario} */
export async function correctSecret(page) {
  await visit(page, "overview");
  await see(page, "Failing for acme/ann");
  await visit(page, "secrets");
  await press(page, "Replace billing-key");
  await submit(page, "Save", { Value: "right" });
  await page.getByRole("cell", { name: "tenant", exact: true }).waitFor();
  await seeClosed(page);
  await visit(page, "overview");
  await see(page, "No server is known to be failing.");
  await visit(page, "servers");
  await press(page, "Test billing");
  await see(page, "The server is reachable");
}

/** @type {Scenario} */
export async function takeOverSecret(page) {
  const warning = "These agents of acme will fail whenever they need it: biller.";
  await visit(page, "servers");
  await press(page, "Test billing");
  const row = page.getByRole("listitem").filter({ hasText: "billing" });
  await row.getByText("connected", { exact: true }).waitFor();

  await visit(page, "secrets?tenant=acme");
  await press(page, "Add secret");
  await submit(page, "Save", { Name: "billing-key", User: "ann", Value: "right" });
  await see(page, warning);
  page.once("dialog", (question) => question.accept());
  await press(page, "Close");

  await press(page, "Replace billing-key");
  await see(page, warning);
  await page.getByLabel("Save it anyway").check();
  await submit(page, "Save", { Value: "right" });
  await page.getByRole("cell", { name: "operator Not available to biller" }).waitFor();
  await seeRows(page, 1);

  // This test fails before it reaches the connection, which is still open.
  await visit(page, "servers");
  await row.getByText("connected", { exact: true }).waitFor();
  await press(page, "Test billing");
  await see(page, "belongs to the operator");
  await row.getByText("failing", { exact: true }).waitFor();
}

/** @type {Scenario} */
export async function viewOverviewAsAdmin(page) {
  for (const [route, items] of [["runs", "Runs"], ["conversations", "conversations"], ["supervision", "connections"]]) {
    await visit(page, route);
    await see(page, `Only your own ${items}.`);
  }
  await visit(page, "overview");
  for (const shown of ["€0.11", "None of your own connections is failing.", "None of your own Runs has failed.", "None of your own Runs waits"]) {
    await see(page, shown);
  }
  await assertAbsent(page.getByText(/No server is known to be failing|No Run has/));
}

/** @type {Scenario} */
export async function changeUser(page) {
  await visit(page, "runs?tenant=globex");
  await press(page, "Sign out");
  await signIn(page, "ada…");
  await see(page, 'This is not a token, because it contains "…".');
  await signIn(page, "\ufeffa\u200bda\u2060 ");
  await page.getByRole("heading", { name: "Overview", exact: true }).waitFor();
  assert.doesNotMatch(page.url(), /globex/);

  await visit(page, "runs?tenant=globex");
  await see(page, "only an operator can see");
  await follow(page, "Schedules");
  await see(page, "There are no schedules.");
}

/** @type {Scenario} */
export async function mistypeTenant(page) {
  await visit(page, "tokens");
  await press(page, "Create token");
  await page.getByRole("dialog").getByLabel("Tenant").fill("acmee");
  await submit(page, "Create", { Name: "ci", User: "deploy" });
  await see(page, "No tenant named acmee has a policy");
  await submit(page, "Create"); // a second click is no confirmation
  assert.deepEqual((await (await send(page, "oda", "GET", "/tenants/acmee/tokens")).json()).tokens, []);
  await page.getByLabel("Create the token anyway").check();
  await submit(page, "Create");
  await see(page, "Copy the token now.");
  await press(page, "Close");
  await page.getByRole("row", { name: "ci acmee deploy" }).waitFor();
}

/** @type {Scenario} */
export async function listAllSchedules(page, { bob }) {
  await post(page, bob, "/schedules", { spec: "support", input: "hello", cron: "0 0 1 1 *" });
  await visit(page, "schedules");
  await see(page, "globex/bob");
  await visit(page, "schedules?tenant=globex");
  await page.getByRole("cell", { name: "bob", exact: true }).waitFor();
  await press(page, "New schedule");
  await see(page, "This schedule is for the tenant acme.");
  await see(page, "It will not be a schedule of globex.");
  await page.getByRole("combobox", { name: "Spec" }).selectOption("support");
  await page.getByRole("combobox", { name: "Overlap" }).selectOption("allow");
  await page.route("**/v1/schedules", async (route) => {
    await route.fetch();
    await route.abort();
  }, { times: 1 });
  await Promise.all([page.waitForEvent("requestfailed", (request) => request.method() === "POST"), submit(page, "Save", { Input: "hello", Cron: "0 0 1 1 *" })]);
  await submit(page, "Save");
  await seeClosed(page);
  await visit(page, "schedules");
  await page.getByRole("cell", { name: "globex/bob" }).waitFor();
  await seeRows(page, 2);
}

/** @type {Scenario} */
export async function listWithCustomStore(page) {
  await page.route((url) => url.searchParams.get("tenant") === "*", (route) => route.fulfill({ status: 400, json: {} }));
  await page.reload();
  await see(page, "Only the schedules of acme are shown");
  await seeRows(page, 1);
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await seeRows(page, 2);
}

/** @type {Scenario} */
export async function runNowTwice(page) {
  const countRuns = async () => (await (await send(page, "oda", "GET", "/schedules")).json()).schedules[0].recent.length;
  await setClock(page, 0);
  await press(page, /^Run now/);
  await see(page, "Started a Run of");
  await press(page, /^Run now/);
  await see(page, "The Run has already started.");
  assert.equal(await countRuns(), 1);
  await setClock(page, 60_000);
  await press(page, /^Run now/);
  await see(page, "Started a Run of");
  assert.equal(await countRuns(), 2);

  // Resume takes the place of Pause, and gets the second click of a double click.
  const row = page.getByRole("row").filter({ hasText: "acme/oda" });
  await row.getByRole("button", { name: "Pause" }).click();
  await row.getByRole("button", { name: "Resume" }).dispatchEvent("click", { detail: 2 });
  await page.waitForResponse("**/v1/schedules?*");
  assert.equal((await (await send(page, "oda", "GET", "/schedules")).json()).schedules[0].status, "paused");
}

/** @type {Scenario} */
export async function keepEditOfDeletedSchedule(page) {
  await press(page, /^Edit sch_/);
  const input = page.getByRole("textbox", { name: "Input" });
  await input.fill("a long text");
  const [{ id }] = (await (await send(page, "oda", "GET", "/schedules")).json()).schedules;
  await send(page, "oda", "DELETE", "/schedules/" + id);
  await page.waitForRequest("**/v1/schedules?*");
  await page.waitForRequest("**/v1/schedules?*"); // the previous response has been shown
  await seeValue(input, "a long text");
  page.once("dialog", (question) => question.accept());
  await press(page, "Close");
}

/** @type {Scenario} */
export async function actForAnyName(page, { delegate }) {
  await press(page, "Sign out");
  await signIn(page, delegate);
  await page.locator(".shell").waitFor();
  await visit(page, "schedules");
  await page.getByRole("textbox", { name: "User" }).waitFor();
  await visit(page, "memory?user=" + encodeURIComponent("李明"));
  await see(page, "No agent has saved anything.");
}

/** @type {Scenario} */
export async function readChatError(page, { want }) {
  await visit(page, "runs");
  await page.getByRole("heading", { name: "Runs", exact: true }).waitFor();
  await visit(page, "chat?agent=support");
  await say(page, "hello");
  await page.getByRole("alert").getByText(want).waitFor();
}

/** @type {Scenario} */
export async function publishUnpriced(page) {
  await visit(page, "agent");
  await write(editor(page), "name: desk\nmodel: m1\n");
  await press(page, "Publish desk");
  await page.getByRole("dialog").getByText('model "m1" has no price, so the budget of tenant "acme" makes every request to it fail').waitFor();
  await press(page, "Close");
  await write(editor(page), "name: desk\nmodel: other\n");
  await page.getByText("has no price").waitFor({ state: "detached" });
}

/** @type {Scenario} */
export async function savePolicyAfterConflict(page) {
  await visit(page, "tenants");
  await press(page, "Edit globex");
  await write(page.getByRole("textbox", { name: "Policy" }), "specs: [sales]");
  await send(page, "oda", "PUT", "/tenants/globex", '{"specs": ["archive"]}');
  await submit(page, "Save");
  await page.getByRole("group", { name: "Changes since you opened it" }).getByText("archive").waitFor();
  await page.getByLabel("Replace the changed policy").check();
  await submit(page, "Save");
  await seeClosed(page);
}

/** @type {Scenario} */
export async function saveMemoryAfterConflict(page) {
  await visit(page, "memory");
  await press(page, "Open MEMORY.md");
  await page.getByRole("textbox", { name: "Content" }).fill("Likes coffee.");
  await send(page, "oda", "PUT", "/memory/support/MEMORY.md", "Likes cocoa.", "text/plain");
  await submit(page, "Save");
  await see(page, "+ Likes cocoa.");
  await page.getByLabel("Replace the changed file").check();
  await submit(page, "Save");
  await seeClosed(page);
  assert.equal(await (await send(page, "oda", "GET", "/memory/support/MEMORY.md")).text(), "Likes coffee.");
}

/** @type {Scenario} */
export async function editShorthandAndName(page) {
  await visit(page, "agent/desk");
  await write(editor(page), "name: desk\nmodel: m1\ninstructions: Be kind.\n");
  await press(page, "Publish desk");
  const dialog = page.getByRole("dialog");
  await dialog.getByText("+ instructions: Be kind.").waitFor();
  await assertCount(dialog.locator(".diff-line:is(.added, .removed)"), 1);
  await press(page, "Close");

  await write(editor(page), "name: helpdesk\nmodel: m1\n");
  await press(page, "Publish helpdesk");
  await dialog.getByText("This does not rename desk. It publishes a second agent, helpdesk").waitFor();
  await submit(page, "Publish as a new agent");
  await page.getByRole("heading", { name: "helpdesk", level: 1 }).waitFor();
}
