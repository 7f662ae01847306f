// Scenarios for clicks_test.go. They check that a click of Cho's decides only what Cho has looked at.
import assert from "node:assert/strict";
import { isInView } from "./geometry.js";
import { capture, post, press, see, seeCount, seeEqual, seeFinished, seeInView, seeTexts, visit } from "./helpers.js";
import { approveButton, hold, openList, refund } from "./layout.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page @param {number} count */
const seeCards = (page, count) => seeCount(page.getByRole("article"), count);

/** @type {Scenario} */
export async function selectAmongDuplicates(page, given) {
  const dialog = await openList(page, await hold(page, [
    '{"to":"é","amount":15,"in":{"a":[1,2],"b":12345678901234567890}}',
    '{"amount":15.0, "in":{"b":12345678901234567890,"a":[1,2]},"to":"\\u00e9"}',
    '{"to":"é","amount":150,"in":{"a":[1,2],"b":12345678901234567890}}',
    '{"to":"é","amount":"15","in":{"a":[1,2],"b":12345678901234567890}}',
    '{"to":"é","amount":15,"in":{"a":[2,1],"b":12345678901234567890}}',
    '{"to":"é","amount":15,"in":{"a":[1,2],"b":12345678901234567891}}',
  ].map((json) => "desk__refund " + json).concat("desk__refund {}", "desk__tag {}")));
  const warning = "Another waiting call has the same arguments";
  await dialog.locator("[data-call=call2]").getByText(warning).waitFor();
  await page.locator("article").nth(1).getByText(warning).waitFor();
  await press(page, "Select all");
  await see(page, '"Select all" skips 1 call: 1 identical to another waiting call.');
  await seeEqual(() => dialog.getByRole("checkbox", { checked: false }).getAttribute("aria-label"), "2. desk__refund");
  await capture(page, given, "duplicates");
  await press(page, "Select the skipped too");
  await dialog.locator(".reminder").getByText("1 identical to another waiting call").waitFor();
  await press(page, "Deny 8 calls");
  await see(page, "Denied 8 calls.");
}

/** @type {Scenario} */
export async function passEveryRow(page) {
  await page.setViewportSize({ width: 1280, height: 720 });
  const dialog = await openList(page, await hold(page, Array.from({ length: 20 }, (_, i) => refund(i + 1, i === 17 ? 9000 : 15))));
  await press(page, "Select all");
  const approve = dialog.getByRole("button", { name: "Approve 20 calls" });
  assert.equal(await approve.evaluate(isInView), false); // read once: it must never be in view before the last rows
  await approve.scrollIntoViewIfNeeded();
  await seeInView(dialog.getByLabel("Arguments of call 18"));
  await seeInView(dialog.getByText("20 × desk__refund"));
}

/** @type {Scenario} */
export async function readBadges(page) {
  for (const [spec, input, badges] of /** @type {[string, string, string[]][]} */ ([
    ["support", 'run_code {"code":"1"}', []],
    ["team", 'shop_agent {"task":"Refund 7"}', []],
    ["support", "shop__find {}", ["read-only"]],
  ])) {
    const run = await post(page, "ann", "/runs", { spec, input, wait: true });
    await visit(page, "waiting/" + run.run_id);
    const card = page.getByRole("article", { name: input.split(" ")[0] });
    await approveButton(card).waitFor();
    await seeTexts(card.locator("h2 .badge"), badges);
  }
}

/** @type {Scenario} */
export async function approveCallsOfSubAgent(page) {
  const task = [1, 2, 3].map((order) => `shop__drop {"order":${order}}`).join(" && ");
  const input = "shop_agent " + JSON.stringify({ task: "stock_agent " + JSON.stringify({ task }).replaceAll("&", "\\u0026") });
  const run = await post(page, "ann", "/runs", { spec: "team", input });
  await visit(page, "run/" + run.run_id);
  for (const count of [3, 2, 1]) {
    await seeCards(page, count);
    await press(page, "Approve");
  }
  await seeFinished(page);
}
