// Scenarios for outbox_test.go.
import assert from "node:assert/strict";
import { openChat, openNewChat, received, request, seeCalls, seeIdle, seeReceived, sending, signIn, type } from "./chatting.js";
import { assertCount, capture, eventually, messageBox, post, press, say, see, seeEqual, seeValue, visit } from "./helpers.js";

/** @import { Page, Route } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const sends = /\/v1\/(runs|conversations\/[^/]+\/messages)$/;

/** @param {Route} route */
const loseResponse = (route) => route.fetch().then(() => route.abort());

/**
 * Holds the page's next message, and returns a function that waits for its request.
 * @param {Page} page
 */
async function holdNext(page) {
  /** @type {PromiseWithResolvers<Route>} */
  const held = Promise.withResolvers();
  await page.route(sends, held.resolve, { times: 1 });
  return () => held.promise;
}

/** @param {Page} page @param {string} input */
async function edit(page, input) {
  await press(page, "Edit");
  await page.getByLabel("Edited message").fill(input);
  await press(page, "Send the edit");
}

/** @type {Scenario} */
export async function typeQuickly(page, given) {
  await openNewChat(page, "support");
  const held = await holdNext(page);
  await type(page, "aa3", "thanks");
  await sending(page).nth(1).getByText("Waiting").waitFor();
  await capture(page, given, "outbox");
  await (await held()).continue();
  const more = Array.from({ length: 12 }, (_, i) => `m${i}`);
  await type(page, ...more); // meanwhile the page changes from the new chat to its conversation
  await seeReceived(page, "ann", [["aa3", "thanks", ...more]]);
  await see(page, /I read: m11/);
  await seeValue(messageBox(page), "");
}

/** @type {Scenario} */
export async function loseResponses(page) {
  await openNewChat(page, "support");
  await page.route(sends, loseResponse, { times: 1 });
  await type(page, "one", "two");
  await see(page, "I read: two");
  await page.route(sends, loseResponse, { times: 2 });
  await type(page, "three", "four");
  await see(page, "I read: four");
  assert.deepEqual(await received(page, "ann"), [["one", "two", "three", "four"]]);
  await seeValue(messageBox(page), "");
}

/** @type {Scenario} */
export async function loseResponseToEdit(page) {
  const run = await openChat(page, "ann", "support", "hello");
  await seeIdle(page);
  await page.route(sends, loseResponse, { times: 1 });
  const repeated = page.waitForResponse(sends);
  await edit(page, "shop__drop {}");
  await repeated;
  await page.getByRole("article", { name: "shop__drop" }).waitFor();
  /** @type {{runs: Run[]}} */
  const { runs } = await (await request(page, "ann", "/conversations/" + run.run_id)).json();
  assert.deepEqual(runs.map((one) => one.status), ["completed", "suspended"], "the repeat must not cancel the edit's own Run");
}

/** @type {Scenario} */
export async function reloadWithLostRequest(page) {
  await openNewChat(page, "support");
  const held = await holdNext(page);
  await type(page, "one", "two");
  await held();
  await page.reload();
  await see(page, "I read: two");
  assert.deepEqual(await received(page, "ann"), [["one", "two"]]);
}

/** @type {Scenario} */
export async function reloadWithLostResponse(page) {
  const held = await holdNext(page);
  await type(page, "three", "four");
  await (await held()).fetch();
  await page.reload();
  await see(page, "I read: four");
  assert.deepEqual(await received(page, "ann"), [["one", "two", "three", "four"]]);
  await seeValue(messageBox(page), "");
}

/** @type {Scenario} */
export async function rejectFirstMessage(page) {
  await openChat(page, "ann", "support", "hello");
  const held = await holdNext(page);
  await type(page, "one", "two");
  await page.keyboard.type("three");
  await (await held()).fulfill({ status: 400, json: { error: { message: "This is not allowed." } } });
  await page.getByRole("alert").getByText("This is not allowed.").waitFor();
  await seeValue(messageBox(page), "one\ntwo\nthree");
  assert.deepEqual(await received(page, "ann"), [["hello"]]);
}

/**
 * Loses the response to the page's next message, and returns a function that waits for its repeat.
 * @param {Page} page
 */
async function loseAndHoldRepeat(page) {
  const repeat = await holdNext(page);
  await page.route(sends, loseResponse, { times: 1 }); // the last route comes first
  return repeat;
}

