// Scenarios for cards_test.go.
import assert from "node:assert/strict";
import { isInView } from "./geometry.js";
import { assertAbsent, capture, eventually, post, press, see, seeEqual, seeGoodLayout, seeTexts, visit } from "./helpers.js";

/** @import { Locator, Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const screens = [{ width: 375, height: 667 }, { width: 1280, height: 720 }];
const click = 'web__click {"ref":"e12"}';

/** @param {Page} page @param {string} spec @param {string} input */
const start = (page, spec, input, user = "ann") => post(page, user, "/runs", { spec, input, wait: true });

/** @param {Locator} parent @param {number} width */
const seeImage = (parent, width) => eventually(async () => {
  assert.equal(await parent.getByRole("img", { name: "the latest image" }).evaluate((image) => /** @type {HTMLImageElement} */ (image).naturalWidth), width);
});

/** @type {Scenario} */
export async function viewScreenshot(page, given) {
  const card = page.getByRole("article");
  const others = await start(page, "browser", "web__screenshot {} then " + click);
  const own = await start(page, "browser", "web__screenshot {} then " + click, "cho");
  for (const [view, run, width] of /** @type {const} */ ([["waiting", others, 1280], ["chat", own, 1281]])) {
    await visit(page, `${view}/${run.run_id}`);
    await seeImage(card, width);
    await card.getByText(/Latest image, from web__screenshot, \d+ (second|minute)s? ago\. Preview/).waitFor();
    for (const screen of screens) {
      await page.setViewportSize(screen);
      if (given.screenshots) await page.screenshot({ path: `${given.screenshots}/image-${view}-${screen.width}.png` });
      await eventually(async () => assert.ok(await card.getByLabel("Arguments of web__click").evaluate(isInView), `${view} at ${screen.width} px`));
      await seeGoodLayout(page);
    }
  }
  await press(page, "Preview the latest image");
  await seeImage(page.getByRole("dialog"), 1281);
  await capture(page, given, "image-preview");
  await page.keyboard.press("Escape");
}

/** @type {Scenario} */
export async function viewSubAgentsScreenshot(page) {
  const task = "web__screenshot {} \\u0074hen " + click.replaceAll('"', '\\"'); // the escape hides the chain from the parent's model
  const run = await start(page, "boss", `web_agent {"task":"${task}"}`);
  await visit(page, "waiting/" + run.run_id);
  await see(page, "From the sub-agent web_agent");
  await seeImage(page.getByRole("article"), 1281);
}

/** @type {Scenario} */
export async function viewWrittenImage(page) {
  const gif = "GIF89a\x01\0\x01\0\0\0\0,\0\0\0\0\x01\0\x01\0\0\x02\x02D\x01\0;";
  const write = `write_file ${JSON.stringify({ path: "/files/dot.gif", content: gif })}`;
  const written = await start(page, "browser", `${write} then ${click}`);
  await visit(page, "waiting/" + written.run_id);
  await see(page, "Latest image, from write_file");
  await seeImage(page.getByRole("article"), 1);
  const text = await start(page, "browser", `write_file {"path":"/files/note.txt","content":"x"} then ${click}`);
  await visit(page, "waiting/" + text.run_id);
  await see(page, "note.txt");
  await see(page, "What the agent has just read");
  await assertAbsent(page.getByText("Latest image"));
}

/** @type {Scenario} */
export async function viewOldRequest(page) {
  await visit(page, "waiting");
  await see(page, "requested 3 hours ago");
  await see(page, "expires in 2 hours");
}

