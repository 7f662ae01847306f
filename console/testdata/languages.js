// Scenarios for languages_test.go.
import assert from "node:assert/strict";
import { assertAbsent, assertLacks, capture, eventually, post, press, say, see, seeEqual, seeGoodLayout, seeText, visit } from "./helpers.js";

/** @import { Locator, Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/**
 * Waits until some words appear on the screen in this order from left to right.
 * @param {Locator} parent @param {...string} words
 */
async function seeLeftToRight(parent, ...words) {
  const locate = () => parent.evaluate((root, wanted) => wanted.map((word) => {
    const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    while (walker.nextNode()) {
      const start = String(walker.currentNode.textContent).indexOf(word);
      if (start < 0) continue;
      const range = new Range();
      range.setStart(walker.currentNode, start);
      range.setEnd(walker.currentNode, start + word.length);
      return range.getBoundingClientRect().left;
    }
    throw new Error(`${word} is missing from ${root.textContent}`);
  }), words);
  await eventually(async () => {
    const positions = await locate();
    assert.deepEqual(positions, positions.toSorted((a, b) => a - b), `${words} are at ${positions}`);
  });
}

/** @param {string} json */
const toASCII = (json) => json.replace(/[^ -~]/g, (unit) => "\\u" + unit.charCodeAt(0).toString(16).padStart(4, "0"));

/** @param {Page} page @param {string} input */
async function openChat(page, input) {
  const run = await post(page, "cho", "/runs", { spec: "support", input, wait: true });
  await visit(page, "chat/" + run.run_id);
  await page.locator(`.exchange a[href$="${run.run_id}"]`).first().waitFor();
}

/** @type {Scenario} */
export async function readArguments(page, given) {
  const readable = ["山田\u3000太郎", "Müller", "𠮷野家", "می\u200cخواهم", "خانهٔ\u200cما", "コピー\u3000する", "😀"];
  const exposed = [
    "a\u202eb", "م\u2069م", "a\u{e0041}", "SA\u200b11", "SA\u200c11", "م\u200c1", "۱\u200c۲", "م\u200dم", "山\u200c田", "山\u3000", "a\u3000b",
    "1\u00a0200", "\u0378", "\ufffc", "\ue000", "\u3164", "\u{1d159}", "\u{16fe4}", "a\ufe0f", "\u0085",
  ];
  const values = [...readable, ...exposed];
  const json = JSON.stringify({ values, lines: values.join("\n") });
  for (const sent of [json, toASCII(json)]) {
    await openChat(page, "shop__drop " + sent);
    const shown = String(await page.getByLabel("Arguments of shop__drop").textContent()); // read once: it must hide nothing from the start
    assert.deepEqual(JSON.parse(shown.replace("‹text 1›", "0")).values, values);
    const text = String(await page.getByLabel("Text 1 of shop__drop").textContent()); // read once: it must hide nothing from the start
    await page.getByRole("article").getByRole("button", { name: "Edit" }).click();
    const edited = await page.getByLabel("Edited arguments").inputValue(); // read once: it must hide nothing from the start
    for (const lines of [shown.split("\n").slice(2), text.split("\n"), edited.split("\n").slice(2)]) {
      assert.deepEqual(values.filter((value, i) => lines[i].includes(value)), readable);
    }
  }

  const transfer = "حوّل من SA11 إلى SA22";
  const first = JSON.stringify({ note: transfer, to: ["أحمد", 5, "علي", 7] });
  const second = JSON.stringify({ body: "Hello\n" + transfer, hidden: "\u200b" + transfer });
  await openChat(page, `shop__drop ${toASCII(first)} && shop__drop ${second}`);
  await seeLeftToRight(page.getByLabel("Arguments of shop__drop").first(), "note", "SA22", "SA11", "حوّل");
  await seeLeftToRight(page.getByLabel("Arguments of shop__drop").last(), "hidden", "SA22", "SA11", "حوّل", "\\u200b");
  await seeLeftToRight(page.getByLabel("Text 1 of shop__drop"), "SA22", "SA11", "حوّل");
  await press(page, "Decide several calls together");
  await seeLeftToRight(page.getByLabel("Arguments of call 1"), "SA22", "SA11", "أحمد", "5", "علي", "7");
  await capture(page, given, "arguments-arabic");
}

