// Scenarios for guard_test.go. They stop the page's clock before a button moves, so its pause lasts however slow the machine is.
import assert from "node:assert/strict";
import { assertAbsent, click, eventually, post, press, see, seeEqual, seeFinished, seeText, visit } from "./helpers.js";
import { approveButton, hold, openList, poll, refund } from "./layout.js";

/** @import { Locator, Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page */
const stopClock = (page) => page.evaluate(() => {
  const now = performance.now();
  performance.now = () => now;
});

/** @param {Page} page */
const resumeClock = (page) => page.evaluate(() => Reflect.deleteProperty(performance, "now"));

/** @param {Page} page @param {number} order */
const cardOf = (page, order) => page.getByRole("article").filter({ has: page.getByLabel("Arguments of desk__refund").getByText(`"order": ${order},`) });

/** @param {Page | Locator} parent @param {string} name */
const button = (parent, name) => parent.getByRole("button", { name, exact: true });

/**
 * Waits until some cards have loaded and can be approved.
 * @param {Page} page @param {number} count
 */
const seeUsable = (page, count) => eventually(async () => {
  assert.equal(await page.getByRole("article").count(), count);
  assert.equal(await page.locator("article .loading").count(), 0);
  assert.equal(await approveButton(page).count(), count);
});

/** @param {Locator} target @returns {Promise<[number, number]>} */
async function centerOf(target) {
  const box = await target.boundingBox();
  assert.ok(box);
  return [box.x + box.width / 2, box.y + box.height / 2];
}

/**
 * Checks that an action on a button does nothing, visibly.
 * @param {Locator} target @param {() => Promise<unknown>} [action] The default is a click.
 */
async function assertIgnored(target, action = () => target.click({ force: true })) {
  const page = target.page();
  await action();
  await page.locator(".notification.warn").getByText("Nothing was decided, because the button had just appeared or moved.").waitFor();
  await seeEqual(() => target.getAttribute("data-ignored"), "", "the action has missed the button");
  await seeEqual(() => target.getAttribute("aria-disabled"), "true");
  await button(page, "Dismiss").dispatchEvent("click"); // a dialog may cover it
}

/** @param {Page} page @param {Run} run */
async function awaitEnd(page, run) {
  await visit(page, "run/" + run.run_id);
  await see(page, run.run_id);
  await seeFinished(page);
}

/** @param {Page} page @param {Run} run Its only call is the refund of the order 2. */
async function approveAfterPause(page, run) {
  await resumeClock(page);
  await click(button(cardOf(page, 2), "Approve"));
  await cardOf(page, 2).waitFor({ state: "detached" });
  await awaitEnd(page, run);
}

/** @type {Scenario} */
export async function insertCardAbove(page) {
  const unseen = await hold(page, [refund(1, 999)]);
  const run = await hold(page, [refund(2, 15)]);
  await visit(page, "waiting/" + run.run_id);
  await seeUsable(page, 1);
  const pointer = await centerOf(approveButton(page));
  await stopClock(page);
  await page.route(`**/v1/runs/${run.run_id}`, (route) => route.fulfill({ json: { ...run, waits: [{ ...unseen.waits[0], call_id: "new" }, ...run.waits] } }));
  await poll(page);
  await cardOf(page, 1).waitFor();
  await assertIgnored(button(cardOf(page, 1), "Approve"));
  await eventually(async () => assert.notDeepEqual(await centerOf(button(cardOf(page, 2), "Approve")), pointer));
  await assertIgnored(button(cardOf(page, 2), "Approve"));
  await page.unrouteAll({ behavior: "wait" });
  await approveAfterPause(page, run);
}

/** @type {Scenario} */
export async function cancelCardAbove(page) {
  const cancelled = await hold(page, [refund(1, 15)]);
  const run = await hold(page, [refund(2, 15)]);
  await visit(page, "waiting");
  await seeUsable(page, 2);
  const pointer = await centerOf(approveButton(cardOf(page, 1)));
  await stopClock(page);
  await post(page, "cho", `/runs/${cancelled.run_id}/cancel`, {});
  await poll(page);
  await cardOf(page, 1).waitFor({ state: "detached" });
  await assertIgnored(button(page, "Approve"), () => page.mouse.click(...pointer));
  await approveAfterPause(page, run);
}

/**
 * The page becomes shorter, so the browser scrolls back. The remaining card moves, although the layout above it has not changed.
 * @type {Scenario}
 */