/** @type {Scenario} */
export async function roundTimes(page) {
  /** @type {[minutes: number, text: string][]} */
  const cases = [
    [0, "now"], [-0.5, "30 seconds ago"], [0.995, "in 1 minute"], [1.4, "in 84 seconds"], [59.8, "in 1 hour"], [-80, "80 minutes ago"],
    [119, "in 2 hours"], [-119, "2 hours ago"], [23 * 60 + 59, "in 1 day"], [36 * 60, "in 36 hours"], [71 * 60, "in 3 days"],
  ];
  const texts = await page.evaluate(async (all) => {
    const { relative } = await import(new URL("format.js", location.href).href);
    return all.map(([minutes]) => relative(minutes * 60_000));
  }, cases);
  assert.deepEqual(texts, cases.map(([, text]) => text));
}

/** @type {Scenario} */
export async function readRows(page, given) {
  const calls = [
    'shop__find {"path":"/var/log/checkout/2027/01/01/eu-west-1/pod-7f9c/application-17.log","tail":12345678901234567890}',
    'shop__find {"q":"<b>a</b>\\n\u202eb","in":{"a":[1]},"c":null,"d":true,"e":5}',
    "shop__find {}",
  ];
  const rows = page.locator(".call summary");
  const several = await start(page, "assistant", calls.join(" && "));
  await visit(page, "chat/" + several.run_id);
  await eventually(async () => assert.deepEqual((await rows.allTextContents()).toSorted(), [
    "shop: Find <b>goods</b>ok",
    "shop: Find <b>goods</b>okpath: /var/log/checkou…st-1/pod-7f9c/application-17.log, tail: 12345678901234567890",
    'shop: Find <b>goods</b>okq: <b>a</b> U+202Eb, in: {"a":[1]}, c: null, d: true, …',
  ]));
  for (const screen of screens) {
    await page.setViewportSize(screen);
    await capture(page, given, `rows-${screen.width}`);
    await seeEqual(() => page.locator(".transcript").evaluate((box) => box.scrollWidth <= box.clientWidth), true, "the chat scrolls sideways");
  }
  const single = await start(page, "support", 'shop__find {"q":"tea"}');
  await visit(page, "run/" + single.run_id);
  await seeTexts(rows, ["Find <b>goods</b>okq: tea"]);
}

/** @type {Scenario} */
export async function readFailedReport(page, given) {
  const warning = page.getByText("reached a limit, so the work may be incomplete");
  for (const view of ["run", "chat"]) {
    await visit(page, view + "/run_0");
    await page.getByLabel("Output of the failed Run").getByText("disk").waitFor();
    await see(page, "The disk is full.");
    await warning.waitFor();
    await see(page, view === "run" ? "TurnLimit: too many turns" : "The agent needed more steps than it may take.");
    await assertAbsent(page.getByText("Validated output"));
    await capture(page, given, "failed-" + view);
    await visit(page, view + "/run_1");
    await see(page, "Validated output");
    await assertAbsent(warning);
  }
}

/** @type {Scenario} */
export async function approveOutOfOrder(page, given) {
  const run = await start(page, "strict", `${click} && web__screenshot {} && web__click {"ref":"e13"}`, "cho");
  const rows = page.locator(".call summary");
  const cards = page.getByRole("article");
  /** @param {string[]} texts */
  const seeCalls = (texts) => seeTexts(rows, texts);
  await visit(page, "chat/" + run.run_id);
  await seeCalls(["Screenshotqueued"]);
  await cards.nth(1).getByRole("button", { name: "Approve", exact: true }).click();
  await seeCalls(["Screenshotqueued", "Clickapproved, waits for an earlier callref: e13"]);
  await see(page, "Already approved, and waiting for this call: web__click");
  await capture(page, given, "queued-chat");
  await visit(page, "run/" + run.run_id);
  await see(page, "approved, waits for an earlier call");
  await assertAbsent(page.locator('[data-kind="tool"]'), "the timeline has a call that has not started");
  await capture(page, given, "queued-run");
  await post(page, "cho", `/runs/${run.run_id}/approve`, { call_id: "call", wait: true });
  await seeCalls(["Clickokref: e12", "Screenshotok", "Clickokref: e13"]);
}
