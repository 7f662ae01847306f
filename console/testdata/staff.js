// Scenarios for staff_test.go: Chat as a user without roles sees it. The fixture's model repeats each message.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { text } from "node:stream/consumers";
import {
  assertAbsent, assertCount, assertLacks, capture, eventually, follow, messageBox, press, say, see, seeEqual, seeGoodLayout, seeValue, visit,
} from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page */
const idle = (page) => page.getByRole("button", { name: "Regenerate" }).waitFor();

/** @param {Page} page */
const lastAnswer = (page) => page.locator(".exchange").last().locator(".markdown").last();

/**
 * Has the model write a text, and waits until its Run has finished.
 * @param {Page} page @param {string} source
 */
async function echo(page, source) {
  await page.locator(".messages :is(.exchange, .empty)").first().waitFor();
  const earlier = await page.locator(".exchange").count(); // read once: the chat has loaded
  await say(page, "this\n\n" + source);
  await page.locator(".exchange").nth(earlier).getByRole("button", { name: "Regenerate" }).waitFor();
}

/** @param {Page} page @param {Record<string, string | Buffer>} files */
const attach = (page, files) => page.locator(".composer [type=file]")
  .setInputFiles(Object.entries(files).map(([name, content]) => ({ name, mimeType: "application/octet-stream", buffer: Buffer.from(content) })));

// Each of these is a paragraph that must appear exactly as it is written.
const literal = [
  "Take 5~10 mg for 3~4 days", String.raw`So \( a*b + c*d \) and \(x _1_ \{y\}\)`, String.raw`\[ a *b* \, c \]`, "$$ a *b* c $$",
  "$$\na *b* \\\\\n- c\n=\nd\n$$", "\\[\n# a\n\\]", "2*3*4 = 2**3 + 4**2", "1️⃣ #️⃣", "Use <br> in HTML",
];

// These only look like formulas or ranges.
const formatted = `~~gone~~ costs $5 and **bold** $10, \`$$\` is *slanted* \`$$\`

- Cafe ($$)
- Bistro ($$)

| Place | Lunch | Dinner |
| --- | --- | --- |
| one<br>two<BR/>\`<br>\` | $$ | $$ |

# Large
## Medium
### Small

[wiki](https://example.com/a_\\(b\\)) a\ufe0fb`;

const program = String.raw`print("\(a*b*\)", "${"long ".repeat(60)}")`;

/** @type {Scenario} */
export async function readMarkdown(page, given) {
  await visit(page, "chat?agent=support");
  await echo(page, literal.join("\n\n"));
  await eventually(async () => {
    assert.deepEqual((await lastAnswer(page).locator("> *").allInnerTexts()).slice(1), literal);
    assert.equal(await lastAnswer(page).locator("del, em, strong, .invisible").count(), 0);
  });

  await echo(page, formatted + "\n\n```python\n" + program + "\n```");
  const answer = lastAnswer(page);
  await eventually(async () => {
    for (const [selector, want] of Object.entries({
      del: ["gone"], strong: ["bold"], em: ["slanted"], li: ["Cafe ($$)", "Bistro ($$)"], td: ["one\ntwo\n<br>", "$$", "$$"], ".invisible": ["U+FE0F"],
      ".code-block .label": ["python"], pre: [program],
    })) assert.deepEqual(await answer.locator(selector).allInnerTexts(), want);
    assert.equal(await answer.getByRole("link").getAttribute("href"), "https://example.com/a_(b)");
    const sizes = await answer.locator("h3, ul").evaluateAll((all) => all.map((one) => parseFloat(getComputedStyle(one).fontSize)));
    assert.ok(sizes[1] > sizes[2] && sizes[2] > sizes[3] && sizes[3] > sizes[0], `the list and the headings have the sizes ${sizes}`);
    assert.ok(await answer.locator("pre").evaluate((block) => block.scrollWidth > block.clientWidth), "a long line of code wraps");
  });
  await capture(page, given, "markdown");
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await press(page, "Copy the code");
  await see(page, "Copied the code.");
  await seeEqual(() => page.evaluate(() => navigator.clipboard.readText()), program);
}

