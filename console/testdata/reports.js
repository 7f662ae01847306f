// Scenarios for reports_test.go.
import assert from "node:assert/strict";
import { capture, follow, see, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function viewLongWait(page, given) {
  await visit(page, "run/run_slow");
  await see(page, "15m 0s");
  await see(page, "Download as a case");
  const widths = await page.locator(".track i").evaluateAll((bars) => bars.map((bar) => Math.round(parseFloat(bar.style.width))));
  assert.deepEqual(widths, [40, 20, 40], "two calls of one second surround an approval of 15 minutes");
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
