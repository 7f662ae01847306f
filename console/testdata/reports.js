// Scenarios for reports_test.go.
import assert from "node:assert/strict";
import { assertAbsent, capture, eventually, follow, press, see, seeEqual, seeText, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function viewLongWait(page, given) {
  await visit(page, "run/run_slow");
  await see(page, "15m 0s");
  await see(page, "Download as a case");
  const widths = () => page.locator(".track i").evaluateAll((bars) => bars.map((bar) => Math.round(parseFloat(bar.style.width))));
  await seeEqual(widths, [40, 20, 40], "two calls of one second surround an approval of 15 minutes");
  await capture(page, given, "long-wait");
}

/** @type {Scenario} */
export async function compareFailingServers(page, given) {
  await visit(page, "overview");
  await page.getByRole("link", { name: "old", exact: true }).waitFor();
  await follow(page, "All servers");
  await page.getByRole("listitem").filter({ hasText: "old" }).getByText("Failing for acme/ann").waitFor();
  await capture(page, given, "failing-server");
}

/** @type {Scenario} */
export async function viewUsage(page, given) {
  await visit(page, "usage");
  await see(page, "€0.11 of €2.00");
  await see(page, "110 of 5,000");
  await page.getByRole("img", { name: "Cost over time" }).waitFor();
  await capture(page, given, "budget");
  await visit(page, "usage?from=2020-01-01&to=2020-01-31");
  await see(page, "No model usage is recorded in this period.");
  await page.getByLabel("Date range").selectOption("Last 7 days");
  await page.getByRole("cell", { name: "archive" }).waitFor();
  await page.getByLabel("First day").fill("2999-01-01");
  await see(page, "The first day is after the last day.");
}

/** @type {Scenario} */
export async function viewCacheUse(page, given) {
  await visit(page, "run/" + given.run);
  await see(page, "Download as a case");
  await page.locator('.waterfall [data-kind="model"] > button').click();
  await see(page, "60% of input from cache");
  await visit(page, "usage");
  for (const [column, want] of [["Uncached input", "100"], ["Cache reads", "600"], ["Cache writes", "300"], ["Input from cache", "60%"]]) {
    await seeText(page.locator(`td[data-label="${column}"]`), want);
  }
  await capture(page, given, "cache");
}

/** @type {Scenario} */
export async function viewBudgetPerUser(page, given) {
  await visit(page, "usage?tenant=acme");
  await see(page, "€0.50 for each user");
  await assertAbsent(page.getByText("No budget limits this usage"));
  await capture(page, given, "budget-per-user");
}

/** @type {Scenario} */
export async function viewOlderRequest(page, given) {
  await visit(page, "turn/run_older?n=2");
  await see(page, "The descriptions and schemas of the tools were not recorded.");
  await see(page, "shop__find");
  await capture(page, given, "older-request");
}

/** @type {Scenario} */
export async function viewChangedRequest(page, given) {
  await visit(page, "turn/run_changed?n=3");
  for (const line of ["Added tools: shop__order", "Removed tools: shop__drop", "Changed tools: shop__find"]) await see(page, line);
  const changes = async () => (await page.getByLabel("Change of the instructions").innerText()).split("\n").filter(Boolean);
  await seeEqual(changes, ["-shop sells <b>tea</b>", "+shop sells coffee"]);
  await page.getByLabel("Instructions", { exact: true }).getByText("shop sells coffee").waitFor();
  await capture(page, given, "changed-request");
}

/** @type {Scenario} */
export async function viewSlowStart(page, given) {
  await visit(page, "run/run_cold");
  await see(page, "Short pauses between the steps add up to 30 ms.");
  await see(page, "Download as a case");
  const rows = async () => (await page.locator("button.span").allInnerTexts()).map((row) => row.replaceAll(/\s+/g, " "));
  await seeEqual(rows, [
    "Waiting for a worker 3 s", "Connecting to servers 22 s", "Changing workers 5 s", "small 20 ms",
  ]);
  await press(page, "Connecting to servers 22 s");
  await see(page, "Servers: shop.");
  await capture(page, given, "slow-start");
  await page.setViewportSize({ width: 375, height: 800 });
  await capture(page, given, "slow-start-narrow");
  await page.setViewportSize({ width: 1280, height: 800 });
}

/**
 * The only suspended Run waits for two calls. The user has the longest menu.
 * @type {Scenario}
 */
export async function viewMenu(page, given) {
  await page.getByRole("link", { name: "Approvals 2", exact: true }).waitFor();
  await capture(page, given, "menu");
  for (const height of [500, 800]) {
    await page.setViewportSize({ width: 1280, height });
    await eventually(async () => {
      const box = await page.getByRole("button", { name: "Sign out" }).boundingBox();
      assert.ok(box && box.y + box.height <= height, `Sign out is cut off at a height of ${height}`);
    });
  }
}