/** @param {Route} route @param {number} status */
const refuse = (route, status) => route.fulfill({ status, json: { error: { message: "This is not allowed." } } });

/** @param {Page} page @param {string[]} expected */
const seeLastReceived = (page, expected) => eventually(async () => assert.deepEqual((await received(page, "ann")).at(-1), expected));

/** @type {Scenario} */
export async function rejectRepeat(page) {
  await openChat(page, "ann", "support", "hello");
  await seeIdle(page);
  const repeat = await loseAndHoldRepeat(page);
  await type(page, "refund it");
  await refuse(await repeat(), 403);
  await page.getByRole("alert").getByText(/may have arrived.*This is not allowed/).waitFor();
  await see(page, "I read: refund it");
  await seeValue(messageBox(page), "refund it");
  await type(page, "", "thanks"); // the user sends it again nevertheless
  await seeLastReceived(page, ["hello", "refund it", "thanks"]);
}

/** @type {Scenario} */
export async function resendWithLaterText(page) {
  await openChat(page, "ann", "support", "hello");
  await seeIdle(page);
  const repeat = await loseAndHoldRepeat(page);
  await type(page, "refund it", "thanks");
  await refuse(await repeat(), 403);
  await page.getByRole("alert").getByText("may have arrived").waitFor();
  await seeValue(messageBox(page), "refund it\nthanks");
  await type(page, "");
  await seeLastReceived(page, ["hello", "refund it", "thanks"]);

  // Two messages lose their responses, and the user cancels each. The one that returns last comes first in the composer.
  for (const input of ["one", "two"]) await page.route(sends, (route) => (route.request().postDataJSON().input === input ? loseResponse(route) : route.fallback()));
  await type(page, "one", "two");
  for (const input of ["one", "two"]) {
    const card = sending(page).filter({ hasText: new RegExp("^" + input) });
    await card.getByText("Trying again").waitFor();
    await card.getByRole("button", { name: "Cancel sending" }).click();
  }
  await seeValue(messageBox(page), "two\none");
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await messageBox(page).fill("first\ntwo\none\none more"); // the last line only starts like a returned message
  await type(page, "");
  await seeLastReceived(page, ["hello", "refund it", "thanks", "one", "two", "first", "one more"]);
}

/** @type {Scenario} */
export async function rejectRepeatElsewhere(page) {
  await openChat(page, "ann", "support", "hello");
  const repeat = await loseAndHoldRepeat(page);
  await type(page, "refund it");
  const route = await repeat();
  await visit(page, "runs");
  await page.getByRole("heading", { name: "Runs" }).waitFor();
  await refuse(route, 404);
  assert.match(await page.locator(".notification").innerText(), /^Your message is back in its conversation.*may have arrived/); // read once: no other notification may come first
}

/** @type {Scenario} */
export async function delayRepeat(page) {
  for (const status of [429, 401]) {
    await openChat(page, "ann", "support", "hello");
    const repeat = await loseAndHoldRepeat(page);
    await type(page, "refund it", "thanks");
    await refuse(await repeat(), status);
    if (status === 401) await signIn(page, "ann");
    await seeLastReceived(page, ["hello", "refund it", "thanks"]);
    await sending(page).first().waitFor({ state: "detached" });
    await seeValue(messageBox(page), "");
  }
}

/**
 * Sends a file whose response is lost, and tries again with a result.
 * @param {Page} page @param {number} status
 */
async function repeatUpload(page, status) {
  await openChat(page, "ann", "writer", "hello");
  const repeat = await loseAndHoldRepeat(page);
  await page.locator(".composer [type=file]").setInputFiles({ name: "receipt.txt", mimeType: "text/plain", buffer: Buffer.from("tea") });
  await say(page, "read this");
  await press(page, "Try again to send");
  await refuse(await repeat(), status);
}

/** @type {Scenario} */
export async function cancelLimitedRepeat(page) {
  await repeatUpload(page, 429);
  await sending(page).getByText("This is not allowed.").waitFor();
  await press(page, "Cancel sending");
  await page.getByRole("alert").getByText("may have arrived").waitFor();
}

