// Helpers for the scenarios that send messages in Chat.
import assert from "node:assert/strict";
import { eventually, messageBox, post, seeTexts, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */

/** @param {Page} page @param {string} token @param {string} route */
export const request = (page, token, route) => page.request.get(new URL("/v1" + route, page.url()).href, { headers: { Authorization: "Bearer " + token } });

/**
 * Returns the messages that the runtime has received from a user, by conversation, oldest first.
 * @param {Page} page @param {string} token @returns {Promise<string[][]>}
 */
export async function received(page, token) {
  /** @type {{conversations: ConversationRow[]}} */
  const { conversations } = await (await request(page, token, "/conversations?tenant=acme&principal=" + token)).json();
  return Promise.all(conversations.toReversed().map(async ({ id }) => {
    /** @type {{runs: Run[]}} */
    const { runs } = await (await request(page, token, "/conversations/" + id)).json();
    return runs.flatMap((run) => [run, ...run.messages ?? []]).map((message) => message.input);
  }));
}

/** @param {Page} page @param {string} token @param {string[][]} expected */
export const seeReceived = (page, token, expected) => eventually(async () => assert.deepEqual(await received(page, token), expected));

/** @param {Page} page @param {string} token @param {string} spec @param {string} input */
export async function openChat(page, token, spec, input) {
  const run = await post(page, token, "/runs", { spec, input });
  await visit(page, "chat/" + run.run_id);
  await page.locator(`.exchange a[href$="${run.run_id}"]`).first().waitFor();
  return run;
}

/** @param {Page} page @param {string} agent */
export async function openNewChat(page, agent) {
  await visit(page, "chat?agent=" + agent);
  await page.locator(".welcome").getByText(agent).waitFor();
}

/**
 * Types messages as fast as possible, each followed by Enter.
 * @param {Page} page @param {...string} inputs
 */
export async function type(page, ...inputs) {
  await messageBox(page).focus();
  await page.keyboard.type(inputs.map((input) => input + "\n").join(""));
}

/** @param {Page} page */
export const seeIdle = (page) => page.getByRole("button", { name: "Regenerate" }).waitFor();

/** @param {Page} page */
export const sending = (page) => page.getByRole("group", { name: "Message being sent" });

/** @param {Page} page @param {string[]} texts */
export const seeCalls = (page, texts, selector = ".call summary") =>
  seeTexts(page.locator(selector), texts);

/** @param {Page} page @param {string} token */
export async function signIn(page, token) {
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
  await page.locator(".shell").waitFor();
}
