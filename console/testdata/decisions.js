// Scenarios for decisions_test.go. Ann's Runs wait, Cho looks at the page, and Ada is Cho's colleague.
import assert from "node:assert/strict";
import {
  answering, assertCount, capture, click, eventually, follow, post, press, see, seeCount, seeFinished, seeRows, seeText, seeValue, submit, visit,
} from "./helpers.js";
import { poll } from "./layout.js";

/** @import { Locator, Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {number} order */
const pay = (order) => `bank__pay {"order":${order}}`;

/** @param {Page} page @param {...string} calls */
const hold = (page, ...calls) => post(page, "ann", "/runs", { spec: "bank", input: calls.join(" && "), wait: true });

/** @param {Page} page @param {Run} run @param {string} operation @param {object} fields */
const asAda = (page, run, operation, fields) => post(page, "ada", `/runs/${run.run_id}/${operation}`, { seen: run.seq, ...fields });

/** @param {Page} page @param {number} count */
const seeCards = (page, count) => seeCount(page.getByRole("article"), count);

/** @param {Locator} parent @param {string} name */
const pressIn = (parent, name) => click(parent.getByRole("button", { name, exact: true }));

/** @param {Page} page @param {string | RegExp} text */
const seeWarning = (page, text) => page.locator(".notification.warn").getByText(text).waitFor();

/** @param {Page} page @param {Run} run @returns {Promise<Run>} */
async function read(page, run) {
  const response = await page.request.get(new URL("/v1/runs/" + run.run_id, page.url()).href, { headers: { Authorization: "Bearer ann" } });
  return response.json();
}

/** @type {Scenario} */
export async function editWhileColleagueApproves(page, given) {
  const run = await hold(page, "bank__slow {}", 'bank__pay {"order":12345678901234567890,"amount":15}', pay(3));
  await hold(page, pay(4));
  await visit(page, "waiting");
  await seeCards(page, 4);
  const cards = page.getByRole("article");
  await pressIn(cards.nth(1), "Edit");
  await cards.nth(1).getByRole("textbox", { name: "amount" }).fill("12.50");
  await cards.nth(2).getByLabel("Reason to deny").fill("Not this one");
  await asAda(page, run, "approve", { call_id: "call" });
  await eventually(async () => assert.equal((await read(page, run)).status, "running"));
  await poll(page);
  await seeCards(page, 3);
  await seeValue(cards.nth(0).getByRole("textbox", { name: "amount" }), "12.50");
  await seeValue(cards.nth(1).getByLabel("Reason to deny"), "Not this one");

  // A page that is opened now finds the calls too.
  const [tab] = await Promise.all([page.waitForEvent("popup"), page.evaluate(() => void open(location.href))]);
  await seeCards(tab, 3);
  await tab.getByRole("link", { name: "Approvals 3" }).waitFor();
  await tab.close();

  await page.evaluate((now) => {
    Date.now = () => now; // so nothing that the page has cached expires
  }, Date.now());
  await press(page, "Approve with these arguments");
  await seeCards(page, 2);
  await page.getByRole("link", { name: "Approvals 2" }).waitFor();
  await pressIn(cards.first(), "Deny");
  await seeCards(page, 1);
  await page.request.get(given.gate);
  await visit(page, "run/" + run.run_id);
  await seeFinished(page);
}

/** @type {Scenario} */
export async function selectWhileColleagueDenies(page) {
  const run = await hold(page, pay(1), pay(2));
  await visit(page, "waiting");
  await press(page, "Decide several calls together");
  await press(page, "Select all");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Reason to deny").fill("Both are wrong");
  await asAda(page, run, "deny", { call_id: "call", why: "A duplicate" });
  await poll(page);
  await seeCount(page.locator("article"), 1);
  await seeValue(dialog.getByLabel("Reason to deny"), "Both are wrong");
  await press(page, "Deny 2 calls");
  await seeWarning(page, 'Denied 1 of 2 calls. Call 1: ada has already denied bank__pay ("A duplicate").');
}

