// Scenarios for series_test.go.
import { capture, post, press, say, see, seeEqual, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

/** @param {number} order */
const pay = (order) => `bank__pay {"order":${order},"amount":1}`;

/** @type {Scenario} */
export async function giveSeries(page, given) {
  const run = await post(page, "cho", "/runs", { spec: "bank", input: pay(1) });
  await visit(page, "chat/" + run.run_id);
  await page.getByLabel("Also approve this tool's next calls").check();
  await page.getByLabel("Number of calls").selectOption("5");
  await see(page, "for 30 minutes");
  await capture(page, given, "series-card");
  await press(page, "Approve");
  await see(page, "has approved up to 5 more calls");
  await page.getByRole("button", { name: "Regenerate" }).waitFor();
  await say(page, pay(2));
  await see(page, "in a series");
  await see(page, "has approved up to 4 more calls");
  await capture(page, given, "series-notice");
}

/** @type {Scenario} */
export async function endSeries(page) {
  await page.reload();
  await press(page, "End");
  await page.getByText("has approved up to").waitFor({ state: "detached" });
  await say(page, pay(3));
  const choice = page.getByLabel("Also approve this tool's next calls");
  await seeEqual(() => choice.isChecked(), false);
  await page.getByRole("article", { name: "bank__pay" }).getByRole("button", { name: "Edit" }).click();
  await choice.waitFor({ state: "detached" });
}
