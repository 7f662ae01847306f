// Scenarios for unread_test.go.
import assert from "node:assert/strict";
import { assertAbsent, capture, post, press, say, sayNow, see, seeTexts, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function stopWithUnreadMessages(page, given) {
  const run = await post(page, "cho", "/runs", { spec: "bank", input: "bank__pay {}", wait: true });
  await visit(page, "chat/" + run.run_id);
  await page.getByRole("button", { name: "Stop" }).waitFor();
  await page.locator(".composer [type=file]").setInputFiles({ name: "receipt.txt", mimeType: "text/plain", buffer: Buffer.from("tea") });
  await say(page, "Thanks");
  await see(page, "The call is still waiting for approval.");
  await sayNow(page, "Queue", "Goodbye");
  await page.locator(".exchange").nth(1).waitFor();
  await assertAbsent(page.locator(".unread")); // the agent may still read them
  await press(page, "Stop");
  await see(page, "The agent has not read these messages.");
  await seeTexts(page.locator(".unread .muted"), ["Thanks", "Goodbye"]);
  await capture(page, given, "unread");
}

/** @type {Scenario} */
export async function sendAgain(page) {
  const sent = page.waitForRequest("**/messages");
  await press(page, "Send again");
  const { input, attachments } = (await sent).postDataJSON();
  assert.deepEqual([input, attachments.length, attachments[0].name], ["Thanks\n\nGoodbye", 1, "receipt.txt"]);
  await see(page, /^I read: Thanks/);
  await page.locator(".unread").waitFor({ state: "detached" });
}
