// Scenarios for ordinary_test.go: what users do in Chat while nothing goes wrong.
import assert from "node:assert/strict";
import { openChat, openNewChat, received, seeCalls, seeIdle, signIn } from "./chatting.js";
import { assertAbsent, assertCount, capture, follow, press, say, see, seeEqual, seeFinished, seeGoodLayout, seeValue, submit, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function thankDuringWrites(page, given) {
  await openChat(page, "cho", "bank", "bank__hang {} && bank__note {}");
  await seeCalls(page, ["Hangrunning", "Notequeued"]);
  await say(page, "thanks");
  await see(page, "waits for the next turn");
  await page.request.get(given.gate);
  await see(page, "I read: thanks");
  await seeEqual(async () => (await page.locator(".call summary").allTextContents()).toSorted(), ["Hangok", "Noteput off for the new message"]);
  await assertAbsent(page.locator(".thread .badge.bad"));
  await capture(page, given, "put-off");
  await follow(page, "Trace");
  await page.locator(".waterfall").getByText("put off", { exact: true }).waitFor();
  await assertAbsent(page.locator("[data-failed=true], main .badge.bad"));
}

/**
 * Returns the labels of Stop and of the call's row, once the page knows of the cancellation.
 * @type {Scenario}
 */
export async function stopDuringWrite(page, { attempt }) {
  await openNewChat(page, "desk");
  await say(page, `desk__save {"n":${attempt}}`);
  await seeCalls(page, [`Saverunningn: ${attempt}`]);
  await press(page, "Stop");
  await page.locator(".call summary", { hasText: /stopping…|unknown/ }).waitFor();
  const buttons = await page.getByRole("button", { name: /^Stop/ }).allTextContents(); // read once: this state passes
  return [...buttons, await page.locator(".call .badge").textContent()].join(" "); // read once: this state passes
}

/** @type {Scenario} */
export async function readOutcome(page) {
  await seeIdle(page);
  await page.locator(".call summary", { hasText: /ok|unknown/ }).waitFor();
  return await page.locator(".call .badge").textContent() ?? ""; // read once: the outcome is final
}

/** @type {Scenario} */
export async function regenerateTwice(page) {
  await openChat(page, "cho", "bank", "Note this");
  await seeIdle(page);
  await follow(page, "Trace");
  await seeFinished(page);
  await page.getByText("live", { exact: true }).waitFor({ state: "detached" }); // the page has the last record
  await assertCount(page.locator(".message").getByText("Here is my report."), 1, "the Run's text must not repeat its step");
  await follow(page, "Continue in Chat");
  await press(page, "Regenerate");
  await press(page, "Answer again");
  await see(page, "2 of 2");
  await press(page, "Regenerate");
  await seeCalls(page, ["Noteok"], ".made summary");
  await press(page, "Cancel");

  // The write belongs to the versions of the first message, and is no reason to ask about a later one.
  await say(page, "thanks");
  await page.locator(".exchange").nth(1).getByRole("button", { name: "Regenerate" }).click();
  await page.locator(".exchange").nth(1).getByText("2 of 2").waitFor();
}

/** @type {Scenario} */
export async function regenerateAfterRetry(page, given) {
  await openChat(page, "cho", "bank", "first");
  await seeCalls(page, ["Hangrunning"]);
  await page.locator(".composer [type=file]").setInputFiles({ name: "receipt.txt", mimeType: "text/plain", buffer: Buffer.from("tea") });
  await say(page, "second");
  await see(page, "waits for the next turn");
  await page.request.get(given.gate);
  await press(page, "Try again");
  await page.getByRole("article", { name: "bank__pay" }).waitFor();
  await say(page, "third");
  await press(page, "Cancel the call and send my message");
  await seeIdle(page);

  const all = "first\n\nsecond\n\nthird";
  await press(page, "Edit");
  await seeValue(page.getByRole("textbox", { name: "Edited message" }), all);
  await press(page, "Cancel");
  await press(page, "Regenerate");
  await seeCalls(page, ["Hangok"], ".made summary");
  const sent = page.waitForRequest("**/messages");
  await press(page, "Answer again");
  const { input, attachments } = (await sent).postDataJSON();
  assert.deepEqual([input, attachments.length], [all, 1]);
  await see(page, "2 of 2");
}

/** @type {Scenario} */
export async function deleteWaitingChat(page, given) {
  await openChat(page, "cho", "bank", "bank__pay {}");
  await page.getByRole("article", { name: "bank__pay" }).waitFor();
  await press(page, "Delete the conversation");
  await page.getByRole("dialog").getByText("“bank__pay {}”").waitFor();
  await capture(page, given, "stop-and-delete");
  await submit(page, "Stop and delete");
  await page.waitForURL(/#\/chat$/);
  assert.deepEqual(await received(page, "cho"), []);
}

/** @param {Page} page @param {string} input @param {string} title */
async function editAndSeeTitle(page, input, title) {
  await press(page, "Edit");
  await page.getByLabel("Edited message").fill(input);
  await press(page, "Send the edit");
  await page.getByLabel("Edited message").waitFor({ state: "detached" });
  await page.locator(".prompt").getByText(input.slice(-4)).waitFor();
  await seeEqual(() => page.locator("h1, .chat-list li").allInnerTexts(), [title, title]);
}

/** @type {Scenario} */
export async function editFirstMessage(page) {
  await openChat(page, "cho", "bank", "Trip to Oslo");
  await editAndSeeTitle(page, "Trip to\nRome", "Trip to Rome");
  await editAndSeeTitle(page, "Trip to Bern", "Trip to Bern");
  await press(page, "Rename the conversation");
  await submit(page, "Save", { Title: "Holiday" });
  await page.getByRole("heading", { name: "Holiday" }).waitFor();
  await editAndSeeTitle(page, "Trip to Graz", "Holiday");
}

/** @type {Scenario} */
export async function connectRequiredServer(page) {
  await openNewChat(page, "sales");
  await press(page, "Connections");
  await press(page, "Connect crm");
  await see(page, "crm is connected.");
  await press(page, "Connections");
  await press(page, "Disconnect crm");
  await page.getByRole("button", { name: "Connect crm", exact: true }).waitFor();
}

/** @type {Scenario} */
export async function leaveChoicesEmpty(page) {
  await openChat(page, "ann", "support", "shop__order {}");
  await page.getByRole("checkbox", { name: "mayo" }).uncheck();
  await press(page, "Send");
  await see(page, /I read: .*"content":\{"sauces":\[\]\}/);
}

/** @type {Scenario} */
export async function signOutInChat(page) {
  const run = await openChat(page, "ann", "support", "hello");
  await press(page, "Menu");
  await press(page, "Sign out");
  await page.getByLabel("Token").waitFor();
  assert.doesNotMatch(page.url(), /#/);
  await signIn(page, "sam");
  await page.locator(".welcome").waitFor();
  assert.ok(!page.url().includes(run.run_id));
}

/** @type {Scenario} */
export async function measureTouchTargets(page, given) {
  const session = await page.context().newCDPSession(page);
  await session.send("Emulation.setTouchEmulationEnabled", { enabled: true });
  await page.setViewportSize({ width: 375, height: 667 });
  const small = () => page.locator("button, .button, select, input:not([type=checkbox]), summary, .check, nav a").filter({ visible: true })
    .evaluateAll((all) => all.flatMap((one) => {
      const { width, height } = one.getBoundingClientRect();
      return Math.min(width, height) < 43.5 && !one.matches(".skip") ? [`${one.ariaLabel ?? one.textContent}: ${width} × ${height}`] : [];
    }));
  await openChat(page, "cho", "bank", "bank__note {} then bank__pay {}");
  await page.getByRole("article", { name: "bank__pay" }).waitFor();
  await capture(page, given, "touch");
  await seeEqual(small, []);
  await seeGoodLayout(page);
  await press(page, "Conversations and menu");
  await press(page, /^Menu/);
  await capture(page, given, "touch-menu");
  await seeEqual(small, []);
}

/** @type {Scenario} */
export async function actWhileAgentsLoad(page) {
  await visit(page, "chat");
  for (const control of [page.getByRole("button", { name: "Menu", exact: true }), page.getByRole("searchbox")]) {
    /** @type {PromiseWithResolvers<void>} */
    const clicked = Promise.withResolvers();
    await page.route("**/v1/specs", (route) => clicked.promise.then(() => route.continue()).catch(() => {})); // the reload may end a request
    await page.reload();
    await control.click();
    clicked.resolve();
    await page.locator(".welcome").waitFor();
    assert.ok(await control.evaluate((element) => element === document.activeElement), `${control} has lost the focus`); // read once: it must never leave
    await page.unrouteAll({ behavior: "wait" });
  }
}
