// Scenarios for truth_test.go. Each makes a statement on the page untrue, and checks what the page says then.
import assert from "node:assert/strict";
import { openChat, request, seeCalls, seeIdle, seeReceived, sending } from "./chatting.js";
import {
  assertAbsent, assertLacks, capture, click, messageBox, post, press, say, sayNow, see, seeCount, seeEqual, seeGoodLayout, seeText, seeTexts, seeValue, submit,
  visit,
} from "./helpers.js";
import { poll } from "./layout.js";

/** @import { Page, Route } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const hangAndNote = "bank__hang {} && bank__note {}";

/** @param {number} order */
const pay = (order) => `bank__pay {"order":${order},"amount":1}`;

/** @param {Page} page */
const bar = (page) => page.locator(".notification");

/** @param {Page} page @param {string} token @param {"PUT" | "DELETE"} method @param {string} route @param {object} [data] */
async function send(page, token, method, route, data) {
  const response = await page.request.fetch(new URL("/v1" + route, page.url()).href, { method, data, headers: { Authorization: "Bearer " + token } });
  assert.ok(response.ok(), await response.text());
}

/** @type {Scenario} */
export async function overtakeUpload(page, { gate }) {
  await openChat(page, "cho", "bank", hangAndNote);
  await seeCalls(page, ["Hangrunning", "Notequeued"]);
  /** @type {Route[]} */
  const uploads = [];
  await page.route("**/messages", (route) => (route.request().postDataJSON().attachments.length > 0 ? void uploads.push(route) : route.continue()));
  await page.locator(".composer [type=file]").setInputFiles({ name: "receipt.txt", mimeType: "text/plain", buffer: Buffer.from("tea") });
  await say(page, "my receipt");
  await see(page, "The agent is still working, and has not received this message.");
  await seeGoodLayout(page);
  await say(page, "stop");
  await seeReceived(page, "cho", [[hangAndNote, "stop"]]);

  // The failure of the upload holds nothing up either.
  await uploads[0].abort();
  await see(page, "The upload was interrupted");
  await say(page, "really");
  await seeReceived(page, "cho", [[hangAndNote, "stop", "really"]]);
  await page.request.get(gate);
  await seeIdle(page);
  await assertAbsent(page.getByText("The agent is still working"));
  await page.unrouteAll();
  await press(page, "Try again to send");
  await seeCount(sending(page), 0);
  await seeTexts(page.locator(".message.user .verbatim"), [hangAndNote, "stop", "really", "my receipt"]);
}

/** @type {Scenario} */
export async function queueWhileWorking(page) {
  await openChat(page, "cho", "bank", hangAndNote);
  await seeCalls(page, ["Hangrunning", "Notequeued"]);
  await sayNow(page, "Queue", "stop");
  await page.locator(".messages").getByText("The agent is still working, and has not received this message.").waitFor();
}

/** @type {Scenario} */
export async function stopBesideMessage(page) {
  await press(page, "Stop it now");
  await seeCalls(page, ["Hangunknown", "Notenot sent"]);
  await assertAbsent(page.locator(".call .badge.bad").getByText("not sent"));
  await assertAbsent(page.getByText("The agent is still working"));
  await page.getByRole("link", { name: "Trace" }).first().click();
  await page.locator(".page-head").getByText("cancelled, unknown write").waitFor();
  await page.locator("button.span").getByText("not sent").waitFor();
  await assertLacks(page.locator("main"), /aborted|stopped|refused/);
}

/** @type {Scenario} */
export async function loseEditedCards(page) {
  const runs = [];
  for (const order of [1, 2, 3]) runs.push(await post(page, "ann", "/runs", { spec: "bank", input: pay(order), wait: true }));
  await visit(page, "waiting");
  await seeCount(page.getByRole("article"), 3);
  await press(page, "Approve");
  await seeText(bar(page), "bank__pay is approved. Arguments: order: 1, amount: 1.");
  await seeCount(page.getByRole("article"), 2);

  await press(page, "Edit");
  await page.getByRole("textbox", { name: "amount" }).fill("2");
  await post(page, "ada", `/runs/${runs[1].run_id}/approve`, { call_id: "call", wait: true });
  await seeText(bar(page), "ada has already approved bank__pay. What you had entered for bank__pay was not sent. Arguments: order: 2, amount: 1.");

  await press(page, "Edit");
  await post(page, "ann", `/runs/${runs[2].run_id}/cancel`, {});
  await seeText(bar(page), /^ann has cancelled the Run\. .*order: 3/);
}

