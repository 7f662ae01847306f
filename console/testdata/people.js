// Scenarios for people_test.go: the tasks of someone who uses an agent, builds one, or approves its calls.
import assert from "node:assert/strict";
import { geometryProblems } from "./geometry.js";
import {
  assertAbsent, capture, editor, eventually, follow, messageBox, press, say, see, seeCount, seeEqual, seeRows, seeValue, submit, visit, write,
} from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page */
const hasFocus = (page) => page.waitForFunction(() => document.activeElement?.getAttribute("aria-label") === "Message");

/** @param {Page} page */
const idle = (page) => page.getByRole("button", { name: "Regenerate" }).waitFor();

/** @type {Scenario} */
export async function startChat(page, given) {
  await page.goto(given.url);
  await page.getByLabel("Token").fill("ann");
  await page.keyboard.press("Enter");
  await page.getByRole("combobox", { name: "Agent" }).selectOption("support");
  await page.waitForURL(/agent=support/);
  await hasFocus(page);
  await page.keyboard.type("<b>hello</b>");
  await messageBox(page).dispatchEvent("keydown", { key: "Enter", isComposing: true });
  await page.keyboard.press("Shift+Enter");
  await seeValue(messageBox(page), "<b>hello</b>\n");
  await page.keyboard.press("Enter");
  await see(page, "I read: <b>hello</b>");
  await idle(page);
  await page.keyboard.type("shop__find {}"); // without a click
  await page.keyboard.press("Enter");
  await see(page, "I read: a teapot");
  await assertAbsent(page.getByLabel("What shop__find returned"));
  await page.locator("summary", { hasText: "Find <b>goods</b>" }).click();
  await page.getByLabel("What shop__find returned").getByText("a teapot").waitFor();
  await page.getByRole("navigation", { name: "Your conversations" }).getByRole("link", { name: "<b>hello</b>" }).waitFor();
}

/** @type {Scenario} */
export async function stopAndRegenerate(page, given) {
  await say(page, "ponder this");
  await page.locator("details.reasoning:not([open])").waitFor();
  await page.reload();
  await page.locator("details.reasoning:not([open])").waitFor();
  await press(page, "Stop");
  await see(page, "cancelled");
  await page.getByRole("button", { name: "Edit", exact: true }).last().click();
  await page.getByLabel("Edited message").fill("second thoughts");
  await page.keyboard.press("Enter");
  await see(page, "I read: second thoughts");
  await see(page, "2 of 2");
  await hasFocus(page);
  await press(page, "Regenerate");
  await see(page, "3 of 3");
  await idle(page);
  await capture(page, given, "chat");
  await press(page, "Previous version");
  await see(page, "2 of 3");
  await press(page, "Next version");
  await eventually(async () => {
    const box = await messageBox(page).boundingBox();
    assert.ok(box && box.y + box.height <= 800, "the composer has left the window");
  });
}

/** @type {Scenario} */
export async function attachFiles(page) {
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), press(page, "Attach files")]);
  await chooser.setFiles(["chosen.txt", "removed.txt"].map((name) => ({ name, mimeType: "text/plain", buffer: Buffer.from(name) })));
  await press(page, "Remove removed.txt");
  await messageBox(page).evaluate((box) => {
    const [dropped, pasted] = ["dropped.txt", "pasted.txt"].map((name) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([name], name, { type: "text/plain" }));
      return transfer;
    });
    box.dispatchEvent(new DragEvent("drop", { dataTransfer: dropped, bubbles: true, cancelable: true }));
    box.dispatchEvent(new ClipboardEvent("paste", { clipboardData: pasted, bubbles: true, cancelable: true }));
  });
  await see(page, "pasted.txt");
  await say(page, "read these");
  await see(page, "I read: read these");
  await press(page, "Regenerate");
  await see(page, "2 of 2");
  await idle(page);
  await seeEqual(() => page.locator("figcaption .facts > :first-child").allInnerTexts(), ["chosen.txt", "dropped.txt", "pasted.txt"]);
}

/** @type {Scenario} */
export async function answerAndLogIn(page) {
  await say(page, "shop__order {}");
  await page.getByRole("article", { name: "Question from shop" }).getByRole("textbox", { name: "Name" }).fill("Bo");
  await press(page, "Send");
  await see(page, "I read: ordered");
  await follow(page, "New chat");
  await page.getByRole("combobox", { name: "Agent" }).selectOption("sales");
  await page.waitForURL(/agent=sales/);
  await say(page, "crm__contacts {}");
  await press(page, "Authorize"); // leaves the console and returns
  await see(page, "I read: Ann and Bob");
  await idle(page);
}

