// Scenarios for demo_test.go.
import assert from "node:assert/strict";
import { geometryProblems } from "./geometry.js";
import {
  assertAbsent, assertCount, editor, editorText, eventually, follow, followUp, press, say, see, seeFinished, seeRows, startRun, submit, visit, write,
} from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function manageTenant(page) {
  await visit(page, "tenants");
  await press(page, "Add tenant");
  await submit(page, "Save", { Name: "initech", Policy: "budgit: {}" });
  await page.getByRole("alert").getByText("Line 1").getByText("budgit").waitFor();
  await submit(page, "Save", { Policy: "specs: [support, assistant]" });
  await press(page, "Edit initech");
  await page.getByRole("textbox", { name: "Policy" }).waitFor();
  await submit(page, "Save"); // the displayed policy must be valid input
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await visit(page, "secrets?tenant=initech");
  await press(page, "Add secret");
  await submit(page, "Save", { Name: "desk-token", Value: "example" });
  await page.getByRole("button", { name: "Replace desk-token" }).waitFor();
  await page.getByRole("combobox", { name: "Tenant" }).fill("");
  await see(page, "Credentials of all tenants");
  await page.getByRole("row", { name: "desk-token initech" }).waitFor();
}

/** @type {Scenario} */
export async function manageSpec(page) {
  await visit(page, "agents");
  await follow(page, "New agent");
  await press(page, "Publish assistant");
  await submit(page, "Publish");
  await see(page, "There are no differences.");
  const definition = await editorText(page);
  assert.deepEqual(definition.match(/^\w+/gm), ["name", "instructions", "model"]);
  await write(editor(page), definition.replace("helpful", "concise"));
  await press(page, "Publish assistant");
  await submit(page, "Publish");
  await see(page, "Published assistant.");
  await follow(page, "Versions");
  await press(page, /^Publish again/);
  await submit(page, "Publish again");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await follow(page, "Definition");
  await editor(page).getByText("helpful").waitFor();
}

/** @type {Scenario} */
export async function manageToken(page) {
  await visit(page, "tokens?tenant=initech");
  await press(page, "Create token");
  await submit(page, "Create", { Name: "ci", User: "deploy" });
  const headers = { Authorization: "Bearer " + await page.getByLabel("New token").innerText() }; // read once: it appears with its text
  const caller = () => page.request.get(new URL("/v1/caller", page.url()).href, { headers });
  assert.deepEqual((await (await caller()).json()).scope, { tenant: "initech", principal: "deploy" });
  await page.keyboard.press("Escape");
  await visit(page, "tokens");
  await see(page, "API tokens of all tenants");
  await press(page, "Revoke ci");
  await submit(page, "Revoke");
  await see(page, "These tenants have no stored tokens.");
  assert.equal((await caller()).status(), 401);
}

/**
 * Gives the remaining pages a row, so that the tour finds their dialogs.
 * @type {Scenario}
 */
export async function addScheduleAndMemory(page) {
  const headers = { Authorization: "Bearer " + await page.evaluate(() => sessionStorage.getItem("psych.token")) };
  /** @type {(method: string, route: string, data: object | string) => Promise<void>} */
  async function send(method, route, data) {
    const response = await page.request.fetch(new URL(route, page.url()).href, { method, headers, data });
    assert.ok(response.ok(), await response.text());
  }
  await send("POST", "/v1/schedules", { spec: "support", input: "List the open orders.", cron: "0 8 29 2 *" });
  await send("PUT", "/v1/memory/support/MEMORY.md", "Prefers email.");
  await send("POST", "/v1/tenants/initech/tokens", { name: "backup", principal: "backup" });
}

/**
 * Checks that the geometry check finds what it is for.
 * @type {Scenario}
 */
export async function noticeTallInput(page) {
  await visit(page, "runs");
  await press(page, "More filters");
  await page.getByRole("dialog").getByLabel("User").evaluate((input) => (input.style.flex = "1 1 15rem"));
  await eventually(async () => assert.match((await page.evaluate(geometryProblems)).join(), /principal.* is 240 px tall/));
  await page.keyboard.press("Escape");
}

/** @type {Scenario} */
export async function pickTenant(page) {
  await visit(page, "overview");
  await page.getByRole("heading", { name: "Overview" }).waitFor();
  await page.getByRole("combobox", { name: "Tenant" }).fill("globex");
  await page.keyboard.press("Enter");
  await see(page, "No server is known to be failing.");
  await page.getByRole("link", { name: "Runs", exact: true }).click();
  await page.getByRole("heading", { name: "Runs", exact: true }).waitFor();
  await see(page, "globex/helpdesk");
  await assertAbsent(page.getByRole("cell", { name: "acme/" }));
}

