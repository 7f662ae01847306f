// Scenarios for citations_test.go.
import { capture, post, seeEqual, seeGoodLayout, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

const a = "https://example.com/a";
const b = "https://example.com/b";
const png = "data:image/png;base64,iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg==";

// Each row has a paragraph, the text that the reader gets, and the addresses of its links and images.
const paragraphs = [
  ["You have 25[1] days.", "You have 25[1] days.", a],
  [`EUR 150[2](${b})`, "EUR 150[2]", b],
  [`**150**[2](${b}) and 150 [2](${b})`, "150[2] and 150 [2]", b, b],
  [`150 **[2](${b})**, 40 m[2](${b}), 25[1, 2](${a})`, "150 [2], 40 m[2], 25[1, 2]", b, b, a],
  [`See [1](${a})[2](${b}) or [FAQ](${a})[Terms](${b})`, "See [1][2] or [FAQ][Terms]", a, b, a, b],
  ["Both[1][2][1], one unknown[9][2]", "Both[1][2][1], one unknown[9][2]", a, b, a, b],
  ["Notes[^1][^Law][^3]", "Notes[^1][^Law][^3]", b],
  ["25[7](Handbook.pdf)", "25[7](Handbook.pdf)"],
  ["Fixed in [482][pr] in [2024][1], see [the guide][2]", "Fixed in 482 in 2024, see the guide", b, a, b],
  [`Issue [482](${a}), #[483](${a}), 25[[8]](${a})`, "Issue 482, #483, 25[8]", a, a, a],
  ["PR [42][1], [43][2], #[44][1] and **[45][2]**", "PR 42, 43, #44 and 45", a, b, a, b],
  ["See [1][2], 25 [9][2] or [9][2][1]. [9][2]", "See [1][2], 25 [9][2] or [9][2][1]. [9][2]", a, b, b, b, a, b],
  ["Once 25[1][1], each once [1][1][2][2]", "Once 25[1], each once [1][2]", a, a, b],
  [`注文[12345](${a})は, RFC[9110](${a}), 25[2024](${a})`, "注文12345は, RFC9110, 25[2024]", a, a, a],
  [`[**Leave**](${a})[ policy](${a}), see [1](${a})[2](${a})`, "Leave policy, see [1][2]", a, a, a, a],
  ["`rows[1][2]` and rows[8][9]", "rows[1][2] and rows[8][9]"],
  ["Chart![chart][5]![5]", "Chart", png, png],
  ["Unsafe[6]", "Unsafe[6]"],
  [`[1]: ${a} "Leave <b>policy</b>"\n[pr]: ${b}\n[5]: ${png}`, `[1]: ${a} (Leave <b>policy</b>)`, a],
  [`[2]: <${b}>`, `[2]: ${b}`, b],
  [`[3]: ${a}/Acme_Inc.`, `[3]: ${a}/Acme_Inc.`, `${a}/Acme_Inc.`],
  [`[4]: ${a}/PCを返品、交換`, `[4]: ${a}/PCを返品、交換`, encodeURI(`${a}/PCを返品、交換`)],
  ["[6]: javascript:alert(1)", "[6]: javascript:alert(1)"],
  ["[^1]: Handbook.pdf (page 12)", "[^1]: Handbook.pdf (page 12)"],
  [`[^Law]: ${b}`, `[^Law]: ${b}`, b],
  [`[^3]: [Handbook](${a})`, "[^3]: Handbook", a],
  [`[^4]: The staff handbook, ${a}`, `[^4]: The staff handbook, ${a}`, a],
];

/** @type {Scenario} */
export async function readCitations(page, given) {
  const input = ["These cases", ...paragraphs.map(([source]) => source)].join("\n\n");
  const run = await post(page, "cho", "/runs", { spec: "support", input, wait: true });
  await visit(page, "chat/" + run.run_id);
  await page.locator(`.exchange a[href$="${run.run_id}"]`).first().waitFor();
  const read = () => page.locator(".markdown").evaluate((root) => [...root.children].slice(1).map((line) => [
    line.textContent,
    ...[...line.querySelectorAll("a, img")].map((child) => child.getAttribute("href") ?? child.getAttribute("src")),
  ]));
  await seeEqual(read, paragraphs.map((row) => row.slice(1)));
  for (const width of [375, 1280]) {
    await page.setViewportSize({ width, height: 1100 });
    await capture(page, given, `citations-${width}`);
    await seeGoodLayout(page);
  }
}
