// Scenarios for visitor_test.go, in which an operator tries a draft in another tenant.
import assert from "node:assert/strict";
import { assertAbsent, press, say, see, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page @param {string} input */
async function tryInGlobex(page, input) {
  await visit(page, "agent/desk");
  await page.getByLabel("Try it in the tenant").selectOption("globex");
  await say(page, input);
}

/** @type {Scenario} */
export async function rate(page) {
  await tryInGlobex(page, "hello");
  for (const pressed of [true, false]) {
    await page.getByRole("button", { name: "Good response", disabled: false }).click();
    await page.getByRole("button", { name: "Good response", pressed }).waitFor();
  }
}

/** @type {Scenario} */
export async function approveOwnCall(page) {
  await tryInGlobex(page, "shop__drop {}");
  await see(page, "Deny");
  await visit(page, "waiting");
  await page.getByRole("heading", { name: "Approvals" }).waitFor();
  await page.route("**/approve", (route) => route.fetch().then(() => route.abort()));
  await press(page, "Approve");
  assert.match(await page.locator(".notification").innerText(), /^shop__drop is approved/); // read once: no other notification may come first
  await visit(page, "agent/desk");
  await see(page, "I read: dropped");
}

/** @type {Scenario} */
export async function awaitOtherApprover(page) {
  await tryInGlobex(page, "shop__drop {}");
  await see(page, "Someone else must approve the calls of your own Runs.");
  await assertAbsent(page.getByRole("button", { name: "Approve", exact: true }));
}