/** @type {Scenario} */
export async function followFileLinks(page, given) {
  const links = "[report](/files/a%20b.csv) ![chart](/files/chart.png) ![drawing](/files/x.svg) [missing](/files/no.csv) " +
    "[above](/files/../../../caller) [api](/v1/caller) [host](//example.com/files/chart.png) ![far](/files/no.png)";
  await visit(page, "chat?agent=writer");
  await say(page, 'write_file {"path":"/files/a b.csv","content":"a,b"}');
  await idle(page);
  await attach(page, { "chart.png": Buffer.from(given.png, "base64"), "x.svg": '<svg xmlns="http://www.w3.org/2000/svg"/>' });
  await echo(page, links);
  await seeEqual(() => lastAnswer(page).getByRole("link").allInnerTexts(), ["report", "drawing"]);
  await page.waitForFunction(() => /** @type {HTMLImageElement | null} */ (document.querySelector(".markdown img[alt=chart]"))?.naturalWidth === 1);
  const [download] = await Promise.all([page.waitForEvent("download"), lastAnswer(page).getByRole("link", { name: "report" }).click()]);
  assert.deepEqual([download.suggestedFilename(), await text(await download.createReadStream())], ["a b.csv", "a,b"]);
  await seeEqual(() => page.locator(".message .row .facts").allInnerTexts(), ["a b.csv\n3 bytes", "chart.png", "x.svg"]); // without media types
  await capture(page, given, "files");

  await follow(page, "New chat");
  await see(page, "Write a message, or drop");
  await echo(page, links);
  await assertAbsent(lastAnswer(page).locator("a, img"), "the files of another conversation are resolved");
}

/** @type {Scenario} */
export async function editAttachments(page, given) {
  await visit(page, "chat?agent=support");
  await see(page, "Write a message, or drop");
  await attach(page, { "kept.txt": "kept", "wrong.txt": "wrong" });
  await echo(page, "read these");
  await eventually(async () => {
    const button = await page.getByRole("button", { name: "Edit" }).boundingBox();
    const bubble = await page.locator(".message.user").boundingBox();
    assert.ok(button && bubble && button.y >= bubble.y && button.y < bubble.y + bubble.height, "Edit is not beside the user's message");
  });
  await press(page, "Edit");
  await capture(page, given, "edit");
  await press(page, "Remove wrong.txt");
  await press(page, "Send the edit");
  await see(page, "2 of 2");
  await seeEqual(() => page.locator("figcaption .facts").allInnerTexts(), ["kept.txt"]);
}

/** @type {Scenario} */
export async function retryFailure(page, given) {
  await visit(page, "chat?agent=support");
  await say(page, "shop__find  {}");
  await page.getByRole("alert").getByText("The model could not answer.").waitFor();
  await page.locator(".call summary").getByText("Find <b>goods</b>").waitFor();
  const shown = await page.locator(".exchange > :not(.prompt)").allInnerTexts(); // read once: the details must never be shown unasked
  assert.doesNotMatch(shown.join(), /models\.internal|shop__find|Regenerate/);
  await capture(page, given, "failed");
  await page.getByText("The model could not answer.").click();
  await see(page, "models.internal");
  await page.locator(".call summary").click();
  await page.locator(".call code").getByText("shop__find").waitFor();
  await press(page, "Try again");
  await see(page, "I read: a teapot");
  await idle(page);
  await assertCount(page.locator(".message.user"), 1);
}

/** @type {Scenario} */
export async function stopAnswer(page, given) {
  await say(page, "pause here");
  await see(page, /^I read:\s*$/);
  await messageBox(page).fill("next");
  await seeEqual(() => page.locator(".composer").getByRole("button").evaluateAll((all) => all.map((one) => one.ariaLabel ?? one.textContent)),
    ["Attach files", "Other ways to send", "Stop", "Send the message"]);
  await press(page, "Other ways to send");
  await capture(page, given, "ways-to-send");
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: /^Queue/ }).waitFor({ state: "detached" });
  await press(page, "Stop");
  await see(page, "this answer is incomplete");
  await page.reload();
  await see(page, "this answer is incomplete");
  await eventually(async () => assert.equal((await lastAnswer(page).innerText()).trim(), "I read:"));
  await assertLacks(page.locator(".chat-main"), /aborted/);
  await capture(page, given, "stopped");
}

