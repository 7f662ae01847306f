// Scenarios for states_test.go. They check that the pages show the true state of each call and series. Ann's Runs wait, and Cho decides.
import assert from "node:assert/strict";
import { assertCount, capture, eventually, post, press, see, seeCount, seeFinished, seeValue, visit } from "./helpers.js";
import { openList, poll } from "./layout.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {number} order */
const pay = (order) => `bank__pay {"order":${order}}`;

/** @param {Page} page @param {...string} calls */
const hold = (page, ...calls) => post(page, "ann", "/runs", { spec: "bank", input: calls.join(" && "), wait: true });

/** @param {Page} page @param {string} token @param {string} route */
async function get(page, token, route) {
  const response = await page.request.get(new URL("/v1" + route, page.url()).href, { headers: { Authorization: "Bearer " + token } });
  return response.json();
}

/** @param {Page} page @param {Run} run @param {string} status */
const awaitStatus = (page, run, status) => eventually(async () => assert.equal((await get(page, "ann", "/runs/" + run.run_id)).status, status));

/** @param {Page} page @param {Run} run */
async function openRun(page, run) {
  await visit(page, "run/" + run.run_id);
  await see(page, run.run_id);
}

/** @param {Page} page @param {string} name @param {string} note */
const seeStep = (page, name, note) => page.locator(".waterfall li").filter({ hasText: name }).getByText(note).first().waitFor();

/** @param {Page} page @param {number} order @param {string} status */
const seeRow = (page, order, status) => page.locator(".call", { hasText: `order: ${order}` }).getByText(status, { exact: true }).waitFor();

/** @param {Page} page */
const seriesList = (page) => page.getByRole("region", { name: "Series in force" });

/** @type {Scenario} */
export async function giveSeriesOnApprovals(page, given) {
  const run = await hold(page, pay(1));
  await visit(page, "waiting");
  await page.getByLabel("Also approve this tool's next calls").check();
  await seeValue(page.getByLabel("Number of calls"), "1");
  await page.getByLabel("Number of calls").selectOption("5");
  await press(page, "Approve");
  await seriesList(page).getByText("has approved up to 5 more calls").waitFor();
  await awaitStatus(page, run, "completed");

  // The follow-up takes the series over, and the list still has it once.
  await post(page, "ann", `/conversations/${run.run_id}/messages`, { input: pay(2), wait: true });
  await page.reload();
  await seriesList(page).getByText("has approved up to 4 more calls").waitFor();
  await assertCount(page.getByRole("button", { name: "End" }), 1);
  assert.deepEqual(await get(page, "eve", "/runs?series=true"), { runs: [] });
  await capture(page, given, "series-approvals");
}

/** @type {Scenario} */
export async function endSeriesOnBothPages(page, given) {
  const [heir] = (await get(page, "ann", "/runs?series=true")).runs;
  await press(page, "End");
  await page.getByText("has approved up to").waitFor({ state: "detached" });
  await openRun(page, heir);
  await seeStep(page, "Series taken over", "approved up to 5 more calls");
  await seeStep(page, "Series ended", "because the user or an approver ended it");
  await visit(page, "run/" + heir.conversation);
  await seeStep(page, "Series ended", "because the conversation continued in another Run");

  const run = await hold(page, pay(3));
  await post(page, "ada", `/runs/${run.run_id}/approve`, { series: { calls: 3 }, wait: true });
  await openRun(page, run);
  await seeStep(page, "Series began", "approved up to 3 more calls");
  await see(page, "has approved up to 3 more calls");
  await capture(page, given, "series-run");
  await press(page, "End");
  await seeStep(page, "Series ended", "because the user or an approver ended it");
  await page.getByText("has approved up to").first().waitFor({ state: "detached" });
}

/**
 * Opens a Run in which a series covers the order 2. That call waits behind a queued one, and that behind an undecided one.
 * @param {Page} page
 */
