// Scenarios for briefing_test.go: what goes slightly wrong in a chat every day. The fixture's model repeats each message.
import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { assertCount, assertLacks, capture, messageBox, press, say, see, seeEqual, seeValue, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page @param {[name: string, content: string][]} files */
const attach = (page, files) => page.locator(".composer [type=file]")
  .setInputFiles(files.map(([name, content]) => ({ name, mimeType: "text/plain", buffer: Buffer.from(content) })));

/**
 * Sends a message, and waits until its Run has finished.
 * @param {Page} page @param {string} input
 */
async function ask(page, input) {
  await page.locator(".messages :is(.exchange, .empty)").first().waitFor();
  const earlier = await page.locator(".exchange").count(); // read once: the chat has loaded
  await say(page, input);
  await page.locator(".exchange").nth(earlier).getByRole("button", { name: "Regenerate" }).waitFor();
}

/** @param {Page} page @param {string} agent */
async function startChat(page, agent) {
  await visit(page, "chat?agent=" + agent);
  await page.locator(".welcome").waitFor();
}

/** @param {Page} page @param {string} name */
async function contentOf(page, name) {
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name, exact: true }).click()]);
  return text(await download.createReadStream());
}

/** @type {Scenario} */
export async function linkNamesakes(page) {
  await startChat(page, "support"); // it has no file tools, and so saves no attachment
  await attach(page, [["notes.txt", "unsaved"]]);
  await ask(page, "see [mine](/files/notes.txt)");
  await page.locator("[aria-live]").getByText("The agent has answered.").waitFor();
  assert.equal(await contentOf(page, "mine"), "unsaved");

  await startChat(page, "writer");
  await attach(page, [["notes.txt", "one"], ["notes.txt", "two"]]);
  await ask(page, "hello");
  await attach(page, [["notes.txt", "three"]]);
  await ask(page, "see [first](/files/notes.txt) [second](/files/notes-2.txt) [third](/files/notes-3.txt)");
  assert.deepEqual([await contentOf(page, "first"), await contentOf(page, "second"), await contentOf(page, "third")], ["one", "two", "three"]);
  await page.reload();
  await page.getByRole("button", { name: "Regenerate" }).waitFor();
  assert.equal(await page.locator("[aria-live]").textContent(), ""); // read once: old answers are not announced, even briefly
}

/** @type {Scenario} */
export async function continueLongAnswer(page, given) {
  await ask(page, "ramble on");
  const exchange = page.locator(".exchange").nth(2);
  await exchange.getByText("too long, so this answer is incomplete").waitFor();
  await assertCount(exchange.getByText("Once upon a"), 1);
  await assertLacks(exchange, /could not answer|did not work|failed|Try again/);
  await capture(page, given, "too-long");
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await exchange.getByRole("button", { name: "Copy the answer" }).click();
  await see(page, "Copied the answer.");
  await seeEqual(() => page.evaluate(() => navigator.clipboard.readText()), "Once upon a");
  await press(page, "Continue");
  await see(page, "I read: Continue from where you stopped.");
  await page.getByRole("button", { name: "Regenerate" }).waitFor();
}

/** @type {Scenario} */
export async function escapeEditor(page) {
  await page.getByRole("button", { name: "Edit", exact: true }).last().click();
  const editor = page.getByLabel("Edited message");
  await editor.dispatchEvent("keydown", { key: "Escape", isComposing: true });
  await assertCount(editor, 1);
  await page.keyboard.press("Escape");
  await editor.waitFor({ state: "detached" });
  await seeEqual(() => page.locator(".exchange").last().locator(":focus").getAttribute("aria-label"), "Edit");
}

/** @type {Scenario} */
export async function explainUploadLimits(page) {
  /** @type {[files: [name: string, size: number][], error: string][]} */
  const cases = [
    [[["film.txt", (20 << 20) + 1]], "film.txt is larger than 20 MB."],
    [[["a.txt", 11 << 20], ["b.txt", 11 << 20]], "Together, the files are larger than 20 MB."],
    [[["blank.txt", 0]], "blank.txt is empty."],
  ];
  for (const [files, error] of cases) {
    // Passing this much data to the browser would take many seconds, so the page creates the files.
    await messageBox(page).evaluate((box, sizes) => {
      const dataTransfer = new DataTransfer();
      for (const [name, size] of sizes) dataTransfer.items.add(new File([new Uint8Array(size)], name));
      box.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
    }, files);
    await say(page, "read this");
    await page.getByRole("alert").getByText(error).waitFor();
    await seeValue(messageBox(page), "read this");
    for (const [name] of files) await press(page, "Remove " + name);
  }
  await page.route("**/messages", (route) => route.fulfill({ status: 413, body: "a proxy's page" }), { times: 1 });
  await say(page, "read this");
  await page.getByRole("alert").getByText("The message is too large.").waitFor();
}

/** @type {Scenario} */
export async function keepLatestAgent(page) {
  await visit(page, "chat");
  await page.locator(".welcome").getByText("writer").waitFor(); // archive sorts first
  await ask(page, "hello");
  await page.locator(".chat-head .badge").getByText("writer").waitFor();
}
