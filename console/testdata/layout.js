// Scenarios for layout_test.go. They check by position what Cho can see beside the button that approves.
import assert from "node:assert/strict";
import { isInView } from "./geometry.js";
import {
  assertAbsent, assertCount, click, eventually, post, press, see, seeCount, seeEqual, seeFinished, seeGoodLayout, seeInView, seeText, seeTexts, visit,
} from "./helpers.js";

/** @import { Locator, Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const screens = [{ width: 1280, height: 720 }, { width: 375, height: 667 }];
const metadata = { workspace: "w42" };

/** @param {string} tool @param {object} values */
const call = (tool, values) => `desk__${tool} ${JSON.stringify(values)}`;

/** @param {number} order @param {number} amount */
export const refund = (order, amount) => call("refund", { order, amount, currency: "EUR", reason: "broken" });

/** @param {Page} page @param {string[]} calls */
export const hold = (page, calls) => post(page, "cho", "/runs", { spec: "desk", input: calls.join(" && "), metadata, wait: true });

/** @param {Page} page @param {Run} first The first Run of the conversation. @param {object} message */
const send = (page, first, message) => post(page, "cho", `/conversations/${first.run_id}/messages`, { metadata, ...message });

/** @param {Page} page @param {Run} run */
async function approveAll(page, run) {
  for (const wait of run.waits) await post(page, "cho", `/runs/${run.run_id}/approve`, { call_id: wait.call_id, wait: true });
}

/**
 * Makes the page load its data again, as it does at each poll.
 * @param {Page} page
 */
export const poll = (page) => page.evaluate(() => dispatchEvent(new Event("refresh")));

/** @param {Page | Locator} parent */
export const approveButton = (parent) => parent.getByRole("button", { name: "Approve", exact: true, disabled: false });

/** @param {Locator} target */
const scrollToBottom = (target) => target.evaluate((element) => element.scrollIntoView({ block: "end" }));

/**
 * Checks what is on the screen while a button is at its bottom. Parts of the page may still be loading, and move the button.
 * @param {Locator} button @param {...Locator} targets
 */
const seeBeside = (button, ...targets) => eventually(async () => {
  await scrollToBottom(button);
  for (const target of [button, ...targets]) assert.ok(await target.evaluate(isInView), `${target} is not in view`);
});

/** @param {Page} page @param {Record<string, string>} given @param {string} name */
async function captureScreen(page, { screenshots }, name) {
  if (screenshots) await page.screenshot({ path: `${screenshots}/layout-${name}-${page.viewportSize()?.width}.png` });
}

/** @param {Page} page @param {Run} run */
export async function openList(page, run) {
  await visit(page, "waiting/" + run.run_id);
  await see(page, `${run.waits.length} calls of one Run`);
  await press(page, "Decide several calls together");
  const dialog = page.getByRole("dialog");
  await dialog.waitFor();
  return dialog;
}

/** @type {Scenario} */
export async function viewFourthRefund(page, given) {
  const first = await hold(page, [1, 2, 3].map((order) => refund(order, 15)));
  await approveAll(page, first);
  const { run_id: id } = await send(page, first, { input: refund(4, 9000), wait: true });
  const card = page.getByRole("article");
  const sent = card.getByLabel("Arguments of desk__refund").filter({ hasText: '"amount": 9000' });
  const earlier = card.getByText('"amount": 15').filter({ visible: true });
  const routes = { chat: "chat/" + first.run_id, queue: "waiting", run: "run/" + id, approval: "waiting/" + id };
  await visit(page, routes.chat);
  for (const screen of screens) {
    await page.setViewportSize(screen);
    await seeInView(approveButton(card), sent); // a chat scrolls to its end by itself
  }
  await send(page, first, { input: "do not refund" });
  await poll(page);
  const checkBlock = () => seeBeside(approveButton(card), sent, card.getByText("do not refund"), card.locator(".metadata"),
    card.getByText("Arguments of desk__refund"));
  for (const [name, route] of Object.entries(routes)) {
    await visit(page, route);
    for (const screen of screens) {
      await page.setViewportSize(screen);
      await checkBlock();
      await captureScreen(page, given, name);
      await assertAbsent(earlier);
      await seeGoodLayout(page);
      await seeEqual(() => card.locator(".metadata").evaluate((line) => line.clientHeight < 30), true, "the metadata takes several lines");
    }
  }
  await card.getByText("3 earlier calls of this tool: 3 ok").click();
  await assertCount(earlier, 3);
  await checkBlock();
  await seeCount(card.locator(".reminder"), 0);
}

