// Scenarios for uploads_test.go: a phone on a slow link. Within a test, each continues from the one before.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { assertAbsent, assertCount, capture, eventually, follow, messageBox, press, say, see, seeEqual, seeGoodLayout, seeValue, visit } from "./helpers.js";

/** @import { CDPSession, Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const question = "What does this receipt say?";

/** @param {Page} page */
const sending = (page) => page.getByRole("group", { name: "Message being sent" });

/** @param {Page} page */
const progress = (page) => sending(page).getByRole("progressbar").evaluate((/** @type {HTMLProgressElement} */ bar) => bar.value);

/** @type {WeakMap<Page, CDPSession>} Parallel tests share this module, and each has its own page. */
const networks = new WeakMap();

/** @param {Page} page */
async function networkOf(page) {
  const network = networks.get(page) ?? await page.context().newCDPSession(page);
  networks.set(page, network);
  await network.send("Network.enable");
  return network;
}

/** @param {Page} page @param {number} uploadThroughput In bytes per second, or -1 for no limit. */
async function throttle(page, uploadThroughput) {
  const network = await networkOf(page);
  await network.send("Network.emulateNetworkConditions", { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput });
}

/** @param {Page} page */
async function expectBackInComposer(page) {
  await sending(page).waitFor({ state: "detached" });
  await page.getByRole("button", { name: "Remove receipt.txt" }).waitFor();
  await seeValue(messageBox(page), question);
}

/**
 * Sends the question with a file whose upload would take over a minute, and waits until a part of it has been sent.
 * @param {Page} page
 */
async function startSlowUpload(page) {
  await throttle(page, 20_000);
  await page.locator(".composer [type=file]").setInputFiles({ name: "receipt.txt", mimeType: "text/plain", buffer: Buffer.from("tea 4.50\n".repeat(120_000)) });
  await say(page, question);
  await eventually(async () => assert.ok(await progress(page) > 0.02));
}

/**
 * Sends a message that the runtime gets in full, and holds the response. It returns a function that releases it.
 * @param {Page} page @param {string} input
 */
async function sayAndHoldResponse(page, input) {
  const network = await networkOf(page);
  await network.send("Fetch.enable", { patterns: [{ urlPattern: "*/messages", requestStage: "Response" }] });
  const responses = new EventEmitter();
  network.once("Fetch.requestPaused", () => responses.emit("held"));
  await Promise.all([once(responses, "held"), say(page, input)]);
  await sending(page).getByText("Finishing").waitFor();
  return () => network.send("Fetch.disable");
}

/**
 * Reloads the page, and checks the text in its message box.
 * @param {Page} page @param {string} text @param {string} [message]
 */
async function seeAfterReload(page, text, message) {
  await page.reload();
  await page.locator(".messages :is(.exchange, .empty)").first().waitFor();
  await seeValue(messageBox(page), text, message);
}

/** @type {Scenario} */
export async function showProgress(page, given) {
  await page.setViewportSize({ width: 375, height: 667 });
  await visit(page, "chat?agent=writer");
  await say(page, "hello");
  await see(page, "Regenerate");
  await startSlowUpload(page);
  await sending(page).getByText(question).waitFor();
  await sending(page).getByText("receipt.txt").waitFor();
  await seeGoodLayout(page);
  await capture(page, given, "upload-progress");

  // The message stays with its own conversation.
  await follow(page, "New chat");
  await see(page, "Write a message, or drop");
  await assertAbsent(sending(page));
  await page.goBack();
  assert.ok(await progress(page) < 1);
}

/** @type {Scenario} */
export async function cancelUpload(page, given) {
  await press(page, "Cancel sending");
  await expectBackInComposer(page);

  await page.route("**/messages", () => undefined, { times: 1 }); // the request is never sent
  await say(page, question);
  await sending(page).getByText("The upload is not moving").waitFor();
  await capture(page, given, "upload-stalled");
  await press(page, "Cancel sending");
  await expectBackInComposer(page);
  await assertAbsent(page.locator(".composer .error, .offline, .notification"));
  await seeEqual(() => messageBox(page).evaluate((box) => box === document.activeElement), true);
  await capture(page, given, "upload-cancelled");
}

