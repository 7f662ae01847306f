// Scenarios for demo_test.go.
import assert from "node:assert/strict";
import { followUp, press, see, seeRows, startRun, submit, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function manageTenant(page) {
  await visit(page, "tenants");
  await press(page, "Add tenant");
  await submit(page, "Save", { Name: "initech", Policy: "budgit: {}" });
  await page.getByRole("alert").getByText("budgit").waitFor();
  await submit(page, "Save", { Policy: "specs: [support, assistant]" });
  await press(page, "Edit initech");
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
  await visit(page, "specs");
  await press(page, "Publish Spec");
  await submit(page, "Save");
  await page.getByRole("link", { name: "assistant" }).click();
  await press(page, "Edit assistant");
  const definition = await page.getByRole("textbox", { name: "Definition" }).inputValue();
  assert.deepEqual(definition.match(/^\w+/gm), ["name", "instructions", "model"]);
  await submit(page, "Save", { Definition: definition.replace("helpful", "concise") });
  await page.getByLabel("Current definition").getByText("concise").waitFor();
  await press(page, /^Roll back to/);
  await submit(page, "Roll back");
  await page.getByLabel("Current definition").getByText("helpful").waitFor();
}

/** @type {Scenario} */
export async function manageToken(page) {
  await visit(page, "tokens?tenant=initech");
  await press(page, "Create token");
  await submit(page, "Create", { Name: "ci", User: "deploy" });
  const headers = { Authorization: "Bearer " + await page.getByLabel("New token").innerText() };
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

/** @type {Scenario} */
export async function pickTenant(page) {
  await visit(page, "overview");
  await page.getByRole("heading", { name: "Overview" }).waitFor();
  await page.getByRole("combobox", { name: "Tenant" }).fill("globex");
  await page.keyboard.press("Enter");
  await see(page, "No server is failing.");
  await page.getByRole("link", { name: "Runs", exact: true }).click();
  await see(page, "globex/helpdesk");
  assert.equal(await page.getByRole("cell", { name: "acme/" }).count(), 0);
}

/**
 * The demo's older failures are failed Runs and refused gateway calls.
 * @type {Scenario}
 */
export async function openFailures(page) {
  await visit(page, "overview");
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
    count = Number(await chart.locator(".legend strong").innerText());
  }
  await page.mouse.down();
  await page.mouse.up();
  await page.waitForURL(/failed=true/);
  await page.getByRole("group", { name: "Runs" }).waitFor();
  await seeRows(page, count);
  assert.equal(await page.locator("tbody .reason").count(), count);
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
  approvals: view("waiting", "acme/demo asked", "Please refund it"),
  empty: view("runs?q=nothing", "No Runs match."),
  async run(page) {
    await startRun(page, "Has order 1043 shipped?");
    await followUp(page, "Thanks. Order 1042 arrived broken, please refund it.");
    await press(page, "Approve");
    await see(page, "Send follow-up");
    await press(page, "Dismiss");
    await press(page, /^desk__refund_order/);
  },
  async image(page) {
    await page.getByLabel("Attach images or files").setInputFiles({ name: "notes.txt", mimeType: "text/plain", buffer: Buffer.from("weekly figures") });
    await followUp(page, "Show me a sales chart.");
    await see(page, "notes.txt");
    await page.getByRole("img", { name: "Attachment" }).waitFor();
    await see(page, "Send follow-up");
  },
  async turn(page) {
    await page.getByRole("button", { name: /^demo-large/ }).last().click();
    await page.getByRole("link", { name: "View the request" }).click();
    await see(page, "Change from turn 1");
  },
  async refused(page) {
    await visit(page, "runs?kind=gateway&q=delete_order&status=completed");
    await page.getByRole("row", { name: "refused" }).getByRole("link").first().click();
    await page.getByRole("status").getByText("refused").waitFor();
    assert.equal(await page.getByText("completed").count(), 0);
  },
  error: view("run/run_1234", "there is no run"),
  usage: view("usage", "warehouse"),
  servers: view("servers", "MCP 20"),
  supervision: view("supervision", "Catalogue age", "1 failing"),
  async tools(page) {
    await view("tools/support", "Find an order by its number.")(page);
    await page.getByText("desk__find_order").click();
    await see(page, "the number of the order");
  },
  tenants: view("tenants", "read-only"),
  specs: view("specs", "assistant"),
  spec: view("spec/assistant", "Roll back"),
  secrets: view("secrets?tenant=initech", "desk-token"),
  audit: view("audit", "tenant.put"),
  tokens: view("tokens", "Create token"),
  dialog: (page) => press(page, "Create token"),
  async "sign-in"(page) {
    await page.keyboard.press("Escape");
    await press(page, "Sign out");
  },
};

export const pageNames = () => Object.keys(pages);

const layouts = /** @type {const} */ ([["narrow", 375, "light"], ["dark", 1280, "dark"], ["light", 1280, "light"]]);

/**
 * Opens a page and returns its accessibility violations and overflows in each layout.
 * @type {Scenario}
 */
export async function inspect(page, { name, screenshots, axe }) {
  await pages[name](page);
  await page.waitForFunction(() => !document.querySelector(".loading"));
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate(axe);
  await page.mouse.move(0, 0);
  const problems = [];
  for (const [layout, width, colorScheme] of layouts) {
    await page.setViewportSize({ width, height: 860 });
    await page.emulateMedia({ colorScheme });
    // The dark layout differs only in its colors.
    const options = { resultTypes: ["violations"], runOnly: layout === "dark" ? ["cat.color"] : undefined, rules: { "color-contrast-enhanced": { enabled: false } } };
    /** @type {() => Promise<import("axe-core").Result[]>} */
    const scan = () => page.evaluate(`scrollTo(0, 0), axe.run(${JSON.stringify(options)}).then((result) => result.violations)`);
    // A live update can remove an element during a scan, so a second scan confirms violations.
    const violations = (await scan()).length > 0 ? await scan() : [];
    problems.push(...violations.map(({ id, nodes }) => `${layout}: ${id}: ${nodes[0].html}: ${nodes[0].failureSummary}`));
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) problems.push(`${layout}: the page is wider than the window`);
    if (screenshots) await page.screenshot({ path: `${screenshots}/${name}-${layout}.png` });
  }
  return problems;
}