export async function removeLastCard(page) {
  const run = await hold(page, [refund(2, 15)]);
  const last = await hold(page, [refund(3, 15)]);
  await page.setViewportSize({ width: 1280, height: 400 });
  await visit(page, "waiting");
  await seeUsable(page, 2);
  await page.evaluate(() => scrollTo(0, document.body.scrollHeight));
  await seeUsable(page, 2);
  await stopClock(page);
  await post(page, "cho", `/runs/${last.run_id}/cancel`, {});
  await poll(page);
  await cardOf(page, 3).waitFor({ state: "detached" });
  await assertIgnored(button(page, "Approve"));
  await approveAfterPause(page, run);
}

/**
 * The click arrives before the page's next poll could notice the move.
 * @type {Scenario}
 */
export async function shiftWithoutEvent(page) {
  const run = await hold(page, [refund(2, 15)]);
  await visit(page, "run/" + run.run_id);
  await seeUsable(page, 1);
  await stopClock(page);
  const approve = button(page, "Approve");
  await assertIgnored(approve, () => approve.evaluate((/** @type {HTMLElement} */ element) => {
    document.body.style.paddingTop = "40px";
    element.click();
  }));
  await approveAfterPause(page, run);
}

/** @type {Scenario} */
export async function useKeyboardAndTouch(page) {
  const run = await hold(page, [refund(2, 15)]);
  await stopClock(page);
  await visit(page, "waiting/" + run.run_id);
  await cardOf(page, 2).waitFor();
  await page.locator("article .loading").waitFor({ state: "detached" });
  const approve = button(page, "Approve");
  for (const key of ["Enter", "Space"]) await assertIgnored(approve, () => approve.press(key));
  const [x, y] = await centerOf(approve);
  const browser = await page.context().newCDPSession(page);
  await browser.send("Emulation.setTouchEmulationEnabled", { enabled: true });
  await assertIgnored(approve, async () => {
    await browser.send("Input.dispatchTouchEvent", { type: "touchStart", touchPoints: [{ x, y }] });
    await browser.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] });
  });
  await browser.send("Emulation.setTouchEmulationEnabled", { enabled: false });
  await press(page, "Edit");
  for (const key of ["Enter", "Control+Enter"]) {
    await assertIgnored(button(page, "Approve with these arguments"), () => page.getByRole("textbox", { name: "amount" }).press(key));
  }
  await press(page, "Cancel");
  await approveAfterPause(page, run);
}

/** @type {Scenario} */
export async function closeList(page) {
  const run = await hold(page, [refund(2, 15), refund(3, 15)]);
  await visit(page, "waiting/" + run.run_id);
  await seeUsable(page, 2);
  await stopClock(page);
  const dialog = await openList(page, run);
  await press(page, "Select all");
  for (const name of ["Approve 2 calls", "Deny 2 calls"]) await assertIgnored(button(dialog, name));
  await page.keyboard.press("Escape");
  await assertIgnored(button(cardOf(page, 2), "Approve"));
  await post(page, "cho", `/runs/${run.run_id}/deny`, { call_id: "call2", wait: true });
  await approveAfterPause(page, run);
}

/**
 * A chat is scrolled to its end, so the new card's button has exactly the place of the old one.
 * @type {Scenario}
 */
export async function replaceCardInChat(page) {
  const run = await hold(page, [refund(1, 15) + " then " + refund(2, 15)]);
  await page.setViewportSize({ width: 1280, height: 500 });
  await visit(page, "chat/" + run.run_id);
  await seeUsable(page, 1);
  await stopClock(page);
  await post(page, "ada", `/runs/${run.run_id}/deny`, { call_id: "call", wait: true });
  await assertIgnored(button(cardOf(page, 2), "Approve"));
  await approveAfterPause(page, run);
}

/** @type {Scenario} */
export async function clickTwice(page) {
  const first = await hold(page, [refund(1, 15)]);
  await hold(page, [refund(2, 999)]);
  await visit(page, "waiting");
  await seeUsable(page, 2);
  const pointer = await centerOf(approveButton(cardOf(page, 1)));
  await stopClock(page);
  await page.mouse.click(...pointer);
  await cardOf(page, 1).waitFor({ state: "detached" });
  const confirmation = "desk__refund is approved. Arguments: order: 1, amount: 15, currency: EUR, reason: broken.";
  await page.mouse.move(...await centerOf(button(page, "Approve")));
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await seeText(page.locator(".notification"), confirmation);
  await page.mouse.click(...await centerOf(button(page, "Approve"))); // too slow for a double click
  await seeText(page.locator(".notification"), confirmation + " Your next click was ignored, because the buttons had just moved.");
  await awaitEnd(page, first);
}