/** @type {Scenario} */
export async function giveSeriesAfterDenial(page) {
  const run = await post(page, "ann", "/runs", { spec: "bank", input: [1, 2, 3, 4, 5].map(pay).join(" && "), wait: true });
  await post(page, "ann", "/runs", { spec: "bank", input: pay(6), wait: true });
  await visit(page, "waiting");
  await seeCount(page.getByRole("article"), 6);
  await seeCount(page.locator("article .loading"), 0);
  await assertAbsent(page.getByText("An earlier call of this response was denied."));
  await press(page, "Deny");
  await seeCount(page.getByText("With a series, up to 3 other waiting calls of this tool will be refused"), 4);

  const card = page.getByRole("article").first();
  await card.getByLabel("Also approve this tool's next calls").check();
  await card.getByLabel("Number of calls").selectOption("5");
  await press(page, "Edit");
  await card.getByText("covers only this call, and starts no series").waitFor();
  await press(page, "Cancel");
  await seeValue(card.getByLabel("Number of calls"), "5");
  await click(card.getByRole("button", { name: "Approve", exact: true }));
  await seeEqual(async () => (await (await request(page, "ann", "/runs/" + run.run_id)).json()).status, "completed");
  await seeCount(page.locator(".all-series ~ article"), 1); // the series in force precede the cards
}

/** @type {Scenario} */
export async function answerInBoxAndDelete(page) {
  await openChat(page, "ann", "sales", "crm__contacts {}");
  await page.getByRole("button", { name: "Authorize" }).waitFor();
  await assertAbsent(page.locator(".call").getByText("running"));

  const run = await openChat(page, "ann", "asker", 'ask_user {"question":"Which size?"}');
  await see(page, "Question from asker");
  await say(page, "large");
  await seeIdle(page);
  await seeTexts(page.locator(".message.bot .verbatim"), ["Which size?"]);
  await seeCalls(page, ["Ask userfollowed by a message"]);

  await send(page, "ann", "DELETE", "/conversations/" + run.run_id);
  await say(page, "and blue");
  await see(page, "This conversation has been deleted");
  await seeText(page.getByLabel("Your unsent message"), "and blue");
  await assertAbsent(messageBox(page).or(page.locator(".error")));
}

const yearly = { spec: "digest", input: "Summarize the year", cron: "0 0 1 1 *", time_zone: "UTC" };

/** @type {Scenario} */
export async function editChangedSchedule(page) {
  const { id } = Object(await post(page, "ada", "/schedules", yearly));
  await visit(page, "schedules");
  await press(page, "Edit " + id);
  await page.getByRole("textbox", { name: "Cron" }).waitFor();
  await send(page, "ada", "PUT", "/schedules/" + id, { ...yearly, input: "A colleague's text" });
  await submit(page, "Save", { Cron: "0 8 2 1 *" });
  await page.getByLabel("Changes since you opened it").getByText("A colleague's text").waitFor();
  assert.equal((await (await request(page, "ada", "/schedules/" + id)).json()).cron, yearly.cron);
  await page.getByLabel("Replace the changed schedule").check();
  await submit(page, "Save");
  await page.getByRole("row", { name: yearly.input }).getByText("0 8 2 1 *").waitFor();
}

/** @type {Scenario} */
export async function deleteAgentOfSchedule(page) {
  await post(page, "ann", "/schedules", { ...yearly, spec: "support", input: "Unaffected" });
  await visit(page, "agent/digest");
  await press(page, "Delete digest");
  await seeTexts(page.getByLabel("Affected schedules").getByRole("listitem"), ["digest for acme/ada, “Summarize the year”"]);
  await submit(page, "Delete");
  await seeText(bar(page), "Deleted digest for acme.");
  await visit(page, "schedules");
  const row = page.getByRole("row", { name: yearly.input });
  await row.getByText("cannot run").waitFor();
  await assertLacks(row, /active|Jan 2/);
  await page.getByRole("row", { name: "Unaffected" }).getByText("active").waitFor();
}

/** @type {Scenario} */
export async function revokeTokenOfSchedule(page) {
  const { token } = Object(await post(page, "ada", "/tenants/acme/tokens", { name: "nightly", principal: "bot" }));
  await post(page, token, "/schedules", { ...yearly, spec: "support", input: "By the bot" });
  await visit(page, "tokens");
  await press(page, "Revoke nightly");
  await seeTexts(page.getByLabel("Affected schedules").getByRole("listitem"), ["support for acme/bot, “By the bot”"]);
  await submit(page, "Revoke");
  await seeText(bar(page), /^Revoked the token nightly/);
  await visit(page, "schedules");
  await page.getByRole("row", { name: "By the bot" }).getByText("revoked").waitFor();
}