/**
 * The demo's older failures are failed Runs and refused gateway calls.
 * @type {Scenario}
 */
export async function openFailures(page) {
  await visit(page, "overview");
  await see(page, "% of finished Runs, including drafts, sub-agents and gateway calls");
  const chart = page.locator(".chart", { has: page.getByRole("img", { name: "Failures over time" }) });
  const plot = chart.locator(".u-over");
  await plot.scrollIntoViewIfNeeded();
  const box = await plot.boundingBox();
  assert.ok(box);
  let count = 0;
  for (let bar = 0; !count; bar++) {
    assert.ok(bar < 24, "no bar has failures");
    await plot.hover({ position: { x: (box.width * (bar + 0.5)) / 24, y: 50 } });
    await page.evaluate(() => new Promise(requestAnimationFrame));
    count = Number(await chart.locator(".legend strong").innerText()); // read once: the frame has been rendered
  }
  await page.mouse.down();
  await page.mouse.up();
  await page.waitForURL(/failed=true/);
  await page.getByRole("group", { name: "Runs" }).waitFor();
  await seeRows(page, count);
  await assertCount(page.locator("tbody .reason"), count);
}

/** @type {(route: string, ...texts: string[]) => (page: Page) => Promise<void>} */
const view = (route, ...texts) => async (page) => {
  await visit(page, route);
  for (const text of texts) await see(page, text);
};

/** @type {Record<string, (page: Page) => Promise<void>>} Every page, in the order of the tour. */
const pages = {
  overview: view("overview", "warehouse", "Please refund it", "Chart data"),
  runs: view("runs", "Next page"),
  failures: view("runs?failed=true", "output token limit", "refused"),
  waiting: view("waiting", "acme/demo asked", "Please refund it"),
  empty: view("runs?q=nothing", "No Runs match."),
  async run(page) {
    await startRun(page, "Has order 1043 shipped?");
    await followUp(page, "Thanks. Order 1042 arrived broken, please refund it.");
    await press(page, "Approve");
    await seeFinished(page);
    await press(page, "Dismiss");
    await press(page, /^desk__refund_order/);
  },
  async image(page) {
    await followUp(page, "Show me a sales chart.", [{ name: "notes.txt", mimeType: "text/plain", buffer: Buffer.from("weekly figures") }]);
    await see(page, "notes.txt");
    await page.getByRole("img", { name: "Attachment" }).waitFor();
    await seeFinished(page);
  },
  async chat(page) {
    await follow(page, "Continue in Chat");
    await see(page, "Regenerate");
  },
  async turn(page) {
    await page.getByRole("link", { name: "Trace" }).last().click();
    await page.getByRole("button", { name: /^demo-large/ }).last().click();
    await page.getByRole("link", { name: "View the request" }).click();
    await see(page, "Change from turn 1");
  },
  async refused(page) {
    await visit(page, "runs?kind=gateway&q=delete_order&status=completed");
    await page.getByRole("row", { name: "refused" }).getByRole("link").first().click();
    await page.getByRole("status").getByText("refused").waitFor();
    await assertAbsent(page.getByText("completed"));
  },
  missing: view("nowhere", "Not found"),
  conversations: view("conversations", "First message"),
  error: view("run/run_1234", "there is no run"),
  usage: view("usage", "warehouse"),
  servers: view("servers", "MCP 20"),
  supervision: view("supervision", "Catalogue age", "1 failing"),
  async tools(page) {
    await view("agent/support?tab=tools", "Find an order by its number.")(page);
    await page.getByText("desk__find_order").click();
    await see(page, "the number of the order");
  },
  tenants: view("tenants", "read-only"),
  agents: view("agents", "assistant"),
  problems: view("agent/support?tab=runs", "Failures by cause", "Recent Runs"),
  versions: view("agent/support?tab=versions", "Turns per Run"),
  history: view("agent/assistant?tab=versions", "Publish again"),
  async draft(page) {
    await follow(page, "Definition");
    await see(page, "There are no differences.");
    await write(editor(page), (await editorText(page)).replace("a helpful assistant.", "a helpful assistant. Keep your answers short."));
    await say(page, "Hello!");
    await see(page, "Trace");
    await page.getByRole("button", { name: "Stop" }).waitFor({ state: "detached" });
  },
  schedules: view("schedules", "List the open orders."),
  memory: view("memory", "MEMORY.md"),
  secrets: view("secrets?tenant=initech", "desk-token"),
  audit: view("audit", "tenant.put"),
  tokens: view("tokens?tenant=initech", "backup"),
  dialog: (page) => press(page, "Create token"), // one dialog is scanned in every layout
};