/** Each row has some Markdown, and the texts of its emphasis and its links. */
const inlineCases = [
  ["**注意：**退款和**其他**事项", "注意：", "其他"],
  ["これは**「重要」**です", "「重要」"],
  ["**스크립트(script)**는", "스크립트(script)"],
  ["~~旧価格。~~新価格", "旧価格。"],
  ["删除*.txt和*.md文件"],
  ["张**，李**"],
  ["単価*（1+税率）*数量、2**3と4**2、5~10日と3~4日"],
  ["（https://example.com/7）をご覧ください", "https://example.com/7"],
  ["请看https://example.com/a?b=1，或 www.example.com/c。", "https://example.com/a?b=1", "www.example.com/c"],
  ["https://example.com/7をご覧ください", "https://example.com/7"],
  ["https://example.comです", "https://example.com"],
  ["https://shop日本.example/a", "https://shop日本.example/a"],
  ["https://example.com/wiki/C言語の歴史", "https://example.com/wiki/C言語の歴史"],
  ["（https://example.com/報告（最終）.pdf）です", "https://example.com/報告（最終）.pdf"],
  ["راجع https://example.com/7، ثم", "https://example.com/7"],
  ["See https://example.com/a_(b), or ann_lee@example.com.", "https://example.com/a_(b)", "ann_lee@example.com"],
];

const blockCases = `
- **الحساب:** SA11
- iPhone هاتف جديد
  - فرعي
- English only!
- بند أخير

| الاسم | IBAN | المبلغ |
| --- | --- | --- |
| Ann | SA33 | -15 |

1. Paid محمد بن سعيد
2. حوّل من SA44 إلى SA55
3. Done

| Name | Note |
| --- | --- |
| أحمد | دفع المبلغ كاملا |

> **تنبيه مهم**

**مرحبا** means hello`;

/** @type {Scenario} */
export async function readMarkdown(page, given) {
  await openChat(page, ["These cases", ...inlineCases.map(([source]) => source)].join("\n\n"));
  const answer = page.locator(".markdown");
  const read = () => answer.evaluate((root) => [...root.children].slice(1).map((line) => [...line.children].map((child) => child.textContent)));
  await seeEqual(read, inlineCases.map((row) => row.slice(1)));

  await page.setViewportSize({ width: 1280, height: 1000 });
  await openChat(page, "These cases\n" + blockCases);
  await capture(page, given, "markdown-arabic");
  const directions = () => answer.evaluate((root) => [...root.children].map((block) => getComputedStyle(block).direction));
  await seeEqual(directions, ["ltr", "rtl", "rtl", "ltr", "ltr", "rtl", "ltr"]);
  await assertAbsent(answer.locator("ul li:dir(ltr), ol li:dir(rtl)"));
  for (const words of [["SA11", "الحساب"], ["هاتف", "iPhone"], ["English", "!"], ["-", "15", "SA33", "Ann"], ["Paid", "محمد"], ["SA55", "SA44"]]) {
    await seeLeftToRight(answer, ...words);
  }
  await seeLeftToRight(page.locator(".prompt"), "SA55", "SA44");
}

/**
 * Checks that the page shows no code in place of a character, on a phone and on a laptop.
 * @param {Page} page @param {Record<string, string>} given @param {string} name
 */
async function checkReadable(page, given, name) {
  await assertLacks(page.locator("main"), /\\u[\da-f]{4}|U\+[\dA-F]{4}/);
  for (const width of [375, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    await capture(page, given, `${given.language}-${name}-${width}`);
    await seeGoodLayout(page);
  }
}

/** @type {Scenario} */
export async function payCustomer(page, given) {
  await visit(page, "chat?agent=bank");
  await say(page, given.request);
  await seeText(page.locator("article legend").first(), given.question);
  await page.locator(".call").nth(2).waitFor(); // the earlier calls move the card when they appear
  await page.getByRole("radio").first().check();
  await checkReadable(page, given, "question");
  await press(page, "Send");
  const sent = page.getByLabel("Arguments of bank__pay");
  await sent.waitFor();
  const chat = page.url();

  await visit(page, "waiting");
  await page.getByLabel("Earlier result of ask_user").waitFor();
  await seeText(sent, JSON.stringify({ payee: given.payee, note: given.request }, null, 2));
  await checkReadable(page, given, "approval");
  await press(page, "Approve");
  await see(page, "No pending requests.");

  await page.goto(chat);
  await page.getByRole("button", { name: "Regenerate" }).waitFor();
  await see(page, "Approved by");
  await page.locator(".markdown strong").waitFor();
  await seeEqual(() => page.locator(".markdown a").getAttribute("href"), "https://example.com/7");
  await page.locator(".call summary").last().click();
  await page.getByLabel("What bank__pay returned").getByText(given.payee).waitFor();
  await checkReadable(page, given, "answer");

  await say(page, given.thanks);
  await page.locator(".markdown").getByText(given.thanks).waitFor();
  await page.getByRole("button", { name: "Regenerate" }).waitFor(); // it moves the link when it appears
  await page.getByRole("link", { name: "Trace" }).last().click();
  await page.getByRole("heading", { name: "Timeline" }).waitFor();
  await page.getByText("live", { exact: true }).waitFor({ state: "detached" }); // all records have arrived
  await page.getByRole("button", { name: "Context compacted" }).last().click();
  const summary = async () => (await page.getByLabel("Summary of the context").textContent())?.split("\n").slice(1);
  await seeEqual(summary, [given.request]); // the first line tells the model how to search the history
  await checkReadable(page, given, "summary");
}
