// Scenarios for tabs_test.go.
import assert from "node:assert/strict";
import { assertCount, eventually, post, press, see, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/**
 * Playwright keeps all tabs visible, so this imitates the browser.
 * @param {Page} tab @param {boolean} isHidden
 */
const setHidden = (tab, isHidden) => tab.evaluate((value) => {
  Object.defineProperty(document, "hidden", { value, configurable: true });
  document.dispatchEvent(new Event("visibilitychange", { bubbles: true }));
}, isHidden);

/** @type {Scenario} */
export async function openSevenTabs(page) {
  const run = await post(page, "cho", "/runs", { spec: "support", input: "shop__drop {}", wait: true });
  await visit(page, "chat/" + run.run_id);
  let tab = page;
  for (let count = 1; count < 7; count++) {
    await see(tab, "waiting for approval");
    await setHidden(tab, true);
    [tab] = await Promise.all([page.waitForEvent("popup"), page.evaluate(() => void open(location.href))]);
  }
  await press(tab, "Approve");
  await see(tab, "I read: dropped");
  await setHidden(page, false);
  await see(page, "I read: dropped");
  await see(page, "Approved by");
  await assertCount(page.locator(".call"), 1);
}

/** @type {Scenario} */
export async function hideDuringResponse(page) {
  const run = await post(page, "cho", "/runs", { spec: "support", input: "pause here" });
  await visit(page, "chat/" + run.run_id);
  await see(page, /^I read:\s*$/); // the previous chat shows "I read: dropped"
  await Promise.all([page.waitForEvent("requestfailed", (request) => request.url().endsWith("/events")), setHidden(page, true)]);
  await Promise.all([page.waitForResponse("**/events"), setHidden(page, false)]);
  await post(page, "cho", `/conversations/${run.run_id}/messages`, { input: "thanks", mode: "steer" });
  await see(page, "waits for the next turn");
  await eventually(async () => assert.equal((await page.locator(".markdown").innerText()).trim(), "I read:"));
}
