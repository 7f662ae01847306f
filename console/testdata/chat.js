// Scenarios for chat_test.go.
import assert from "node:assert/strict";
import { assertAbsent, assertCount, followUp, press, see, seeFinished, seeRows, seeValue, startRun, submit, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function seePartialText(page) {
  await startRun(page, "pause **before** the end");
  await see(page, /^I read:\s*$/);
  await page.reload();
  await see(page, /^I read:\s*$/);
}

/** @type {Scenario} */
export async function approveFollowUp(page) {
  await see(page, /^I read: pause before the end\s*$/);
  await page.locator(".markdown strong", { hasText: "before" }).waitFor();
  await followUp(page, 'shop__drop {"item":"100% porcelain & gold"}');
  await page.getByRole("article").getByRole("blockquote").getByText("porcelain").waitFor();
  await press(page, "Approve");
  await see(page, "I read: dropped");
  await see(page, "I read: pause before the end");
  await seeFinished(page);
  return page.url().split("/").at(-1);
}

/** @type {Scenario} */
export async function findBySearch(page, { id }) {
  await visit(page, "runs");
  await seeRows(page, 50);
  const run = page.getByRole("link", { name: "porcelain" });
  await assertAbsent(run, "the Run must not be on the first page");
  await page.getByRole("link", { name: "Next page" }).click();
  await see(page, "First page");
  await page.keyboard.press("/");
  await page.keyboard.type("100%");
  await run.waitFor();
  await page.keyboard.type(" Porcelain &");
  await page.waitForURL(/q=100%25\+Porcelain\+%26$/);
  await page.getByLabel("Status").selectOption("completed");
  await page.waitForURL(/status=completed/);
  await page.reload();
  await seeRows(page, 1);
  await seeValue(page.getByRole("searchbox"), "100% Porcelain &");
  await run.click();
  await see(page, id);
  await see(page, "cho approved shop__drop");
  await page.getByRole("link", { name: "View Run" }).click();
  await see(page, "Run 1 of 2");
  await page.goBack();
  await page.goBack();
  await page.getByRole("link", { name: "Clear filters" }).click();
  await press(page, "More filters");
  await submit(page, "Add filters", { "Metadata key": "ticket", "Metadata value": "4321" });
  await see(page, "Where is order 4321?");
  await seeRows(page, 1);
}

/** @type {Scenario} */
export async function viewUntrustedOutput(page, { id }) {
  await visit(page, "run/" + id);
  await see(page, "End of output");
  await seeFinished(page);
  await press(page, /^shop__paint/);
  await press(page, "Show as Markdown");
  await page.locator(".waterfall .markdown table").waitFor();
  await see(page, "Image not loaded: tracker");
  await see(page, "<script>");
  await see(page, "evilU+202Etxt");
  // The PNG from the tool is shown in the conversation and in the timeline. Its SVG is not.
  await page.waitForFunction(() => [...document.images].filter((image) => image.src.startsWith("blob:") && image.naturalWidth === 1).length === 2);
  await assertCount(page.locator("main img"), 2);
  await assertAbsent(page.locator(".markdown :is(script, iframe, style, svg, form, link, video, [id], [style], a:not([href^='http://']))"));
  await page.locator(".markdown").getByText("script link").first().click();
  assert.equal(await page.evaluate(() => "executed" in window), false); // read once: a script would have run during the click
}

/**
 * Removes the Content Security Policy, to check that the rendering is safe without it.
 * @type {Scenario}
 */
export async function removePolicy(page) {
  await page.route("**/console/", async (route) => route.fulfill({ body: await (await route.fetch()).body(), contentType: "text/html" }));
  await page.reload();
}

/** @type {Scenario} */
export async function recoverFromOutage(page) {
  await see(page, "hello");
  await page.route("**/v1/runs?*", (route) => route.abort());
  await page.getByRole("alert").getByText("The runtime cannot be reached.").waitFor();
  await see(page, "hello");
  await page.unrouteAll({ behavior: "wait" });
  await page.getByRole("alert").waitFor({ state: "detached" });
}
