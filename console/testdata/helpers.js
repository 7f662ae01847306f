// Helpers for the browser scenarios. The Go tests call each scenario with a page and its arguments.
import assert from "node:assert/strict";
import { eventually, seeEqual } from "../../internal/testutil/browser/waiting.mjs";
import { geometryProblems, isInView } from "./geometry.js";

export * from "../../internal/testutil/browser/waiting.mjs";

/** @import { Locator, Page } from "playwright-core" */
/** @typedef {(page: Page, given: Record<string, string>) => Promise<string | string[] | void>} Scenario */

/** @param {Page} page @param {string} route */
export const visit = (page, route) => page.goto(page.url().split("#")[0] + "#/" + route);

/** @param {Page} page @param {string | RegExp} text */
export const see = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();

/**
 * Clicks a button. Playwright waits while a guarded button is inert, but the page may move it just before the click arrives.
 * A user would then click again, and so does this.
 * @param {Locator} button
 */
export async function click(button) {
  const ignored = button.and(button.page().locator("[data-ignored]"));
  do await button.click(); while (await ignored.count().catch(() => 0)); // read once: the click has set it, or closed the page
}

/** @param {Page} page @param {string | RegExp} name */
export const press = (page, name) => click(page.getByRole("button", { name, exact: true }).first());

/** @param {Page} page @param {string} name */
export const follow = (page, name) => page.getByRole("link", { name }).first().click();

/**
 * Sends a request to the API without the page's knowledge, as another tab would.
 * @param {Page} page @param {string} token @param {string} route @param {object} data @returns {Promise<Run>}
 */
export async function post(page, token, route, data) {
  const response = await page.request.post(new URL("/v1" + route, page.url()).href, { headers: { Authorization: "Bearer " + token }, data });
  assert.ok(response.ok(), await response.text());
  return response.json();
}

/**
 * Waits until the open dialog, or else the page, has no problem with its layout.
 * @param {Page} page @param {string} [message]
 */
export const seeGoodLayout = (page, message) => seeEqual(() => page.evaluate(geometryProblems), [], message);

/**
 * Waits until some elements are on the screen together, and neither clipped nor covered.
 * @param {...Locator} targets
 */
export const seeInView = (...targets) => eventually(async () => {
  for (const target of targets) assert.ok(await target.evaluate(isInView), `${target} is not in view`);
});

/**
 * Saves a screenshot if the -screenshots flag is set.
 * @param {Page} page @param {Record<string, string>} given @param {string} name
 */
export async function capture(page, { screenshots }, name) {
  if (screenshots) await page.screenshot({ path: `${screenshots}/${name}.png`, fullPage: true });
}

/**
 * Replaces the text of a field or a code editor with the keyboard. Playwright's fill() selects the old text only in the DOM,
 * and an editor that updates at that moment restores its own selection, which keeps the old text.
 * @param {Locator} box @param {string} text
 */
export async function write(box, text) {
  await box.press("ControlOrMeta+a");
  await box.page().keyboard.insertText(text);
}

/**
 * Fills in the open dialog and presses one of its buttons.
 * @param {Page} page @param {string} button @param {Record<string, string>} [fields]
 */
export async function submit(page, button, fields = {}) {
  const dialog = page.getByRole("dialog");
  for (const [name, value] of Object.entries(fields)) await write(dialog.getByRole("textbox", { name }), value);
  await dialog.getByRole("button", { name: button, exact: true }).click();
}

/** @param {Page} page */
export const editor = (page) => page.getByRole("textbox", { name: "Definition" });

/** @param {Page} page */
export const editorText = async (page) => {
  await editor(page).waitFor();
  return page.locator(".cm-line").allTextContents().then((lines) => lines.join("\n")); // read once: the editor appears with its text
};

/** @param {Page} page */
export const messageBox = (page) => page.getByRole("textbox", { name: "Message", exact: true });

/**
 * Sends a message in the chat that the page shows, once that has loaded.
 * @param {Page} page @param {string} input
 */
export async function say(page, input) {
  await page.locator(".messages :is(.exchange, .empty)").first().waitFor();
  await page.getByRole("button", { name: "Send the message", disabled: false }).waitFor();
  await messageBox(page).fill(input);
  await page.keyboard.press("Enter");
}

/**
 * Sends a message while the agent is working, through the menu beside Stop.
 * @param {Page} page @param {"Queue" | "Interrupt"} mode @param {string} input
 */
export async function sayNow(page, mode, input) {
  await page.getByRole("button", { name: "Send the message", disabled: false }).waitFor();
  await messageBox(page).fill(input);
  await press(page, "Other ways to send");
  await press(page, new RegExp("^" + mode));
}

/**
 * Sends a message in the chat, and opens the page of its Run.
 * @param {Page} page @param {string} input
 */
async function sayAndTrace(page, input) {
  await page.locator(".messages :is(.exchange, .empty)").first().waitFor();
  const earlier = await page.locator(".exchange").count(); // read once: the chat has loaded
  await say(page, input);
  await page.locator(".exchange").nth(earlier).getByRole("link", { name: "Trace" }).dispatchEvent("click"); // it moves while text streams
  await page.getByRole("heading", { name: "Timeline" }).waitFor();
}

/** @param {Page} page @param {string} input */
export async function startRun(page, input, agent = "support") {
  await visit(page, "chat?agent=" + agent);
  await sayAndTrace(page, input);
}

/**
 * Continues the conversation of the Run whose page is open, once that Run has finished. An earlier message would steer it.
 * @param {Page} page @param {string} input @param {{name: string, mimeType: string, buffer: Buffer}[]} [files]
 */
export async function followUp(page, input, files) {
  await seeFinished(page);
  await follow(page, "Continue in Chat");
  if (files) await page.locator(".composer [type=file]").setInputFiles(files);
  await sayAndTrace(page, input);
}

/**
 * Waits until the Run whose page is open has finished.
 * @param {Page} page
 */
export const seeFinished = (page) => see(page, "Download as a case");

/** @param {Page} page @param {number} count */
export const seeRows = (page, count) => page.waitForFunction((n) => document.querySelectorAll("tbody tr").length === n, count);

/**
 * Stops the clock with which the page measures durations. Its timers continue.
 * @param {Page} page @param {number} ms
 */
export const setClock = (page, ms) => page.evaluate((now) => {
  performance.now = () => now;
}, ms);

/**
 * Takes an action that makes the page ask, and returns the question's type and text.
 * @param {Page} page @param {"accept" | "dismiss"} answer @param {() => Promise<unknown>} action
 */
export async function answering(page, answer, action) {
  const asked = page.waitForEvent("dialog").then(async (dialog) => {
    await dialog[answer]();
    return `${dialog.type()} ${dialog.message()}`;
  });
  return (await Promise.all([asked, action()]))[0];
}
