// Scenarios for drafts_test.go.
import assert from "node:assert/strict";
import { capture, editor, editorText, eventually, follow, press, say, see, seeEqual, seeValue, submit, visit, write } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page @param {string} message */
async function send(page, message) {
  await page.getByRole("button", { name: "Stop" }).waitFor({ state: "detached" });
  await say(page, message);
}

/** @param {import("playwright-core").Locator} within */
const changedLines = async (within) => (await within.locator(".diff-line:is(.added, .removed)").allTextContents()).map((line) => line.trim());

/**
 * Performs an action that must ask a question, and answers it.
 * @param {Page} page @param {boolean} accept @param {() => Promise<unknown>} action
 */
async function answer(page, accept, action) {
  const answered = page.waitForEvent("dialog").then((question) => (accept ? question.accept() : question.dismiss()));
  await Promise.all([answered, action()]);
}

/** @type {Scenario} */
export async function tryDraft(page, given) {
  await visit(page, "agents");
  await follow(page, "New agent");
  await write(editor(page), given.definition + "modle: gpt-5\n");
  await send(page, "shop__drop {}");
  await page.locator(".composer").getByRole("alert").getByText("modle").waitFor();
  await write(editor(page), given.definition);
  await press(page, "Send the message"); // the rejected message is still there
  await page.getByRole("article", { name: "shop__drop" }).waitFor();
  await capture(page, given, "draft-approval");
  await press(page, "Approve");
  await see(page, "I read: dropped");

  const edited = given.definition.replace("Be brief.", "Be kind.") + given.crm;
  await write(editor(page), edited);
  await send(page, "crm__contacts {}");
  await see(page, "Edited, now");
  await press(page, "Authorize"); // leaves the console and returns
  await see(page, "I read: Ann and Bob");
  await seeEqual(() => editorText(page), edited);
  await capture(page, given, "draft-chat");
}

/** @type {Scenario} */
export async function keepEdits(page) {
  await follow(page, "Agents");
  await answer(page, false, () => press(page, "Sign out"));
  await follow(page, "a new agent");
  await eventually(async () => assert.match(await editorText(page), /Be kind/));

  await press(page, "Publish desk");
  await page.getByRole("dialog").getByRole("group", { name: "Tenants reached" }).getByText("acme").waitFor();
  await submit(page, "Publish");
  await see(page, "There are no differences.");
  await write(editor(page), (await editorText(page)).replace("Be kind.", "Be quick."));
  await see(page, "+ instructions: Be quick.");
  await seeEqual(() => changedLines(page.getByRole("main")), ["- instructions: Be kind.", "+ instructions: Be quick."]);
}

/**
 * Continues after another admin has published "Be formal.".
 * @type {Scenario}
 */
export async function publishAfterConflict(page) {
  await press(page, "Publish desk");
  await submit(page, "Publish");
  const dialog = page.getByRole("dialog");
  await dialog.getByText("Another Version has been published").waitFor();
  await dialog.getByRole("alert").getByText("This has changed since you opened it.").waitFor();
  await seeEqual(() => changedLines(dialog), ["- instructions: Be formal.", "+ instructions: Be quick."]);
  await submit(page, "Publish");
  await see(page, "Published desk.");

  await follow(page, "Versions");
  await press(page, /^Differences of/);
  await dialog.getByLabel("From").selectOption({ index: 2 });
  await dialog.getByLabel("To", { exact: true }).selectOption({ index: 1 });
  await dialog.getByText("+ instructions: Be formal.").waitFor();
  await seeEqual(() => changedLines(dialog), ["- instructions: Be kind.", "+ instructions: Be formal."]);
  await press(page, "Close");

  await follow(page, "Definition");
  await write(editor(page), "name: lost");
  await press(page, "Discard edits");
  await submit(page, "Discard");
  await see(page, "There are no differences.");
}

/** @type {Scenario} */
export async function keepDialogEdits(page) {
  await visit(page, "secrets");
  await press(page, "Add secret");
  const value = page.getByRole("textbox", { name: "Value" });
  await value.fill("typed");
  for (const leave of [() => page.keyboard.press("Escape"), () => page.keyboard.press("Escape"), () => page.evaluate(() => history.back())]) {
    await answer(page, false, leave);
    await seeValue(value, "typed");
  }
  await page.waitForURL(/#\/secrets$/);
  await answer(page, true, () => press(page, "Close"));
  await value.waitFor({ state: "detached" });
}

/** @type {Scenario} */
export async function confirmGrants(page, given) {
  await visit(page, "draft?owner=acme");
  await write(editor(page), given.definition);
  await send(page, "crm__contacts {}");
  await page.getByRole("alert").getByText("your own OAuth grants").waitFor();
  const consent = page.getByRole("checkbox", { name: "Let this draft use my OAuth grants" });
  await consent.check();
  await press(page, "Send the message");
  await page.getByRole("button", { name: "Authorize" }).waitFor();
  await seeEqual(() => consent.isChecked(), true);
}

/**
 * The Spec "sales" comes from a file and has a skill.
 * @type {Scenario}
 */
export async function editSpecOfFile(page, given) {
  /** @param {boolean} disabled */
  const seePublish = (disabled) => page.getByRole("button", { name: /^Publish/, disabled }).waitFor();
  await visit(page, "draft/sales");
  await see(page, "Leave the file's skills as they are.");
  await seePublish(true);
  await capture(page, given, "draft-of-file");
  await write(editor(page), "name: copy\nmodel: gpt-5\n");
  await seePublish(false);
  await write(editor(page), "name: [");
  await seePublish(true);

  await visit(page, "draft");
  await seePublish(false);
  await write(editor(page), "name: sales\nmodel: gpt-5\n");
  await see(page, "sales is defined in the operator's files");
  await seePublish(true);
}