/** @type {Scenario} */
export async function explainFailures(page, given) {
  await throttle(page, -1);
  /** @type {[number, string][]} The status 0 is a closed connection. */
  const cases = [[408, "Your connection is too slow"], [503, "cannot receive your files right now"], [0, "The upload was interrupted"]];
  for (const [status, explanation] of cases) {
    const json = { error: { message: "a message for programmers" } };
    await page.route("**/messages", (route) => (status ? route.fulfill({ status, json }) : route.abort()), { times: 1 });
    await say(page, question);
    await page.getByRole("alert").getByText(explanation).waitFor();
    if (status !== 408) await press(page, "Cancel sending"); // it may have arrived, so it has stayed in the outbox
    await expectBackInComposer(page);
    await page.locator(".offline").waitFor({ state: "detached" });
    await capture(page, given, "upload-failed-" + status);
  }
}

/** @type {Scenario} */
export async function finishUpload(page) {
  await page.route("**/messages", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await say(page, question);
  await press(page, "Try again to send");
  await sending(page).waitFor({ state: "detached" });
  await page.locator(".exchange", { hasText: question }).getByRole("button", { name: "Regenerate" }).waitFor();
  await assertCount(page.locator(".exchange"), 2, "a cancelled upload must deliver nothing");
  await assertAbsent(page.locator(".sending, .composer .error"));
}

/** @type {Scenario} */
export async function cancelTooLate(page, given) {
  const release = await sayAndHoldResponse(page, "thanks");
  await press(page, "Cancel sending");
  await page.getByRole("alert").getByText("it may have arrived").waitFor();
  await release();
  await see(page, "I read: thanks");
  await capture(page, given, "upload-cancelled-late");

  await say(page, "thanks"); // it has the same idempotency key
  await page.locator(".composer .error").waitFor({ state: "detached" });
  await say(page, "bye");
  await see(page, "I read: bye");
  await assertCount(page.locator(".exchange"), 4);
}

/** @type {Scenario} */
export async function readWideTable(page, given) {
  const sentence = "It is the best choice if you travel a lot and need a long battery life";
  await say(page, [
    "two tables\n",
    "| Model | Price | Weight | Battery | Released | Verdict |", "| --- | --- | --- | --- | --- | --- |",
    `| Featherbook | 1,299.00 | 1.1 kg | 18 hours | September | ${sentence} |\n`,
    "| For | Against |", "| --- | --- |", `| ${sentence} | ${sentence} |`,
  ].join("\n"));
  const tables = page.locator(".markdown .scroll");
  await tables.nth(1).waitFor();
  await page.locator(".exchange", { has: tables }).getByRole("button", { name: "Regenerate" }).waitFor();
  const countLines = () => tables.first().getByRole("cell", { name: sentence }).evaluate((cell) => {
    cell.scrollIntoView();
    const range = new Range();
    range.selectNodeContents(cell);
    return range.getClientRects().length;
  });
  await eventually(async () => {
    const lines = await countLines();
    assert.ok(lines <= 4, `16 words take ${lines} lines`);
  });
  await capture(page, given, "wide-table");
  await seeEqual(() => tables.nth(1).evaluate((box) => box.scrollWidth <= box.clientWidth), true, "a table of two columns must still fit");
  await seeGoodLayout(page);
}

/** @type {Scenario} */
export async function reloadDuringUpload(page) {
  await visit(page, "chat?agent=writer");
  await startSlowUpload(page);
  await seeAfterReload(page, question, "in a new chat");

  await throttle(page, -1);
  await say(page, "hello");
  await see(page, "Regenerate");
  await startSlowUpload(page);
  await messageBox(page).fill("And the total?");
  await seeAfterReload(page, question + "\nAnd the total?", "in a conversation");
  await assertCount(page.locator(".exchange"), 1, "an interrupted upload must deliver nothing");
}

/** @type {Scenario} */
export async function reloadAfterUpload(page) {
  await throttle(page, -1);
  const release = await sayAndHoldResponse(page, "thanks");
  await seeAfterReload(page, "", "Send would repeat a message that has arrived");
  await release();
  await see(page, "I read: thanks");
  await assertCount(page.locator(".exchange"), 2);

  // A message cannot be repeated without its files.
  await page.locator(".composer [type=file]").setInputFiles({ name: "receipt.txt", mimeType: "text/plain", buffer: Buffer.from("tea") });
  const releaseUpload = await sayAndHoldResponse(page, question);
  await seeAfterReload(page, question);
  await releaseUpload();
  await see(page, "It may have arrived.");
}
