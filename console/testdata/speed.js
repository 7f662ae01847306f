// Scenarios for speed_test.go.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { openChat } from "./chatting.js";
import { post, see, seeInView } from "./helpers.js";

/** @import { Page, Route } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */
/** @typedef {Window & typeof globalThis & {probe: {parsed: number, stream: (text: string) => void}}} ProbedWindow */

/** Runs in the page. Counts the HTML that the sanitizer parses, and lets the scenario add deltas to the latest event stream. */
function installProbe() {
  /** @type {ProbedWindow["probe"]} */
  const probe = { parsed: 0, stream() {} };
  Object.assign(window, { probe });
  const { parseFromString } = DOMParser.prototype;
  DOMParser.prototype.parseFromString = function count(html, type) {
    probe.parsed += String(html).length;
    return parseFromString.call(this, html, type);
  };
  const realFetch = window.fetch;
  window.fetch = async (url, options) => {
    const response = await realFetch(url, options);
    if (!String(url).endsWith("/events") || !response.body) return response;
    return new Response(response.body.pipeThrough(new TransformStream({
      transform(chunk, controller) {
        controller.enqueue(chunk);
        if (!new TextDecoder().decode(chunk).includes("text_delta")) return;
        probe.stream = (text) => controller.enqueue(new TextEncoder().encode(`data: ${JSON.stringify({ type: "text_delta", text })}\n\n`));
      },
    })));
  };
}

const section = "\n\n## Refunds\n\nThe **order** was sent on Monday, and `status` says [so](https://example.com). It has not arrived yet.\n\n- one\n- two\n\nNext";

/**
 * Streams some deltas, and returns what each has cost.
 * @param {Page} page @param {number} bytes The text that is streamed before them.
 */
async function measure(page, bytes) {
  /** @param {string[]} texts */
  const stream = (texts) => page.evaluate(async (deltas) => {
    const { probe } = /** @type {ProbedWindow} */ (window);
    const answer = /** @type {Element} */ ([...document.querySelectorAll(".markdown")].at(-1));
    probe.parsed = 0;
    for (const delta of deltas) {
      await new Promise((resolve) => {
        const observer = new MutationObserver(() => {
          observer.disconnect();
          requestAnimationFrame(resolve);
        });
        observer.observe(answer, { subtree: true, childList: true, characterData: true });
        probe.stream(delta);
      });
    }
    return probe.parsed;
  }, texts);
  const deltas = Array.from({ length: 60 }, (_, i) => (i % 10 ? " and some more words" : "\n\nThen"));
  await stream([section.repeat(Math.ceil(bytes / section.length)), ...deltas.slice(0, 20)]);
  const browser = await page.context().newCDPSession(page);
  await browser.send("Performance.enable", { timeDomain: "threadTicks" });
  const cpuMS = async () => 1000 * ((await browser.send("Performance.getMetrics")).metrics.find(({ name }) => name === "TaskDuration")?.value ?? 0);
  const before = await cpuMS();
  const parsed = await stream(deltas) / deltas.length;
  const ms = (await cpuMS() - before) / deltas.length;
  await browser.detach();
  const rendered = await page.locator(".prompt").evaluateAll((all) => all.filter((one) => one.checkVisibility({ contentVisibilityAuto: true })).length);
  return { parsed, rendered, summary: `${ms.toFixed(1)} ms of CPU, ${Math.round(parsed)} characters parsed, ${rendered} exchanges rendered` };
}

/** @param {Page} page @param {number} exchanges The last of them is streaming. */
async function openLongChat(page, exchanges) {
  const { run_id: id } = await openChat(page, "ann", "support", "The first message");
  await page.goto(page.url().split("#")[0] + "#/memory");
  const send = (/** @type {object} */ message) => post(page, "ann", `/conversations/${id}/messages`, message);
  for (let n = 2; n < exchanges; n++) await send({ input: `Message ${n}${section}`, wait: true });
  await send({ input: "pause here" });
  await page.goto(page.url().split("#")[0] + "#/chat/" + id);
  await page.locator(".exchange").nth(exchanges - 1).getByText("I read:").waitFor();
}