/** @type {Scenario} */
export async function clickEveryKind(page) {
  const held = await hold(page, [refund(1, 15)]);
  await post(page, "cho", "/runs", { spec: "support", input: "shop__order {}", wait: true });
  await post(page, "cho", "/runs", { spec: "sales", input: "crm__contacts {}", wait: true });
  await stopClock(page);
  await visit(page, "waiting");
  await page.getByRole("textbox", { name: "Name" }).fill("Ann");
  for (const name of ["Deny", "Send", "Decline", "Authorize"]) await assertIgnored(button(page, name), () => button(page, name).press("Enter"));
  await post(page, "cho", `/conversations/${held.run_id}/messages`, { input: "Do not", metadata: held.metadata });
  page.once("dialog", (dialog) => dialog.accept());
  await visit(page, "chat/" + held.run_id);
  const cancel = button(page, "Cancel the call and send my message");
  await assertIgnored(cancel, () => cancel.press("Enter"));
}

/** @type {Scenario} */
export async function scrollAndStream(page) {
  let last = await hold(page, [refund(1, 15)]);
  for (const order of [2, 3, 4, 5, 6]) last = await hold(page, [refund(order, 15)]);
  await visit(page, "waiting");
  await seeUsable(page, 6);
  await stopClock(page);
  const approve = button(cardOf(page, 6), "Approve");
  await page.mouse.move(700, 400);
  await page.mouse.wheel(0, 10_000);
  await page.waitForFunction(() => scrollY + innerHeight >= document.documentElement.scrollHeight - 1);
  // A change of the page makes the guard measure, so it sees the scrolling and the text separately.
  await approve.evaluate(() => document.querySelector("article")?.append(""));
  const before = await centerOf(approve);
  for (const card of [cardOf(page, 1), page.locator("main")]) {
    for (let line = 0; line < 5; line++) await card.evaluate((parent) => parent.append(Object.assign(document.createElement("p"), { textContent: "More text" })));
  }
  assert.ok(Math.abs((await centerOf(approve))[1] - before[1]) < 2, "the text has moved the button");
  await page.mouse.click(...before);
  await see(page, "desk__refund is approved.");
  await awaitEnd(page, last);
}

/**
 * Clicks a button that has been usable since the clock stopped.
 * @param {Locator} target
 */
async function clickAtOnce(target) {
  await target.click({ force: true });
  await assertAbsent(target.page().getByText("Nothing was decided"), "the user's own choice has moved the button");
}

/** @type {Scenario} */
export async function chooseSeries(page) {
  for (const [order, view] of ["waiting", "chat"].entries()) {
    const run = await post(page, "cho", "/runs", { spec: "bank", input: `bank__pay {"order":${order}}`, wait: true });
    await page.setViewportSize({ width: 1280, height: 600 }); // the chat is scrolled to its end
    await visit(page, `${view}/${run.run_id}`);
    await seeUsable(page, 1);
    await stopClock(page);
    await page.getByLabel("Also approve this tool's next calls").check();
    await page.getByLabel("Number of calls").selectOption("10");
    await clickAtOnce(button(page, "Approve"));
    await see(page, "has approved up to 10 more calls");
    await resumeClock(page);
    await awaitEnd(page, run);
  }
}

/** @type {Scenario} */
export async function selectCalls(page) {
  for (const [width, verb] of /** @type {const} */ ([[1280, "Approve"], [375, "Deny"]])) {
    const run = await hold(page, Array.from({ length: 12 }, (_, order) => refund(width + order, 15)));
    await page.setViewportSize({ width, height: 2400 }); // nothing needs to scroll
    await visit(page, "waiting/" + run.run_id);
    await seeUsable(page, 12);
    const dialog = await openList(page, run);
    await dialog.getByRole("button", { name: "Deny 0 calls", disabled: false }).waitFor();
    await stopClock(page);
    await dialog.getByRole("checkbox").last().check();
    await press(page, "Select all");
    await clickAtOnce(button(dialog, `${verb} 12 calls`));
    await dialog.waitFor({ state: "detached" });
    await resumeClock(page);
    await awaitEnd(page, run);
  }
}
