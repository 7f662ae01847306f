// Scenarios for briefing_test.go. Ann requests calls, and Cho approves them.
import assert from "node:assert/strict";
import { assertAbsent, assertCount, capture, post, press, say, sayNow, see, seeCount, seeEqual, seeGoodLayout, seeText, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const drop = 'shop__drop {"order":7}';
const correction = "Wrong order, do <b>not</b> drop 7";

/** @param {Page} page */
const later = (page) => page.getByRole("group", { name: "Messages since the request" });

/** @param {Page} page */
const waitingBadge = (page) => page.getByRole("navigation", { name: "Your conversations" }).getByText("waiting", { exact: true });

/**
 * Checks the layout and takes a screenshot, on a phone and on a laptop.
 * @param {Page} page @param {Record<string, string>} given @param {string} name
 */
async function look(page, given, name) {
  for (const width of [375, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    await capture(page, given, `${name}-${width}`);
    await seeGoodLayout(page, `${name} at ${width}`);
  }
}

/** @type {Scenario} */
export async function requestDrop(page) {
  await visit(page, "chat?agent=support");
  await page.locator(".welcome").waitFor();
  await say(page, drop);
  await see(page, "You can leave this page and come back later.");
  await page.locator("[aria-live]").getByText("A call needs approval.").waitFor();
  await assertAbsent(page.getByRole("button", { name: /^Cancel the call/ }));
}

/** @type {Scenario} */
export async function openQueue(page) {
  await page.clock.setFixedTime(Date.now()); // the page then never finds it time to read a Run again
  await visit(page, "waiting");
  await page.reload(); // if the queue was already open, it shows the previous card until its next poll
  await page.getByRole("button", { name: "Approve", exact: true }).waitFor();
  await assertAbsent(later(page));
}

/** @type {Scenario} */
export async function takeItBack(page, given) {
  await (given.queues ? sayNow(page, "Queue", correction) : say(page, correction));
  await see(page, "The call is still waiting for approval.");
  await later(page).getByText(correction).waitFor();
  await page.reload();
  await waitingBadge(page).waitFor();
  await later(page).waitFor();
  await look(page, given, "later-requester");
}

/** @type {Scenario} */
export async function approveTooLate(page, given) {
  await assertAbsent(later(page));
  await press(page, "Approve");
  await page.getByRole("alert").getByText("Nothing was approved, because the user has sent a new message.").waitFor();
  await later(page).getByText(correction).waitFor();
  await look(page, given, "later-approver");
}

/**
 * Approves a call after the page has shown a steering message, and returns the approval's seen and that message's seq.
 * @type {Scenario}
 */
export async function approveAfterMessage(page) {
  await press(page, "Approve");
  await page.getByRole("alert").getByText("Nothing was approved, because the user has sent a new message.").waitFor();
  const responded = page.waitForResponse("**/approve");
  await press(page, "Approve");
  const response = await responded;
  return [response.request().postDataJSON().seen, (await response.json()).messages[0].seq];
}

/** @type {Scenario} */
export async function cancelAndSend(page) {
  await press(page, "Cancel the call and send my message");
  await see(page, "I read: " + correction);
  await page.locator("[aria-live]").getByText("The agent has answered.").waitFor();
  await waitingBadge(page).waitFor({ state: "detached" });
}

/** @type {Scenario} */
export async function steerWhileWaiting(page) {
  await say(page, "thanks");
  await see(page, "The call is still waiting for approval.");
}

/** @type {Scenario} */
export async function approveDespiteMessage(page) {
  await page.reload();
  await later(page).getByText("thanks").waitFor();
  await assertCount(page.getByText("thanks"), 1); // it is not also shown as a part of the request
  await press(page, "Approve");
  await see(page, "No pending requests.");
}

/** @type {Scenario} */
export async function regenerateDrop(page, given) {
  await see(page, "I read: thanks");
  await page.getByRole("button", { name: "Edit", exact: true }).click();
  await page.getByLabel("Edited message").fill(drop);
  await page.keyboard.press("Enter");
  await see(page, "This call was already sent with the same arguments");
  await look(page, given, "repeat-requester");
}

/** @type {Scenario} */
export async function seeRepeat(page, given) {
  await see(page, "This call was already sent with the same arguments (outcome: ok).");
  const earlier = page.getByRole("group", { name: "Earlier calls" });
  await earlier.getByText("1 earlier call of this tool: 1 ok").click();
  await seeText(earlier, /ok\s+same arguments[^]*on another branch[^]*"order": 7/);
  await look(page, given, "repeat-approver");
}

/** @param {Page} page */
const checked = (page) => page.getByRole("dialog").getByRole("checkbox", { checked: true });

/** @type {Scenario} */
export async function selectAll(page, given) {
  await visit(page, "waiting/" + given.first);
  await press(page, "Approve");
  await see(page, "This request no longer waits for a decision.");
  const { run_id: id } = await post(page, "ann", `/conversations/${given.first}/messages`, { input: given.calls, metadata: { workspace: "<b>w\u202e42</b>", ticket: "9" } });
  await visit(page, "waiting/" + id);
  await see(page, "21 calls of one Run");
  await capture(page, given, "bulk-offer");
  const metadata = '{"workspace": "<b>wU+202E42</b>"}';
  await seeText(page.getByRole("article").first().getByLabel("Metadata of desk__refund"), metadata);
  await press(page, "Decide several calls together");
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("group", { name: "Earlier calls" }).getByText("1 unknown").waitFor();
  await seeText(dialog.locator(".calls").last(), /need approval[^]*"task": 20/);
  await seeText(dialog.getByLabel("Metadata of desk__edit").last(), metadata);
  await assertAbsent(checked(page));
  await press(page, "Approve 0 calls");
  await see(page, "Select at least one call.");
  await press(page, "Select all");
  await assertCount(checked(page), 20);
  await seeEqual(() => dialog.getByRole("checkbox", { name: "desk__refund" }).isChecked(), false);

  await post(page, "ann", `/conversations/${given.first}/messages`, { input: "Not task 1" });
  await dialog.getByRole("button", { name: "Approve 20 calls" }).dblclick({ delay: 100 });
  await dialog.getByRole("alert").getByText("the user has sent a new message").waitFor();
  await dialog.getByRole("group", { name: "Messages since the request" }).getByText("Not task 1").waitFor();
  for (const width of [375, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    if (given.screenshots) await page.screenshot({ path: `${given.screenshots}/bulk-${width}.png` });
  }
}

/** @type {Scenario} */
export async function decideTogether(page, given) {
  const id = page.url().split("/").at(-1);
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("checkbox", { name: /^2\. / }).uncheck(); // task 1
  await dialog.getByRole("checkbox", { name: /^3\. / }).scrollIntoViewIfNeeded();
  if (given.screenshots) await page.screenshot({ path: `${given.screenshots}/bulk-list.png` });
  /** @type {{seen?: number}[]} */
  const sent = [];
  // Another approver denies task 2 at the last moment.
  await page.route("**/approve", async (route) => {
    if (sent.push(route.request().postDataJSON()) === 1) await post(page, "ada", `/runs/${id}/deny`, { call_id: "call3" });
    await route.continue();
  });
  await press(page, "Approve 19 calls");
  await see(page, "Approved 18 of 19 calls. Call 3: ada has already denied desk__edit.");
  assert.equal(sent.filter(({ seen }) => seen && seen === sent[0].seen).length, 19);
  await seeCount(page.getByRole("article"), 2);
  await press(page, "Decide several calls together");
  await seeCount(dialog.getByRole("checkbox"), 2);
  await assertAbsent(checked(page));
  for (const position of [0, 1]) await dialog.getByRole("checkbox").nth(position).check();
  await dialog.getByLabel("Reason to deny").fill("Not these");
  await press(page, "Deny 2 calls");
  await see(page, "Denied 2 calls.");
  await visit(page, "run/" + id);
  await see(page, /Denied by.*Not these/);
  await see(page, "Download as a case");
}

/** @type {Scenario} */
export async function approveWithoutCheck(page, given) {
  await page.clock.setFixedTime(Date.now()); // only an approval then reads the Run again
  await visit(page, "waiting");
  await see(page, "2 calls of one Run");
  const route = `**/v1/runs/${given.run}`;
  await page.route(route, (request) => request.fulfill({ status: 500, json: { error: { message: "The store has failed." } } }));
  await press(page, "Approve");
  await see(page, "The store has failed.");
  await page.unroute(route);
  /** @type {Record<string, unknown>} */
  const unavailable = {};
  await page.route(route, async (request) => request.fulfill({ json: { ...await (await request.fetch()).json(), ...unavailable } }));
  const counted = { tool: "shop__drop", outcome: "ok", times: 2, uncompared: 2 };
  const indirect = { tool: "shop__refund", via: "shop__drop", outcome: "unknown", times: 3 };
  for (const [fields, reason, warning] of /** @type {[object, string, string][]} */ ([
    [{ earlier_writes: [counted, indirect] }, "further calls have been sent", "2 earlier calls of this tool could not be compared"],
    [{ later_messages_unavailable: true }, "the check for new messages has failed", "not all messages could be read"],
    [{ earlier_writes_unavailable: true }, "the check for earlier calls has failed", "earlier calls could not be read"],
  ])) {
    Object.assign(unavailable, fields);
    await press(page, "Approve");
    await see(page, reason);
    await see(page, warning);
  }
  await see(page, "3 earlier calls through this tool: 3 unknown");
  await page.unroute(route);
}

/** @type {Scenario} */
export async function approveAfterEqualCall(page, given) {
  await press(page, "Decide several calls together");
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("checkbox", { name: /^2\. / }).check();
  await post(page, "cho", `/runs/${given.run}/approve`, { call_id: "call", wait: true });
  await press(page, "Approve 1 call");
  await dialog.getByRole("alert").getByText("a call with the same arguments has just been sent").waitFor();
  await dialog.getByText("This call was already sent with the same arguments").waitFor();
}

/** @type {Scenario} */
export async function seePossibleRepeat(page, given) {
  await visit(page, "run/" + given.run);
  await press(page, "Approve");
  await see(page, "This call may already have been sent");
  await page.getByText("1 earlier call of this tool").click();
  await see(page, "possibly the same arguments");
  await assertAbsent(page.getByText("This call was already sent"));
}