/** @type {Scenario} */
export async function renameAndDelete(page) {
  const list = page.getByRole("navigation", { name: "Your conversations" });
  await press(page, "Rename the conversation");
  await submit(page, "Save", { Title: "My contacts" });
  await list.getByRole("link", { name: "My contacts" }).waitFor();
  await follow(page, "Trace");
  await see(page, "Timeline");
  await follow(page, "Continue in Chat");
  await press(page, "Delete the conversation");
  await submit(page, "Delete");
  await list.getByRole("link", { name: "My contacts" }).waitFor({ state: "detached" });
}

/** @type {Scenario} */
export async function editFirstMessage(page) {
  await visit(page, "chat?agent=support");
  await say(page, 'shop__drop {"order":7}');
  await press(page, "Approve");
  await idle(page);
  await hasFocus(page);
  await page.getByRole("button", { name: "Edit", exact: true }).click();
  await page.getByLabel("Edited message").fill("Refund order 7");
  await page.keyboard.press("Enter");
  await see(page, "2 of 2");
  await idle(page);
  return (await page.getByRole("link", { name: "Trace" }).getAttribute("href"))?.split("/").at(-1);
}

/** @type {Scenario} */
export async function keepUnsentText(page) {
  await visit(page, "chat?agent=nope");
  await see(page, "This agent is not available to you.");
  await say(page, "hello");
  await page.getByRole("alert").getByText("nope").waitFor();
  await seeValue(messageBox(page), "hello");
  await page.getByRole("combobox", { name: "Agent" }).selectOption("support");
  await page.waitForURL(/agent=support/);
  await say(page, "hello");
  await idle(page);
  await messageBox(page).fill("half a thought");
  await follow(page, "Trace");
  await follow(page, "Continue in Chat");
  await page.reload();
  await seeValue(messageBox(page), "half a thought");
}

/** @type {Scenario} */
export async function steer(page) {
  await say(page, "ponder this");
  await page.locator("details.reasoning").waitFor();
  const sent = page.waitForResponse((response) => response.request().method() === "POST" && response.url().endsWith("/messages"));
  await say(page, "and be brief");
  await sent;
}

/** @type {Scenario} */
export async function regenerateSteered(page) {
  await see(page, "I read: and be brief");
  await press(page, "Regenerate");
  await see(page, "2 of 2");
  await see(page, /I read: ponder this\s*and be brief/);
}

/** @type {Scenario} */
export async function writeAgent(page, given) {
  const library = () => page.evaluate(() => performance.getEntriesByType("resource").some(({ name }) => name.endsWith("lib/codemirror.js")));
  await follow(page, "Agents");
  await see(page, "support");
  assert.equal(await library(), false);
  await follow(page, "New agent");
  await write(editor(page), "name: desk\nmodel:\n  model: gpt-5\n  temprature: 3\n");
  await page.getByRole("alert").getByText(/Line 4: .*temprature.*did you mean "temperature"/).waitFor();
  await page.locator(".cm-lintRange-error").getByText("temprature").waitFor();
  await page.getByRole("button", { name: "Publish desk", disabled: true }).waitFor();
  await seeCount(page.locator(".diff-line.added"), 0);
  await capture(page, given, "invalid-definition");

  await write(editor(page), `name: desk\nmcp_servers: [{name: unused, url: "${given.unused}"}]\nmodel: {model: gpt-5, `);
  const option = page.getByRole("option", { name: "temperature" });
  await page.keyboard.type("temp");
  await option.hover();
  await page.keyboard.type("e"); // the open list must accept a click directly after a key
  await option.click();
  await page.keyboard.type("0.5}");
  await see(page, /\+ +temperature: 0.5/);
}