/** @type {Scenario} */
export async function fillQueue(page, given) {
  const late = await post(page, "ann", "/runs", { spec: "bank", input: "bank__hang {} then " + pay(0) });
  for (let order = 1; order <= 21; order++) await hold(page, pay(order));
  const orders = async () => (await page.getByLabel("Arguments of bank__pay").allTextContents()).map((json) => JSON.parse(json).order);
  /** @param {number[]} expected */
  const seeOrders = (expected) => eventually(async () => assert.deepEqual(await orders(), expected));
  const first = Array.from({ length: 20 }, (_, i) => i + 1);
  await visit(page, "waiting");
  await seeOrders(first);
  const reason = page.getByLabel("Reason to deny").nth(19);
  await reason.fill("Typed");

  // An older Run starts to wait. Its wait is the newest, so it belongs at the end of the last page.
  await page.request.get(given.gate);
  await eventually(async () => assert.equal((await read(page, late)).status, "suspended"));
  await poll(page);
  await seeOrders(first);
  await seeValue(reason, "Typed");
  await follow(page, "Next page");
  await seeOrders([21, 0]);
}

/** @type {Scenario} */
export async function approveAfterLostResponse(page, given) {
  const run = await hold(page, 'bank__lose {"order":7}', pay(8));
  await visit(page, "waiting/" + run.run_id);
  await seeCards(page, 2);
  await asAda(page, run, "approve", { call_id: "call", wait: true });
  await poll(page);
  await seeCards(page, 1);
  await press(page, "Approve");
  await see(page, "Nothing was approved, because another call has just got no response.");
  await asAda(page, run, "deny", { call_id: "call2", wait: true });

  const next = await post(page, "ann", `/conversations/${run.run_id}/messages`, { input: pay(7), wait: true });
  await visit(page, "waiting/" + next.run_id);
  await page.getByLabel("Arguments of bank__pay").getByText('"order": 7').waitFor();
  await see(page, "An earlier call of bank__lose got no response, so it may have taken effect.");
  await page.getByText("What was sent").click();
  await page.getByLabel("Arguments of an unanswered call of bank__lose").getByText('"order": 7').waitFor();
  await capture(page, given, "unknown-write");
}

/** @type {Scenario} */
export async function findRunWithUnknownWrite(page) {
  await post(page, "cho", "/runs", { spec: "bank", input: "hello", wait: true });
  for (const user of ["acme/ann", "ann ", "acme/an…"]) {
    await visit(page, "runs");
    await seeRows(page, 3);
    await press(page, "More filters");
    await submit(page, "Add filters", { User: user });
    await seeRows(page, 2);
  }
  const marked = page.getByRole("row").filter({ hasText: "completed, unknown write" });
  await seeText(marked.first(), /bank__lose/);
  await assertCount(marked, 1);
}

/** @type {Scenario} */
export async function editNumberAndDeny(page) {
  const run = await hold(page, 'bank__pay {"amount":15}');
  await visit(page, "run/" + run.run_id);
  const card = page.getByRole("article");
  await card.getByLabel("Reason to deny").fill("Too much");
  await pressIn(card, "Edit");
  for (const [amount, error] of [["1,5", /^amount must be a number/], ["900", /input schema: "amount": 900 is greater than 500$/]]) {
    await card.getByRole("textbox", { name: "amount" }).fill(String(amount));
    await pressIn(card, "Approve with these arguments");
    await card.getByRole("alert").getByText(error).waitFor();
  }
  await pressIn(card, "Cancel");
  await seeValue(card.getByLabel("Reason to deny"), "Too much");
  await pressIn(card, "Deny");
  await see(page, "Denied by cho: Too much");
}

/**
 * Checks the rows of calls, and the text that follows each.
 * @param {Page} page @param {string[]} expected
 */
const seeNotes = (page, expected) => eventually(async () => {
  const rows = await page.locator(".call").evaluateAll((calls) => calls.map((call) => {
    const note = call.nextElementSibling?.matches(".decision-note") ? call.nextElementSibling.textContent : "";
    return `${call.querySelector(".excerpt")?.textContent} ${note}`;
  }));
  assert.deepEqual(rows.filter((row) => row.startsWith("order")).toSorted(), expected);
});