/** @param {Page} page */
async function signOut(page) {
  page.once("dialog", (question) => question.accept()); // the draft has edits
  await press(page, "Sign out");
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
}

/**
 * Returns the pages of the tour, including those in the menu that the table above lacks.
 * @type {Scenario}
 */
export async function pageNames(page) {
  const listed = await page.locator("nav[aria-label=Console] a").evaluateAll((links) => links.map((link) => link.getAttribute("href")?.split(/[/?]/)[1] ?? ""));
  return [...new Set([...Object.keys(pages), ...listed]), "sign-in"];
}

/**
 * Each page is checked in these layouts, with the given accessibility rules. Colors do not depend on the width, and
 * nothing else depends on the color scheme.
 */
const layouts = /** @type {const} */ ([
  ["narrow", 375, "light", { rules: { "color-contrast": { enabled: false } } }],
  ["dark", 1280, "dark", { runOnly: ["cat.color"], rules: { "color-contrast-enhanced": { enabled: false } } }],
  ["light", 1280, "light", {}],
]);

/** @param {Page} page */
const loaded = (page) => page.waitForFunction(() => !document.querySelector(".loading"));

/** @param {Page} page @param {object} options @param {string} [within] */
async function violations(page, options, within = "html") {
  const all = JSON.stringify({ resultTypes: ["violations"], preload: false, selectors: false, ...options });
  /** @type {() => Promise<import("axe-core").Result[]>} */
  const scan = () => page.evaluate(`scrollTo(0, 0), axe.run(${within === "html" ? "document" : JSON.stringify(within)}, ${all}).then((result) => result.violations)`);
  // A live update can remove an element during a scan, so a second scan confirms violations.
  return ((await scan()).length > 0 ? await scan() : []).map(({ id, nodes }) => `${id}: ${nodes[0].html}: ${nodes[0].failureSummary}`);
}

/** @type {Set<string>} The dialogs that the tour has opened, by layout, view and button. */
const opened = new Set();

/**
 * Opens the dialogs of a page that are new to the tour. Buttons with the same text, as in the rows of a table, count once.
 * @param {Page} page @param {string} layout @param {(name: string) => Promise<unknown>} save
 */
async function inspectDialogs(page, layout, save) {
  const problems = [];
  const openers = page.locator("main button[aria-haspopup=dialog]");
  for (const label of await openers.evaluateAll((all) => all.map((one) => one.textContent || String(one.ariaLabel)))) {
    const key = [layout, page.url().split("#")[1].split(/[/?]/)[1], label].join();
    if (opened.has(key)) continue;
    opened.add(key);
    await openers.getByText(label, { exact: true }).or(openers.and(page.getByLabel(label, { exact: true }))).first().dispatchEvent("click");
    await page.waitForFunction(() => document.querySelector("dialog[open]") && !document.querySelector("dialog .loading"));
    const found = [...await page.evaluate(geometryProblems), ...layout === "light" ? await violations(page, {}, "dialog") : []];
    problems.push(...found.map((problem) => `dialog "${label}": ${problem}`));
    await save("-" + label.toLowerCase().replaceAll(" ", "-"));
    await page.locator("dialog > .close").dispatchEvent("click");
    await page.locator("dialog").waitFor({ state: "detached" });
  }
  return problems;
}

/**
 * Opens a page and its dialogs, and returns their accessibility violations and layout problems.
 * @type {Scenario}
 */
export async function inspect(page, { name, screenshots, axe }) {
  if (await page.locator("dialog").count()) await page.keyboard.press("Escape"); // read once: the last page may have left one open
  if (name === "sign-in") await signOut(page);
  else if (pages[name]) await pages[name](page);
  else {
    await visit(page, name);
    await page.locator(`nav a[aria-current][href="#/${name}"]`).waitFor({ state: "attached" });
  }
  await loaded(page);
  const hasAxe = await page.evaluate(() => "axe" in window);
  if (!hasAxe) await page.evaluate(axe);
  await page.mouse.move(0, 0);
  const problems = [];
  for (const [layout, width, colorScheme, options] of layouts) {
    await page.setViewportSize({ width, height: 860 });
    await page.emulateMedia({ colorScheme });
    /** @param {string} suffix */
    const save = async (suffix) => screenshots && page.screenshot({ path: `${screenshots}/${name}${suffix}-${layout}.png` });
    const found = await violations(page, options);
    await save("");
    if (layout !== "dark") found.push(...await page.evaluate(geometryProblems), ...await inspectDialogs(page, layout, save));
    problems.push(...found.map((problem) => `${layout}: ${problem}`));
  }
  return problems;
}