/** @type {Scenario} */
export async function missMessages(page, given) {
  const long = call("refund", { orders: Array.from({ length: 60 }, (_, i) => i) });
  const run = await hold(page, [long, long]);
  const card = page.getByRole("article").last();
  const reminder = card.locator(".reminder");
  let count = 0;
  for (const view of ["chat", "waiting"]) {
    await visit(page, `${view}/${run.run_id}`);
    for (const screen of screens) {
      await page.setViewportSize(screen);
      await seeBeside(approveButton(card), reminder.getByText("desk__refund"));
      await seeEqual(() => card.getByLabel("Arguments of desk__refund").evaluate((box) => box.clientHeight > innerHeight), true, "the arguments are cut");
      count++;
      const input = `do not refund ${count}`;
      await send(page, run, { input });
      await poll(page);
      await seeBeside(approveButton(card), reminder.getByText(`${count} later message`));
      assert.equal(await card.getByText(input).evaluate(isInView), false); // read once: the reminder is for a message that is out of view
      await captureScreen(page, given, "long-" + view);
      await click(approveButton(card));
      await seeInView(card.getByText(input), card.getByRole("alert"));
      await captureScreen(page, given, "stopped-" + view);
    }
  }

  // The poll that brings this message also replaces the cards.
  await approveButton(card).waitFor();
  const route = `**/v1/runs/${run.run_id}`;
  await page.route(route, (request) => request.fulfill({ json: { ...run, waits: [] } }));
  await poll(page);
  await card.waitFor({ state: "detached" });
  await send(page, run, { input: "please stop" });
  await page.unroute(route);
  await poll(page);
  await card.getByText("please stop").waitFor();
  await click(approveButton(card));
  await seeInView(card.getByText("please stop"), card.getByRole("alert"));
  await approveButton(card).waitFor();
}

/** @type {Scenario} */
export async function missRepeat(page) {
  const id = page.url().split("/").at(-1);
  await post(page, "cho", `/runs/${id}/approve`, { call_id: "call", wait: true });
  await poll(page);
  const card = page.getByRole("article").last();
  await seeBeside(approveButton(card), card.locator(".reminder").getByText("already sent"));
  await click(approveButton(card));
  await seeInView(card.locator(".notice"), card.getByRole("alert").filter({ hasText: "has just been sent" }));
  await click(approveButton(card));
  await card.waitFor({ state: "detached" });
  await visit(page, "run/" + id);
  await seeFinished(page);
}