/** @type {Scenario} */
export async function readDecisions(page, given) {
  const calls = ['bank__slow {"order":1}', pay(2), pay(3)];
  const task = JSON.stringify({ task: calls.join(" && ") }).replaceAll("&", "\\u0026");
  const runs = [await hold(page, ...calls), await post(page, "ann", "/runs", { spec: "teller", input: "bank_agent " + task, wait: true })];
  const notes = ["order: 1 Approved by ada", "order: 2 Approved by ada", "order: 3 Denied by ada: No"];
  for (const started of runs) {
    await eventually(async () => assert.equal((await read(page, started)).waits.length, 3));
    const run = await read(page, started);
    // The slow call comes last, because a sub-agent may learn of later decisions only once its call has finished.
    for (const order of [3, 2, 1]) {
      const wait = run.waits.find((one) => JSON.stringify(one.arguments).includes(`:${order}`));
      await asAda(page, run, order === 3 ? "deny" : "approve", { call_id: wait?.call_id, ...(order === 3 && { why: "No" }) });
    }
    await visit(page, "run/" + run.run_id);
    await see(page, run.run_id);
    await seeNotes(page, notes);
    await capture(page, given, "decisions-" + run.spec);
  }
  await page.request.get(given.gate);
  for (const run of runs) {
    await visit(page, "run/" + run.run_id);
    await see(page, run.run_id);
    await seeFinished(page);
    await seeNotes(page, notes);
  }
}

/** @type {Scenario} */
export async function decideTooLate(page) {
  const run = await hold(page, pay(1));
  await visit(page, "waiting/" + run.run_id);
  await page.route("**/deny", async (route) => {
    await asAda(page, run, "approve", { call_id: "call", wait: true });
    await route.continue();
  }, { times: 1 });
  await press(page, "Deny");
  await seeWarning(page, "Your decision did not apply: ada has already approved bank__pay.");
}

/** @type {Scenario} */
export async function loseDecisions(page) {
  const run = await hold(page, pay(2), pay(3), pay(4));
  await visit(page, "waiting/" + run.run_id);
  await seeCards(page, 3);
  await page.route("**/approve", (route) => route.abort(), { times: 1 });
  await press(page, "Approve");
  await seeWarning(page, "Your decision on bank__pay has not been recorded.");

  // Now the requests arrive, but their responses are lost, and for a while the records cannot be read either.
  await page.route("**/approve", (route) => route.fetch().then(() => route.abort()));
  await page.route("**/records?*", (route) => route.abort());
  await pressIn(page.getByRole("article").first(), "Approve");
  await seeWarning(page, "It is not known yet whether your decision on bank__pay has applied.");
  await page.unroute("**/records?*");
  await see(page, "bank__pay is approved.");
  await see(page, "2 calls of one Run");
  await press(page, "Decide several calls together");
  await press(page, "Select all");
  await press(page, "Approve 2 calls");
  await see(page, "Approved 2 calls.");
  await visit(page, "run/" + run.run_id);
  await seeFinished(page);
}

/** @type {Scenario} */
export async function readCauses(page) {
  const run = await hold(page, "bank__broken {}");
  await visit(page, "run/" + run.run_id);
  await page.locator('[data-kind="tool"] .note').getByText("The ledger is locked.").waitFor();
  await page.locator('[data-kind="model"] .note').getByText("returned HTTP 400").waitFor();
}

/** @type {Scenario} */
export async function leaveDuringAnswer(page) {
  await post(page, "ann", "/runs", { spec: "support", input: "shop__order {}", wait: true });
  await visit(page, "waiting");
  const field = page.getByRole("article").getByRole("textbox").first();
  await field.fill("A long answer");
  assert.match(await answering(page, "dismiss", () => follow(page, "Servers")), /Discard your edits/);
  await seeValue(field, "A long answer");

  // The card stays for as long as the list cannot be loaded, but its input is no longer needed.
  await page.route(/waiting=true/, () => undefined);
  await press(page, "Decline");
  await see(page, "Request declined.");
  await follow(page, "Servers");
  await page.getByRole("heading", { name: "Servers", exact: true }).waitFor();
}
