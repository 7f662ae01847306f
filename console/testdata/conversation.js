// Scenarios for conversation_test.go. A Run that waits for an approval stands for one that is busy.
import { assertAbsent, capture, follow, followUp, press, say, sayNow, see, seeEqual, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page @param {"Queue" | "Steer" | "Interrupt"} mode @param {string} input */
async function send(page, mode, input) {
  await (mode === "Steer" ? say(page, input) : sayNow(page, mode, input));
  await page.locator(".message", { hasText: input }).first().waitFor();
}

/** @param {Page} page */
const messageTexts = async (page) => (await page.locator(".message :is(.verbatim, .markdown)").allInnerTexts()).map((one) => one.trim());

/** @param {Page} page */
const openLastTrace = (page) => page.getByRole("link", { name: "Trace" }).last().click();

/** @type {Scenario} */
export async function queueAndSteer(page, given) {
  await visit(page, "chat/" + given.id);
  await see(page, "Approve");
  await send(page, "Queue", "Then <b>wrap</b> it.");
  await send(page, "Steer", "Mind the lid.");
  await see(page, "queued");
  await see(page, "waits for the next turn");
  await capture(page, given, "queued");
  await press(page, "Approve");
  await see(page, "Nothing was approved, because the user has sent a new message.");
  await press(page, "Approve");
  await see(page, "I read: Then <b>wrap</b> it.");
  const firstLines = async () => (await messageTexts(page)).map((one) => one.split("\n")[0]); // the model also repeats the runtime's note on the order
  await seeEqual(firstLines, ["shop__drop {}", "Mind the lid.", "I read: Mind the lid.", "Then <b>wrap</b> it.", "I read: Then <b>wrap</b> it."]);
  await capture(page, given, "steered");
}

/** @type {Scenario} */
export async function interrupt(page, given) {
  await say(page, "shop__drop {}");
  await see(page, "Approve");
  await send(page, "Interrupt", "Stop that.");
  await see(page, "I read: Stop that.");
  await openLastTrace(page);
  await see(page, "interrupted a Run");
  await see(page, "cancelled");
  await see(page, "Mind the lid.");
  await capture(page, given, "interrupted");
}

/** @type {Scenario} */
export async function branch(page, given) {
  const route = new URL(`/v1/runs/${given.id}/follow-up`, page.url()).href;
  const response = await page.request.post(route, { headers: { Authorization: "Bearer cho" }, data: { input: "Start over." } });
  await visit(page, "run/" + (await response.json()).run_id);
  await see(page, "I read: Start over.");
  await page.getByText("1 other branch").click();
  await page.getByRole("link", { name: "Then <b>wrap</b> it." }).first().waitFor();
  await assertAbsent(page.getByText("Stop that."));
  await capture(page, given, "line");
  await follow(page, "Then <b>wrap</b> it.");
  await see(page, "This is not the current branch");
  await capture(page, given, "branch");
  await followUp(page, "Back again.");
  await see(page, "I read: Back again.");
  await see(page, "1 other branch");
  await see(page, "Run 5 of 5");
}

/** @type {Scenario} */
export async function returnClientResult(page, given) {
  await visit(page, "run/" + given.id);
  await press(page, "Approve"); // a client's tool counts as a write
  for (const text of ["started by helpdesk", "Be <b>brief</b>.", "2 earlier messages", "Waiting for the client"]) await see(page, text);
  await page.getByRole("article", { name: "client tool" }).getByRole("textbox", { name: "Result" }).fill("Oslo");
  await capture(page, given, "client-tool");
  await press(page, "Send");
  await see(page, "I read: Oslo");
}

/** @type {Scenario} */
export async function showBothAnswers(page, given) {
  await visit(page, "run/" + given.id);
  await followUp(page, "Next.");
  await see(page, "I read: Next.");
  await see(page, "You are welcome.");
  await seeEqual(() => messageTexts(page), ["Report.", "The report.", "Thanks.", "You are welcome.", "Next.", "I read: Next."]);
}

/**
 * Which records arrive between two renders depends on timing, and the Run's status is loaded separately. So this renders
 * a finished Run's messages for every such pair of moments, and returns the pairs whose result differs from a first render.
 * @type {Scenario}
 */
export async function renderInAnySteps(page, given) {
  // The console's script has its own copy of each module, and the page permits only one sanitizer.
  await page.route("**/main.js", (route) => route.fulfill({ contentType: "text/javascript", body: "" }), { times: 1 });
  await page.reload();
  const differences = await page.evaluate(async (id) => {
    const main = document.querySelector("script[type=module]")?.getAttribute("src") ?? "";
    const load = (/** @type {string} */ name) => import(new URL(name, new URL(main, location.href)).href);
    /** @type {typeof import("../pages/lib/preact.js")} */
    const { h, render } = await load("lib/preact.js");
    /** @type {typeof import("../pages/api.js")} */
    const { get, getRun, path } = await load("api.js");
    /** @type {typeof import("../pages/run/messages.js")} */
    const { responses } = await load("run/messages.js");
    /** @type {typeof import("../pages/run/parts.js")} */
    const { filesOf } = await load("run/parts.js");
    /** @type {typeof import("../pages/run/stream.js")} */
    const { LiveRun } = await load("run/stream.js");

    const { signal } = new AbortController();
    const run = await getRun(id, signal);
    /** @type {{records: RunRecord[]}} */
    const { records } = await get(path`/runs/${id}/records`, signal);
    const statuses = /** @type {const} */ (["running", "suspended"]);
    const moments = records.flatMap((_, i) => statuses.map((status) => ({ count: i + 1, status })));

    /** @param {typeof moments} steps */
    function htmlAfter(steps) {
      const host = document.createElement("div");
      try {
        for (const { count, status } of steps) {
          const live = new LiveRun();
          for (const record of records.slice(0, count)) live.apply(record);
          render(h("div", null, responses({ ...run, status }, live, { files: filesOf([run]) })), host);
        }
        return [...host.querySelectorAll("*")].map((element) => `${element.localName}: ${element.textContent}`).join("\n");
      } catch (error) {
        return String(error);
      } finally {
        render(null, host);
      }
    }
    if (!htmlAfter(moments.slice(-1)).includes(run.text ?? "")) return ["the answer is not rendered"];
    return moments.flatMap((later) => {
      const expected = htmlAfter([later]);
      return moments.filter((earlier) => earlier.count <= later.count && htmlAfter([earlier, later]) !== expected)
        .map((earlier) => `${JSON.stringify([earlier, later])}: ${htmlAfter([earlier, later])}`);
    });
  }, given.id);
  await page.reload();
  return differences;
}
