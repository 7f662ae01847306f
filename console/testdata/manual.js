// Saves the manual's screenshots, for "make screenshots".
import { editor, editorText, follow, press, say, see, visit, write } from "./helpers.js";

/** @type {import("./helpers.js").Scenario} */
export async function saveImages(page, { directory }) {
  /** @param {string} name @param {string} text The page is complete once it shows this. */
  async function save(name, text) {
    await see(page, text);
    await page.waitForFunction(() => !document.querySelector(".loading, .wait [aria-disabled=true]"));
    await page.mouse.move(0, 0);
    await page.screenshot({ path: `${directory}/${name}.png` });
  }
  await visit(page, "overview");
  await save("console-overview", "Failures by cause");
  await visit(page, "runs");
  await save("console-runs", "Next page");
  await visit(page, "supervision");
  await save("console-supervision", "Catalogue age");
  await visit(page, "agent/support?tab=versions");
  await save("console-versions", "Turns per Run");

  await visit(page, "chat?agent=support");
  await say(page, "Has order 1043 shipped?");
  await see(page, "Regenerate");
  await say(page, "Thanks. Order 1042 arrived broken, please refund it.");
  await see(page, "Approve");
  const chat = page.url();
  const trace = await page.getByRole("link", { name: "Trace" }).last().getAttribute("href");
  await visit(page, "waiting/" + trace?.split("/").at(-1));
  await save("console-approval", "What the agent has just read");
  await page.goto(chat);
  await press(page, "Approve");
  await page.setViewportSize({ width: 1280, height: 840 }); // the whole conversation fits
  await save("console-chat", "Regenerate");
  await page.setViewportSize({ width: 1280, height: 800 });
  await page.getByRole("link", { name: "Trace" }).last().click();
  await press(page, /^desk__refund_order/);
  await save("console", "Download as a case");

  await follow(page, "Agents");
  await follow(page, "New agent");
  await write(editor(page), (await editorText(page)).replace("helpful assistant.", "helpful assistant. Be brief."));
  await say(page, "Hello!");
  await page.getByRole("button", { name: "Good response" }).waitFor();
  await save("console-draft", "Be brief.");
}
