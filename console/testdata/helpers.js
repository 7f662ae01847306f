// Helpers for the browser scenarios. The Go tests call each scenario with a page and its arguments.

/** @import { Page } from "playwright-core" */
/** @typedef {(page: Page, given: Record<string, string>) => Promise<string | string[] | void>} Scenario */

/** @param {Page} page @param {string} route */
export const visit = (page, route) => page.goto(page.url().split("#")[0] + "#/" + route);

/** @param {Page} page @param {string | RegExp} text */
export const see = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();

/** @param {Page} page @param {string | RegExp} name */
export const press = (page, name) => page.getByRole("button", { name, exact: true }).first().click();

/** @param {Page} page @param {string} name */
export const follow = (page, name) => page.getByRole("link", { name }).first().click();

/**
 * Saves a screenshot if the -screenshots flag is set.
 * @param {Page} page @param {Record<string, string>} given @param {string} name
 */
export async function capture(page, { screenshots }, name) {
  if (screenshots) await page.screenshot({ path: `${screenshots}/${name}.png`, fullPage: true });
}

/**
 * Fills in the open dialog and presses one of its buttons.
 * @param {Page} page @param {string} button @param {Record<string, string>} [fields]
 */
export async function submit(page, button, fields = {}) {
  const dialog = page.getByRole("dialog");
  for (const [name, value] of Object.entries(fields)) await dialog.getByRole("textbox", { name }).fill(value);
  await dialog.getByRole("button", { name: button, exact: true }).click();
}

/** @param {Page} page @param {string} input */
export async function startRun(page, input) {
  await press(page, "Start a Run");
  await page.getByRole("dialog").getByLabel("Spec").selectOption("support");
  await submit(page, "Start", { Input: input });
}

/** @param {Page} page @param {string} input */
export async function followUp(page, input) {
  await see(page, "Send follow-up");
  await page.getByLabel("Follow-up message").fill(input);
  await page.keyboard.press("Control+Enter");
}

/** @param {Page} page @param {number} count */
export const seeRows = (page, count) => page.waitForFunction((n) => document.querySelectorAll("tbody tr").length === n, count);