async function coverQueuedCall(page) {
  const run = await hold(page, pay(1), "bank__slow {}", "bank__note {}", pay(2));
  await post(page, "ada", `/runs/${run.run_id}/approve`, { call_id: "call", series: { calls: 5 }, wait: true });
  await openRun(page, run);
  await see(page, "Covered by a series, and waiting for this call. If you deny it, the writes among them are not sent: bank__pay");
  await seeRow(page, 2, "queued in a series");
  return run;
}

/** @type {Scenario} */
export async function denyBeforeCoveredCall(page, given) {
  await coverQueuedCall(page);
  await capture(page, given, "covered-call");
  await press(page, "Deny");
  await see(page, "The writes that waited for it and had no approval of their own are not sent either.");
  await seeFinished(page);
  await seeRow(page, 2, "refused");
  await assertCount(page.getByText("Not sent, because an earlier call of the same response was denied"), 2);
  await seeStep(page, "Waiting for approval", "which is checked again before it is sent");
}

/** @type {Scenario} */
export async function endBeforeCoveredCall(page, given) {
  await coverQueuedCall(page);
  await press(page, "End");
  await see(page, "Waiting for this call, and then for approval, because their series has ended: bank__pay");
  await seeRow(page, 2, "queued, and its series has ended");
  await page.request.get(given.gate);
  await press(page, "Approve");
  await page.getByRole("article", { name: "bank__pay" }).getByText("ended, because the user or an approver ended it").waitFor();
  await seeCount(page.locator(".call", { hasText: "order: 2" }), 0);
}

/** @type {Scenario} */
export async function waitAgain(page) {
  const old = await hold(page, `${pay(1)} then ${pay(4)}`);
  const partly = await hold(page, pay(5), pay(2));
  await hold(page, pay(3));
  /** @param {number[]} expected */
  const seeOrders = (expected) => eventually(async () => {
    const shown = await page.getByLabel("Arguments of bank__pay").allTextContents();
    assert.deepEqual(shown.map((json) => JSON.parse(json).order), expected);
  });
  await visit(page, "waiting");
  await seeOrders([1, 5, 2, 3]);
  await post(page, "ada", `/runs/${old.run_id}/deny`, { wait: true });
  // This Run is suspended again too, but its remaining wait is as old as before.
  await post(page, "ada", `/runs/${partly.run_id}/approve`, { call_id: "call", wait: true });
  await poll(page);
  await seeOrders([2, 3, 4]);
  await page.reload();
  await seeOrders([2, 3, 4]);
}

/**
 * Makes a message arrive after the page has checked for one, and before its next approval does.
 * @param {Page} page @param {Run} run
 */
const steerBeforeApproval = (page, run) => page.route("**/approve", async (route) => {
  await post(page, "ann", `/conversations/${run.run_id}/messages`, { input: "Do not pay", mode: "steer" });
  await route.continue();
}, { times: 1 });

/** @type {Scenario} */
export async function approveBehindMessage(page) {
  const run = await hold(page, pay(1));
  await visit(page, "waiting/" + run.run_id);
  await steerBeforeApproval(page, run);
  await press(page, "Approve");
  await see(page, "This request no longer waits for a decision.");
  await page.locator(".notification.warn").getByText("Your approval is recorded, but the call was put off").waitFor();
  await awaitStatus(page, run, "completed");

  const several = await hold(page, pay(2), pay(3));
  await openList(page, several);
  await press(page, "Select all");
  await steerBeforeApproval(page, several);
  await press(page, "Approve 2 calls");
  await page.locator(".notification.warn").getByText(/Calls? 1.*: Your approval is recorded, but the call was put off/).waitFor();
}

/** @type {Scenario} */
export async function readFailedSteps(page) {
  await visit(page, "run/run_retried");
  for (const [name, note] of [["Model", "HTTP 429"], ["Waiting to retry", "HTTP 429"], ["Waiting to retry", "HTTP 503"], ["End of the Run", "HTTP 400"]]) {
    await seeStep(page, name, note);
  }
  await visit(page, "run/run_refused");
  await page.locator('[data-kind="model"][data-failed="true"]').getByText("Not this topic").waitFor();
  await seeStep(page, "End of the Run", "No output");
}
