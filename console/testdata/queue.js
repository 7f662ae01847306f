// Scenarios for the order of Approvals, in states_test.go.
import assert from "node:assert/strict";
import { eventually, follow, post, see, seeValue, visit } from "./helpers.js";
import { poll } from "./layout.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {number} order */
const pay = (order) => `bank__pay {"order":${order}}`;

/** @param {Page} page @param {string} input */
const hold = (page, input) => post(page, "ann", "/runs", { spec: "bank", input, wait: true });

/** @param {number} first @param {number} last */
const range = (first, last) => Array.from({ length: last - first + 1 }, (_, i) => first + i);

/** @param {Page} page @param {number[]} expected */
const seeOrders = (page, expected) => eventually(async () => {
  const shown = await page.getByLabel("Arguments of bank__pay").allTextContents();
  assert.deepEqual(shown.map((json) => JSON.parse(json).order), expected);
});

/** @type {Scenario} */
export async function waitAgainInLongQueue(page) {
  const old = await hold(page, `${pay(0)} then ${pay(23)}`);
  const partly = await hold(page, `${pay(99)} && ${pay(1)}`);
  for (const order of range(2, 22)) await hold(page, pay(order));
  await visit(page, "waiting");
  await seeOrders(page, [0, 99, ...range(1, 19)]);
  await post(page, "ada", `/runs/${old.run_id}/deny`, { wait: true });
  // This Run's row is now the one that has changed last, but its remaining wait is the oldest.
  await post(page, "ada", `/runs/${partly.run_id}/approve`, { call_id: "call", wait: true });
  await poll(page);
  await seeOrders(page, range(1, 20));
  await page.reload();
  await seeOrders(page, range(1, 20));
  await follow(page, "Next page");
  await seeOrders(page, [21, 22, 23]);
  await page.reload();
  await seeOrders(page, [21, 22, 23]);
}

/** @type {Scenario} */
export async function pushCardOut(page) {
  const oldest = await hold(page, pay(0));
  for (const order of range(1, 20)) await hold(page, pay(order));
  // A listing can miss a Run whose status changes between its two queries.
  await page.route(/waiting=true/, async (route) => {
    /** @type {{runs: RunRow[]}} */
    const { runs } = await (await route.fetch()).json();
    await route.fulfill({ json: { runs: runs.filter((row) => row.run_id !== oldest.run_id) } });
  });
  await visit(page, "waiting");
  await seeOrders(page, range(1, 20));
  await page.getByLabel("Reason to deny").last().fill("Typed");
  await page.unrouteAll({ behavior: "wait" });
  await poll(page);
  await seeOrders(page, range(0, 20));
  await seeValue(page.getByLabel("Reason to deny").last(), "Typed");
}

/** @type {Scenario} */
export async function exceedLimit(page) {
  for (const order of range(1, 202)) await hold(page, pay(order));
  await visit(page, "waiting");
  await seeOrders(page, range(1, 20));
  await see(page, "More than 200 Runs wait.");
  await follow(page, "Show the later Runs");
  await seeOrders(page, [201, 202]);
  await see(page, "These pages omit the Runs that started before");
  await follow(page, "Show the earlier Runs");
  await seeOrders(page, range(1, 20));
}