/** @type {Scenario} */
export async function missSecret(page) {
  await post(page, "ann", "/runs", { spec: "keyed", input: "hello", wait: true });
  await visit(page, "overview");
  await see(page, /the secret "?vault_key"? is missing for acme.ann/);
  await visit(page, "servers");
  await press(page, "Test vault");
  await see(page, "Add it under Administration, Secrets");
  assert.deepEqual((await (await request(page, "sam", "/connections")).json()).connections, [], "a user must not see the failures of others");
  await visit(page, "supervision");
  await press(page, "Forget vault for acme/ada");
  await submit(page, "Forget");
  await seeCount(page.locator(".connection"), 1);
  await send(page, "ada", "PUT", "/tenants/acme/secrets/vault_key", { value: "open sesame" });
  await visit(page, "overview");
  await see(page, "No server is known to be failing.");
}

/** @type {Scenario} */
export async function testThenFailForAnother(page) {
  await visit(page, "servers");
  await press(page, "Test shop");
  await see(page, "The server is reachable");
  await page.getByText("connected", { exact: true }).first().waitFor();
  const { connections: [own] } = await (await request(page, "cho", "/connections")).json();
  for (const [offsetMS, successes] of [[-1000, 1], [1000, 0]]) {
    const checkedAt = new Date(Date.parse(own.checked_at) + offsetMS).toISOString();
    const failed = { ...own, id: "other", scope: { tenant: "acme", principal: "ann" }, failing: true, last_error: `down ${offsetMS}`, checked_at: checkedAt };
    await page.route(/\/connections$/, (route) => route.fulfill({ json: { connections: [own, failed] } }));
    await poll(page);
    await see(page, failed.last_error);
    await seeCount(page.getByText("The server is reachable"), successes);
  }
}

/** @type {Scenario} */
export async function openNamesake(page) {
  for (const tenant of ["acme", "globex"]) {
    await send(page, "oda", "PUT", "/specs/helper?tenant=" + tenant, { name: "helper", instructions: tenant, model: { model: "gpt-5" } });
  }
  await post(page, "ann", "/runs", { spec: "helper", input: "hello", wait: true });
  await visit(page, "agent/helper?owner=acme&tab=versions");
  await page.getByLabel("Versions of helper").waitFor();
  await visit(page, "agent/helper?owner=globex&tab=versions");
  await see(page, "The agent did not run in this period.");
  await visit(page, "agent/helper?owner=globex&tab=runs");
  await seeEqual(() => page.getByRole("link", { name: "All of its Runs" }).getAttribute("href"), "#/runs?tenant=globex&spec=helper");
  await visit(page, "agent/helper?owner=globex");
  await seeValue(page.getByLabel("Try it in the tenant"), "globex");
  await visit(page, "tokens?tenant=globex");
  await press(page, "Create token");
  await page.getByRole("dialog").getByText("For the tenant globex.").waitFor();
}

/** @type {Scenario} */
export async function fillTables(page, given) {
  const name = "quarterly_reconciliation_".repeat(3).slice(0, 60);
  const servers = [1, 2, 3].map((n) => ({ name: `accounts_receivable_${n}`, url: new URL("/none", page.url()).href, optional: true }));
  await send(page, "oda", "PUT", `/specs/${name}?tenant=acme`, { name, description: name.repeat(3), model: { model: "gpt-5" }, mcp_servers: servers });
  await send(page, "oda", "PUT", `/tenants/${name}`, { specs: ["*"] });
  await send(page, "oda", "PUT", `/tenants/${name}/secrets/${name}?principal=${name}`, { value: "x" });
  await post(page, "oda", `/tenants/${name}/tokens`, { name, principal: name, roles: ["admin", "operator"] });
  for (const token of ["oda", "long"]) {
    await post(page, token, "/runs", { spec: name, input: name.repeat(3), wait: true });
    const schedule = { spec: name, input: name.repeat(2), cron: "0,15,30,45 8-12,14-18 1 jan-mar,oct-dec *", time_zone: "America/Argentina/ComodRivadavia" };
    await post(page, token, "/schedules", schedule);
  }
  const routes = ["schedules", "runs", "conversations", "agents?tenant=acme", `agent/${name}?owner=acme&tab=versions`, "usage", "tenants", "tokens", "secrets", "audit"];
  for (const route of routes) {
    await visit(page, route);
    await page.reload();
    await page.locator(".table").first().waitFor({ state: "attached" });
    await seeCount(page.locator(".loading"), 0);
    await capture(page, given, "long-" + route.split(/\W/)[0]);
    const tooWide = () => page.locator(".table").evaluateAll((all) => all.filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.ariaLabel));
    await seeEqual(tooWide, [], `a table of ${route} is too wide`);
    await seeGoodLayout(page, route);
  }
}