/** @param {Page} page @param {string} route @param {object} data */
async function postElsewhere(page, route, data) {
  const response = await page.request.post(new URL("/v1" + route, page.url()).href, { headers: { Authorization: "Bearer ann" }, data });
  assert.ok(response.ok(), await response.text());
}

/** @type {Scenario} */
export async function followEvents(page) {
  await page.clock.install();
  await page.reload();
  await say(page, "shop__drop {}");
  await see(page, "Only an approver can approve this call.");
  await page.getByRole("heading", { name: "shop__drop" }).waitFor();
  let loads = 0;
  page.on("request", (request) => (loads += Number(request.url().includes("/v1/conversations/"))));
  for (let i = 0; i < 6; i++) await Promise.all([page.waitForResponse(/waiting=true/), page.clock.runFor(5000)]); // the menu's badge still polls
  assert.ok(loads <= 1, `the conversation was loaded ${loads} times during the wait`); // the wait's own event may be late
  await Promise.all([page.waitForRequest(/\/events$/), page.clock.fastForward(61_000)]); // a silent stream is opened again
  const id = (await page.getByRole("link", { name: "Trace" }).last().getAttribute("href"))?.split("/").at(-1);
  await postElsewhere(page, `/runs/${id}/deny`, { why: "Not today." });
  await idle(page);
  await see(page, "Denied by ann: Not today.");
  await page.locator(".call summary").getByText("Delete an order").waitFor(); // the call never started
}

/** @type {Scenario} */
export async function catchUpWithOtherTab(page) {
  /** @param {string} input */
  const sendElsewhere = (input) => postElsewhere(page, `/conversations/${page.url().split("/").at(-1)}/messages?wait=true`, { input });
  await sendElsewhere("first elsewhere");
  await page.evaluate(() => dispatchEvent(new Event("focus")));
  await see(page, "I read: first elsewhere");

  await sendElsewhere("second elsewhere");
  await press(page, "Regenerate");
  await see(page, "This conversation was continued elsewhere");
  await see(page, "I read: second elsewhere");

  await sendElsewhere("third elsewhere");
  await page.getByRole("button", { name: "Edit", exact: true }).last().click();
  await see(page, "I read: third elsewhere");
  await sendElsewhere("fourth elsewhere");
  await press(page, "Send the edit");
  await page.getByRole("alert").getByText("continued elsewhere").waitFor();
  await see(page, "I read: fourth elsewhere");
  await press(page, "Cancel");
  await assertAbsent(page.locator(".versions"), "a message has moved to an old branch");
  // The stopped Run is now old enough to be shown without its steps.
  await page.reload();
  await page.locator(".exchange", { hasText: "Show the steps" }).getByText("this answer is incomplete").waitFor();
}

/** @type {Scenario} */
export async function surviveOutage(page, given) {
  await page.route("**/v1/**", (route) => route.abort());
  await say(page, "during the outage");
  await page.evaluate(() => dispatchEvent(new Event("focus")));
  await page.waitForEvent("requestfailed", (request) => request.url().endsWith("/caller"));
  await seeEqual(() => page.locator(".error:not(.explained), .notice, .notification").allInnerTexts(), ["The runtime cannot be reached. Reconnecting…"]);
  await see(page, "The runtime has not confirmed this message.");
  await capture(page, given, "offline");
  await page.unrouteAll({ behavior: "wait" });
  await page.getByText("cannot be reached").waitFor({ state: "detached" });
  await see(page, "I read: during the outage");
}

/** @param {Page} page */
const list = (page) => page.getByRole("navigation", { name: "Your conversations" });