/** @type {Scenario} */
export async function expireDuringRepeatedUpload(page) {
  await repeatUpload(page, 401);
  await signIn(page, "ann");
  await page.locator(".notification").getByText("may have arrived").waitFor();
  await page.getByRole("button", { name: "Remove receipt.txt" }).waitFor();
  await messageBox(page).fill("read this\nthanks"); // the file stays with its message
  await type(page, "");
  await seeLastReceived(page, ["hello", "read this", "thanks"]);
}

/** @type {Scenario} */
export async function waitTooLong(page) {
  await openChat(page, "ann", "support", "hello");
  const held = await holdNext(page);
  await type(page, "one", "two");
  const route = await held();
  await page.evaluate(() => {
    const now = Date.now;
    Date.now = () => now() + 6 * 60_000;
  });
  await route.abort();
  await sending(page).getByText("Paused").waitFor();
  assert.deepEqual(await received(page, "ann"), [["hello"]]);
  await press(page, "Try again to send");
  await seeReceived(page, "ann", [["hello", "one", "two"]]);
}

/** @type {Scenario} */
export async function stopWithMessageInOutbox(page) {
  await openChat(page, "ann", "support", "pause here");
  await page.route(sends, (route) => route.abort());
  await type(page, "and refund it");
  await sending(page).getByText("Trying again").waitFor();
  await press(page, "Stop");
  await seeIdle(page);
  await sending(page).first().waitFor({ state: "detached" });
  await seeValue(messageBox(page), "and refund it");
}

/** @type {Scenario} */
export async function changeUserWithMessageInOutbox(page) {
  await openNewChat(page, "support");
  const held = await holdNext(page);
  await type(page, "private");
  await (await held()).fulfill({ status: 401, json: { error: { message: "The token has expired." } } });
  await signIn(page, "sam");
  assert.doesNotMatch(page.url(), /#/, "the next user must not get the last one's address");
  await openNewChat(page, "support");
  await say(page, "hello");
  await see(page, "I read: hello");
  assert.deepEqual(await received(page, "sam"), [["hello"]]);

  await page.evaluate(() => dispatchEvent(new CustomEvent("unauthorized", { detail: "The token has expired." })));
  await signIn(page, "ann");
  await seeReceived(page, "ann", [["private"]]);

  // The same user keeps their page, and the files that were being sent.
  await openChat(page, "ann", "support", "hello");
  const upload = await holdNext(page);
  await page.locator(".composer [type=file]").setInputFiles({ name: "receipt.txt", mimeType: "text/plain", buffer: Buffer.from("tea") });
  await say(page, "read this");
  await (await upload()).fulfill({ status: 401, json: { error: { message: "The token has expired." } } });
  await signIn(page, "ann");
  await page.getByRole("button", { name: "Remove receipt.txt" }).waitFor();
  await seeValue(messageBox(page), "read this");
}

/** @type {Scenario} */
export async function writeBeforeConnectAppears(page) {
  await openNewChat(page, "assistant");
  await page.route("**/messages", async (route) => {
    await see(page, "Connect crm?");
    await route.continue();
  });
  await type(page, 'connect_server {"server":"crm"}', "thanks");
  await see(page, "I read: thanks");
  await seeCalls(page, ["Connect crmskipped"]);
  await assertCount(page.locator(".exchange"), 1); // the message has steered the Run, and cancelled nothing
}

/** @type {Scenario} */
export async function writeOnOtherVersion(page, given) {
  const first = await openChat(page, "cho", "bank", "hello");
  await seeIdle(page);
  await edit(page, "hi");
  await see(page, "I read: hi");
  await press(page, "Previous version");
  await see(page, "I read: hello");

  // The page does not know of this Run.
  const working = await post(page, "cho", `/conversations/${first.run_id}/messages`, { input: "bank__hang {} && bank__note {}" });
  await eventually(async () => assert.match(await (await request(page, "cho", `/runs/${working.run_id}/records`)).text(), /tool_call_started/));
  await say(page, "stop");
  await see(page, "waits for the next turn");
  await page.request.get(given.gate);
  await see(page, "I read: stop");

  // While the agent is idle, a message continues the shown version.
  await seeIdle(page);
  await visit(page, `chat/${first.run_id}?run=${first.run_id}`);
  await see(page, "I read: hello");
  await type(page, "one", "two");
  await see(page, "I read: two");
  await seeEqual(() => page.locator(".message.user .verbatim").allInnerTexts(), ["hello", "one", "two"]);
}
