// Scenarios for feedback_test.go.
import assert from "node:assert/strict";
import { capture, follow, press, see, seeRows, submit, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function rate(page, given) {
  /** @param {string} name */
  const chosen = (name) => page.getByRole("button", { name, pressed: true, disabled: false }).waitFor();
  await visit(page, "run/" + given.id);
  await press(page, "Good response");
  await chosen("Good response");
  await press(page, "Comment on this response");
  await capture(page, given, "feedback-comment");
  await submit(page, "Save", { "What was good?": "It found <b>a teapot</b>." });
  await page.getByRole("listitem").getByText("It found <b>a teapot</b>.").waitFor();
  await press(page, "Bad response");
  await chosen("Bad response");
  await page.getByRole("listitem").filter({ hasText: "Bad" }).getByText("It found <b>a teapot</b>.").waitFor();
  await capture(page, given, "feedback");
}

/** @type {Scenario} */
export async function compareAndDownload(page, given) {
  await visit(page, "agent/support?tab=versions");
  await page.getByRole("row", { name: "current" }).getByRole("cell", { name: "2.0", exact: true }).waitFor();
  await page.getByRole("link", { name: "100%" }).waitFor();
  await capture(page, given, "versions");
  await follow(page, "Bad: 1");
  await seeRows(page, 1);
  const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download as a case")]);
  assert.equal(download.suggestedFilename(), given.id + ".yaml");
  await capture(page, given, "rated-runs");
}

/** @type {Scenario} */
export async function listUsersAndConversations(page, given) {
  await visit(page, "usage?by=user");
  await page.getByRole("row", { name: "acme/root" }).getByRole("cell", { name: "220", exact: true }).waitFor();
  await capture(page, given, "usage-by-user");
  await visit(page, "conversations?q=teapot");
  await page.getByRole("group", { name: "Conversations" }).waitFor();
  await seeRows(page, 1);
  await capture(page, given, "conversations");
  await follow(page, "shop__find");
  await see(page, "I read: a teapot");
}