/** @type {Scenario} */
export async function findConversation(page, given) {
  await visit(page, "chat");
  await list(page).getByRole("link", { name: "order 99?" }).waitFor();
  await seeEqual(async () => (await list(page).getByRole("heading").allInnerTexts()).slice(0, 4), ["Today", "Yesterday", "Previous 7 days", "Previous 30 days"]);
  await assertCount(page.getByRole("navigation"), 1);
  await list(page).evaluate((one) => one.scrollTo(0, one.scrollHeight));
  await list(page).getByRole("link", { name: "order 119?" }).click();
  await see(page, "On its way.");
  const position = await list(page).evaluate((one) => one.scrollTop);
  await follow(page, "Trace");
  await follow(page, "Continue in Chat");
  await see(page, "Regenerate");
  await seeEqual(() => list(page).evaluate((one) => one.scrollTop), position);

  await page.getByRole("searchbox").fill("ORDER 118");
  await list(page).getByRole("link", { name: "order 119?" }).waitFor({ state: "detached" });
  await seeEqual(() => list(page).getByRole("link").allInnerTexts(), ["Where is order 118?"]);
  await page.getByRole("searchbox").fill("its way");
  await see(page, "No title or first message matches.");
  await page.getByRole("searchbox").fill("");
  await list(page).getByRole("link", { name: "order 0?" }).waitFor();
  await press(page, "Menu");
  await capture(page, given, "menu");
  await follow(page, "Memory");
  await page.getByRole("heading", { name: "Memory", level: 1 }).waitFor();
}

/** @type {Scenario} */
export async function keepUnsentApart(page) {
  const places = [["chat/run_1", "Where is order 1?"], ["chat/run_2", "Where is order 2?"], ["chat?agent=support", "support"], ["chat?agent=sales", "sales"]];
  const chips = page.locator(".composer .chip");
  /** @param {string[]} place */
  async function open([route, shown]) {
    await visit(page, route);
    await page.locator(".messages :is(.prompt, .welcome)").getByText(shown).first().waitFor();
  }
  for (const [i, place] of places.entries()) {
    await open(place);
    assert.equal(await messageBox(page).inputValue(), ""); // read once: another chat's text must never appear
    await assertAbsent(chips);
    await messageBox(page).fill(`text ${i}`);
    await attach(page, { [`${i}.txt`]: "private" });
  }
  await visit(page, "run/run_1");
  for (const [i, place] of places.entries()) {
    await open(place);
    await seeValue(messageBox(page), `text ${i}`);
    await seeEqual(() => chips.allInnerTexts(), [`${i}.txt`]);
  }

  // A message that fails after the user has left returns to its own conversation.
  await open(places[0]);
  const sends = new EventEmitter();
  await page.route("**/messages", (route) => sends.emit("send", route), { times: 1 });
  const [[route]] = await Promise.all([once(sends, "send"), press(page, "Send the message")]);
  await open(places[1]);
  await route.fulfill({ status: 400, json: { error: { message: "rejected" } } });
  await see(page, "Your message was not sent");
  await seeValue(messageBox(page), "text 1");
  await open(places[0]);
  await seeValue(messageBox(page), "text 0");
  await seeEqual(() => chips.allInnerTexts(), ["0.txt"]);
}

/** @type {Scenario} */
export async function usePhone(page, given) {
  const session = await page.context().newCDPSession(page);
  await session.send("Emulation.setTouchEmulationEnabled", { enabled: true });
  await page.setViewportSize({ width: 375, height: 667 });
  await visit(page, "chat/run_3");
  await page.locator(".prompt").getByText("Where is order 3?").waitFor();
  await see(page, "Regenerate");
  await messageBox(page).pressSequentially("one\ntwo");
  await seeValue(messageBox(page), "one\ntwo");
  await press(page, "Send the message");
  await see(page, /I read: one\s*two/);
  await seeEqual(async () => (await page.locator(".chat-head").boundingBox())?.y, 0, "the page must have one header");
  await seeEqual(() => page.locator("h1").evaluate((one) => one.scrollWidth - one.clientWidth), 0, "the header must show the whole title");
  await seeGoodLayout(page);
  await capture(page, given, "phone");
  await press(page, "Conversations and menu");
  await capture(page, given, "phone-list");
  await press(page, "Menu");
  await capture(page, given, "phone-menu");
  await press(page, "Conversations and menu");
  await follow(page, "New chat");
  await see(page, "Write a message, or drop");
  await capture(page, given, "phone-new");
}