/** @type {Scenario} */
export async function selectRefundAmongTags(page, given) {
  const tags = Array.from({ length: 19 }, (_, i) => call("tag", { task: `T-${i + 1}`, label: "done", notify: false }));
  const run = await hold(page, tags.toSpliced(13, 0, refund(4, 9000)));
  const dialog = await openList(page, run);
  await press(page, "Select all");
  await seeText(dialog.getByLabel("Arguments of each call of desk__tag"), '{"label": "done", "notify": false}');
  await seeText(dialog.getByLabel("Arguments of call 20"), '{"task": "T-19"}');
  await assertCount(dialog.getByLabel("Metadata of desk__tag"), 1);
  await assertCount(dialog.getByText("Every call of this tool needs approval."), 1);
  const approve = dialog.getByRole("button", { name: "Approve 20 calls", disabled: false });
  for (const screen of screens) {
    await page.setViewportSize(screen);
    const height = () => dialog.evaluate((list) => list.scrollHeight);
    for (const top of [0, await height()]) {
      await dialog.evaluate((list, y) => list.scrollTo(0, y), top);
      await captureScreen(page, given, top === 0 ? "list-start" : "list-end");
    }
    await seeInView(approve, dialog.getByText("19 × desk__tag, 1 × desk__refund (destructive)"));
    await eventually(async () => assert.ok(await height() <= 2 * screen.height, "the list is taller than two screens"));
    await seeGoodLayout(page);
  }
  await send(page, run, { input: "do not refund" });
  await click(approve);
  await seeInView(dialog.getByText("do not refund"), dialog.getByRole("alert"));
  await captureScreen(page, given, "list-stopped");
  await seeBeside(approve, dialog.getByText("1 later message above"));
}

/** @type {Scenario} */
export async function compareLookalikes(page, given) {
  await page.keyboard.press("Escape");
  const dialog = await openList(page, await hold(page, [
    'desk__tag {"id":12345678901234567890,"to":"a","in":{"a":1,"b":2},"x":"a,\\"y\\":{"}',
    'desk__tag {"x":"a,\\"y\\":{","id":12345678901234567891,"to":"a\u200b","in":{"a":1,"b":3}}',
    'desk__refund {"order":1}',
    'desk__refund {"order":1,"note":"a\\nb"}',
    'desk__refund {"order":1,"to":["\u05d0",5]}',
  ]));
  await seeTexts(dialog.getByLabel(/^(Arguments|Text \d) of /), [
    '{"x": "a,\\"y\\":{"}',
    '{"id": 12345678901234567890, "to": "a", "in": {"a": 1, "b": 2}}',
    '{"id": 12345678901234567891, "to": "a\\u200b", "in": {"a": 1, "b": 3}}',
    '{"order": 1}',
    '{"note": ‹text 1›}',
    "a\nb",
    '{"to": ["\u05d0", 5]}',
  ]);
  await see(page, "No other arguments");
  await captureScreen(page, given, "lookalikes");
  const members = await page.evaluate(async (texts) => {
    const { splitMembers } = await import(new URL("exact.js", location.href).href);
    return texts.flatMap(splitMembers);
  }, ['{"a":1,"\\u0061":2}', '["a",1]', "null", "{}"]);
  assert.deepEqual(members, []);
}

/** @type {Scenario} */
export async function regenerateTwentyWrites(page, given) {
  const tags = Array.from({ length: 20 }, (_, i) => call("tag", { task: i + 10, note: "word ".repeat(39) }));
  const first = await hold(page, tags);
  await approveAll(page, first);
  const run = await send(page, first, { input: [...tags, refund(4, 15)].join(" && "), replaces: first.run_id, wait: true });
  await page.setViewportSize(screens[0]);
  const dialog = await openList(page, run);
  for (const parent of [dialog, page.locator("article")]) {
    await assertCount(parent.getByText("This call was already sent"), 15);
    await assertCount(parent.getByText("5 earlier calls of this tool could not be compared"), 5);
  }
  await press(page, "Select all");
  await seeInView(dialog.getByText('"Select all" skips 20 calls: 5 not compared with all earlier calls, 15 already sent.'));
  await seeText(dialog.getByRole("status"), "1 × desk__refund (destructive)");
  await captureScreen(page, given, "list-repeats");
  await dialog.getByRole("checkbox", { name: /^20\. / }).check();
  await seeBeside(dialog.getByRole("button", { name: "Approve 2 calls" }), dialog.getByText("1 already sent", { exact: true }));
  await press(page, "Select the skipped too");
  await seeBeside(dialog.getByRole("button", { name: "Deny 21 calls" }), dialog.getByText("15 already sent", { exact: true }));
}