/** @type {Scenario} */
export async function publishAndRestore(page, given) {
  /** @param {string} tool */
  const definition = (tool) => `name: desk\nmodel: gpt-5\nmcp_servers: [{name: shop, url: "${given.shop}", allow: [${tool}]}]\n`;
  await write(editor(page), definition("find"));
  await say(page, "shop__find {}");
  await see(page, "I read: a teapot");
  await press(page, "Publish desk");
  await page.getByRole("dialog").getByText("YAML comments are not kept.").waitFor();
  await submit(page, "Publish");
  await see(page, "There are no differences.");
  await write(editor(page), definition("paint"));
  await press(page, "Publish desk");
  await submit(page, "Publish");
  await see(page, "Published desk.");
  await follow(page, "Tools");
  await page.getByRole("listitem").filter({ hasText: "shop__find" }).getByText("The Spec does not allow it.").waitFor();
  await follow(page, "Versions");
  await page.getByRole("group", { name: "History" }).getByRole("cell", { name: "acme/ada" }).nth(1).waitFor();
  await press(page, /^Publish again/);
  await submit(page, "Publish again");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await follow(page, "Tools");
  await page.getByRole("listitem").filter({ hasText: "shop__paint" }).getByText("The Spec does not allow it.").waitFor();
}

/** @type {Scenario} */
export async function reuseName(page) {
  await visit(page, "agent");
  await see(page, "What will be published");
  await write(editor(page), "name: desk\nmodel: gpt-5\n");
  await see(page, "An agent named desk already exists.");
  await page.getByRole("button", { name: "Publish desk", disabled: true }).waitFor();
  await write(editor(page), "name: desk2\nmodel: gpt-5\n");
  await page.getByRole("button", { name: "Publish desk2", disabled: false }).waitFor();
}

/** @type {Scenario} */
export async function findProblems(page, given) {
  for (const route of ["agent/support?tab=runs", "overview"]) {
    await visit(page, route);
    await page.locator(".cause summary", { hasText: "HTTP 503" }).getByText("3 Runs").waitFor();
    await page.locator(".cause summary", { hasText: "HTTP 401" }).getByText("1 Run").waitFor();
  }
  await capture(page, given, "problems");
  await follow(page, "server_unavailable");
  await page.getByRole("cell", { name: "archive" }).waitFor();
  await seeRows(page, 1);
}

/** @type {Scenario} */
export async function openReleasedLinks(page) {
  for (const [route, text] of [
    ["specs", "New agent"], ["spec/desk?owner=acme", "Differences from the current Version"], ["tools/desk", "1 tool offered"],
    ["draft", "What will be published"], ["versions?spec=desk", "Results by Version"], ["draft/desk", "Try it"], ["nowhere", "Not found"], ["tools", "New agent"],
  ]) {
    await visit(page, route);
    await see(page, text);
  }
}

/** @type {Scenario} */
export async function readCard(page, given) {
  await visit(page, "waiting/" + given.id);
  const card = page.getByRole("article", { name: "shop__drop" });
  await card.getByRole("heading", { name: "Eve <i>Okafor</i> acme/00u1f3a9c2-7b41 asked" }).waitFor();
  await card.getByRole("blockquote").getByText("Deletes an <b>order</b>.").waitFor();
  await card.getByText("This tool can delete or overwrite data").waitFor();
  await card.getByLabel("Earlier result of shop__paint").getByText('<b id="forged">bold</b>').waitFor();
  await card.getByRole("heading", { name: "The agent's own words" }).waitFor();
  await card.getByRole("blockquote").getByText("Next I call shop__drop.").waitFor();
  await assertAbsent(page.locator("#forged, main img"));
  await capture(page, given, "approval-card");
}

/** @type {Scenario} */
export async function approveCard(page) {
  await press(page, "Approve");
  await see(page, "This request no longer waits for a decision.");
  await follow(page, "See what happened");
  await see(page, "I read: dropped");
}

/**
 * Returns the layout problems of the pages that show a long name of an agent, a user or a conversation.
 * @type {Scenario}
 */
export async function viewLongNames(page, given) {
  await visit(page, "chat?agent=" + given.agent);
  await say(page, `shop__drop {"note":"${"unbroken".repeat(30)}"}`);
  await see(page, "Deny");
  const problems = [];
  for (const [name, route, text] of [
    ["chat", page.url().split("#/")[1], "Deny"], ["new", "chat?agent=" + given.agent, "Write a message, or drop"], ["agents", "agents", "Published for"],
    ["agent", `agent/${given.agent}?tab=runs`, "Wolfeschlegel"], ["waiting", "waiting", "asked"],
  ]) {
    for (const width of [1280, 375]) {
      await page.setViewportSize({ width, height: 800 });
      await visit(page, route);
      await page.getByRole("main").getByText(text).first().waitFor({ state: "attached" });
      await capture(page, given, `long-${name}-${width}`);
      problems.push(...(await page.evaluate(geometryProblems)).map((problem) => `${name} at ${width}: ${problem}`));
    }
  }
  return problems;
}
