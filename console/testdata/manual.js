// Saves the manual's screenshots, for "make screenshots".
import assert from "node:assert/strict";
import { editor, editorText, follow, post, press, say, see, visit, write } from "./helpers.js";

/** @import { Page } from "playwright-core" */

/**
 * Publishes two Versions of the agent "orders", and runs and rates each. Two of the second one's 16 Runs fail, because the
 * demo's model cannot finish an essay.
 * @param {Page} page @param {string} token
 */
async function runTwoVersions(page, token) {
  const url = new URL("/v1/specs/", page.url()).href;
  const headers = { Authorization: "Bearer " + token };
  const { definition } = await (await page.request.get(url + "support", { headers })).json();
  const versions = [
    { instructions: definition.instructions, essays: 0, answers: 24, scores: [1, 1, 1, -1] },
    { instructions: "Answer in great detail.", essays: 2, answers: 14, scores: [1, -1, -1] },
  ];
  for (const [position, { instructions, essays, answers, scores }] of versions.entries()) {
    const data = { ...definition, name: "orders", instructions };
    const published = await page.request.put(url + "orders", { headers: position === 0 ? headers : { ...headers, "If-Match": "*" }, data });
    assert.ok(published.ok(), await published.text());
    const inputs = [...Array(answers).fill("Where is order 1043?"), ...Array(essays).fill("Write an essay.")];
    const runs = await Promise.all(inputs.map((input) => post(page, token, "/runs", { spec: "orders", input, wait: true })));
    for (const [i, score] of scores.entries()) await post(page, token, `/runs/${runs[i].run_id}/feedback`, { score });
  }
}

/** @type {import("./helpers.js").Scenario} */
export async function saveImages(page, { directory, token }) {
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

  await runTwoVersions(page, token); // it comes last, so that the other pages show only the demo's own data
  await visit(page, "agent/orders?tab=versions");
  await save("console-versions", "12.5%");
}