/** @type {Scenario} */
export async function streamDeltas(page) {
  await page.emulateMedia({ reducedMotion: "reduce" }); // an animation's cost depends on how long the scenario takes
  await page.evaluate(installProbe);
  await openLongChat(page, 10);
  const short = await measure(page, 4000);
  const longAnswer = await measure(page, 34_000);
  await openLongChat(page, 100);
  const longChat = await measure(page, 4000);
  assert.ok(short.parsed > 0 && longAnswer.parsed <= 1.5 * short.parsed, `${longAnswer.summary}, but ${short.summary} for a short answer`);
  assert.ok(longChat.rendered <= 10, longChat.summary);

  const first = page.locator(".prompt").getByText("The first message");
  await first.scrollIntoViewIfNeeded();
  await seeInView(first);
  return [`10 exchanges, 4 KB: ${short.summary}`, `10 exchanges, 40 KB: ${longAnswer.summary}`, `100 exchanges, 4 KB: ${longChat.summary}`];
}

const tricky = [
  "Title\n===", "1. one", "2. two\n\n   more", "10. ten", "```js\na\n\n# b\n\n\nc\n```", "    code\n\n    more", "| a | b |\n| - | - |\n| 1 | 2 |",
  "$$\na * b\n- c * d\n$$", "> quote\n\n> again", "- a\r\n\r\n- b", "\ttab", "Text\n- list", "---", "More", "than", "one", "group",
  "<div>", "*<img src=x>*", "</div>", "1) a\n\n\n\n   b", "2) c", "* * *", "- ```\n  a\n\n  b\n  ```", "  \n  indented", "\\[\n# x\n\\]", "a\r\rb", "The end.",
].join("\n\n");

/**
 * After each character, the streamed text must look as if it had been parsed at once.
 * @type {Scenario}
 */
export async function streamEveryPrefix(page) {
  const differing = await page.evaluate(async (whole) => {
    const base = location.href;
    const load = (/** @type {string} */ name) => import(new URL(name, base).href);
    /** @type {typeof import("../pages/lib/preact.js")} */
    const { h, render } = await load("lib/preact.js");
    /** @type {typeof import("../pages/ui/markdown.js")} */
    const { Markdown, StreamingMarkdown } = await load("ui/markdown.js");
    const [streamed, parsed] = [document.createElement("div"), document.createElement("div")];
    const prefixes = [...Array.from(whole, (_, i) => whole.slice(0, i + 1)), "Another text\n\nafter a reset"];
    return prefixes.filter((source) => {
      render(h(StreamingMarkdown, { source }), streamed);
      render(h(Markdown, { source }), parsed);
      const [got, want] = [streamed, parsed].map((host) => [...host.querySelectorAll(".markdown :not(.blocks)")].map((one) => one.localName + one.textContent).join());
      return !want || got !== want;
    });
  }, tricky);
  assert.deepEqual(differing.slice(0, 3), []);
}

/**
 * Holds all requests, and releases them in rounds of six, which is what a browser sends at a time over HTTP/1.1.
 * @type {Scenario}
 */
export async function loadInRounds(page) {
  await page.goto(page.url().split("#")[0] + "#/chat?agent=support");
  /** @type {Route[]} */
  const held = [];
  await page.route("**/*", (route) => void held.push(route)); // this also disables the cache
  const loaded = page.reload({ waitUntil: "commit" }).then(() => see(page, "Write a message, or drop a file here.")).then(() => true);
  const rounds = [];
  while (!await Promise.race([loaded, sleep(1500, false)])) {
    const round = held.splice(0, 6);
    if (round.length > 0) rounds.push(round.map((route) => new URL(route.request().url()).pathname.split("/").slice(-2).join("/")).join(" "));
    await Promise.all(round.map((route) => route.continue().catch(() => {}))); // the old page may have cancelled its request
    assert.ok(rounds.length <= 5, rounds.join("\n"));
  }
  await page.unrouteAll({ behavior: "ignoreErrors" });
  return rounds;
}
