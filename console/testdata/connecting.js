// Scenarios for connecting_test.go.
import assert from "node:assert/strict";
import { coveredByNotification } from "./geometry.js";
import { assertCount, capture, follow, post, press, say, see, seeEqual, seeFinished, seeGoodLayout, seeInView, startRun, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const screens = [{ width: 1280, height: 720 }, { width: 375, height: 667 }];

/** @param {Page} page @param {string} next The call that the agent makes after the user has connected or declined. */
const askToConnect = (page, next) => post(page, "ann", "/runs", { spec: "assistant", input: `connect_server {"server":"crm"} then ${next}`, wait: true });

/**
 * Checks that a Run has no record after the ones that it had.
 * @param {Page} page @param {Run} run
 */
async function assertUnchanged(page, run) {
  const response = await page.request.get(new URL("/v1/runs/" + run.run_id, page.url()).href, { headers: { Authorization: "Bearer ann" } });
  assert.equal((await response.json()).seq, run.seq);
}

/** @type {Scenario} */
export async function connectInSecondChat(page, given) {
  const first = await askToConnect(page, 'crm__contacts {"chat":1}');
  const second = await askToConnect(page, 'crm__contacts {"chat":2}');
  await visit(page, "chat/" + second.run_id);
  await press(page, "Connect");
  await see(page, "crm is connected.");
  await see(page, "I read: Ann and Bob");
  await capture(page, given, "connected");
  await seeInView(page.getByRole("button", { name: "Send the message" }));
  await assertUnchanged(page, first);
  await visit(page, "chat/" + first.run_id);
}

/** @type {Scenario} */
export async function pressFirstCard(page) {
  await see(page, '{"chat":1}');
  await press(page, "Connect");
  await see(page, "I read: Ann and Bob");
}

/** @type {Scenario} */
export async function connectInDialog(page) {
  const other = await askToConnect(page, 'crm__contacts {"chat":1}');
  const run = await askToConnect(page, 'crm__contacts {"chat":2}');
  await visit(page, "chat/" + run.run_id);
  await press(page, "Connections");
  await press(page, "Connect crm");
  await see(page, "crm is connected.");
  await see(page, "I read: Ann and Bob");
  await assertUnchanged(page, other);
}

/** @type {Scenario} */
export async function cancelLogin(page) {
  const run = await askToConnect(page, "crm__contacts {}");
  await visit(page, "chat/" + run.run_id);
  await press(page, "Connect");
  await see(page, /^crm is not connected: the login was cancelled or declined( \(.*\))?\.$/);
  await see(page, "Connect crm?");
}

/** @type {Scenario} */
export async function writeInstead(page, given) {
  const run = await askToConnect(page, "shop__find {}");
  await visit(page, "chat/" + run.run_id);
  await see(page, "Connect crm?");
  await say(page, "Never mind");
  await see(page, "I read: Never mind");
  await see(page, "skipped");
  await capture(page, given, "never-mind");
  await assertCount(page.locator(".exchange"), 1); // the message has steered the Run
  await page.getByText("Connect crm?").waitFor({ state: "detached" });
}

/** @type {Scenario} */
export async function notifyOnEachPage(page, given) {
  // The console's script has its own copy of each module, so an import of controls.js would not reach the page.
  await page.route("**/main.js", async (route) => {
    const script = await (await route.fetch()).text();
    await route.fulfill({ contentType: "text/javascript", body: script + 'export const { notify } = $modules["ui/controls.js"];' });
  });
  await page.reload();
  const run = await post(page, "ada", "/runs", { spec: "support", input: "shop__drop {} && shop__drop {}", wait: true });
  const pages = { ["chat/" + run.run_id]: "Approve", waiting: "Approve", "agent/assistant": "Send the message" };
  for (const [route, button] of Object.entries(pages)) {
    await visit(page, route);
    await page.getByRole("button", { name: button, exact: true }).first().waitFor();
    for (const screen of screens) {
      await page.setViewportSize(screen);
      await page.evaluate(async (message) => {
        const entry = /** @type {HTMLScriptElement} */ (document.querySelector("script[type=module]"));
        (await import(entry.src)).notify(message);
      }, "A long notification. ".repeat(8));
      await see(page, "A long notification.");
      await seeEqual(() => page.evaluate(coveredByNotification), [], `on ${route}, at ${screen.width} px`);
      await seeGoodLayout(page);
      if (given.screenshots) await page.screenshot({ path: `${given.screenshots}/notification-${route.split("/")[0]}-${screen.width}.png` });
    }
  }
  await press(page, "Dismiss");
  await page.waitForFunction(() => getComputedStyle(document.body).paddingBottom === "0px");
}

/** @param {Page} page @param {string} token */
async function signIn(page, token) {
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
}

/**
 * The user follows a link from another application's chat, and first signs in with a colleague's token.
 * @type {Scenario}
 */
export async function followLink(page, given) {
  page.setDefaultTimeout(60_000);
  await page.goto(given.link);
  await signIn(page, "eve");
  await see(page, "belongs to another user. You are signed in as");
  await capture(page, given, "link-other-user");
  await press(page, "Menu");
  await press(page, "Sign out");
  await signIn(page, "ann");
  await see(page, "Connect crm?");
  await see(page, /requested \d+ (second|minute)s? ago/);
  await capture(page, given, "link-card");
  await press(page, "Connect");
  await see(page, /^crm is connected\.$/);
  await see(page, "return to it for the answer");
  assert.equal(page.url(), given.link);
  await capture(page, given, "link-connected");
  await follow(page, "See what happened");
  await see(page, /I read: .*The server "crm" is connected/);
}

/** @param {Page} page */
async function logIn(page) {
  await press(page, "Sign in with SSO");
  await page.getByLabel("User", { exact: true }).fill("ann");
  await press(page, "Log in");
}

/**
 * Returns the link to the waiting page of a new Run.
 * @type {Scenario}
 */
export async function startWithSSO(page, given) {
  page.setDefaultTimeout(60_000);
  await page.goto(given.url + "#/runs");
  await logIn(page);
  await see(page, "acme/ann");
  await startRun(page, "hello", "sales");
  await page.getByRole("button", { name: "Authorize" }).waitFor();
  return page.url().replace("#/run/", "#/waiting/");
}

/** @type {Scenario} */
export async function followLinkWithSSO(page, given) {
  page.setDefaultTimeout(60_000);
  await page.goto(given.link);
  await logIn(page);
  await press(page, "Authorize");
  await see(page, "return to it for the answer");
  await follow(page, "See what happened");
  await seeFinished(page);
  await see(page, "I read: hello");
}

/** @type {Scenario} */
export async function waitForServer(page, given) {
  await visit(page, "chat?agent=support");
  await say(page, "hello");
  const line = page.getByRole("status").filter({ hasText: /Waiting for the server shop, which is unavailable: .*(429|quota)/ });
  await line.waitFor();
  await capture(page, given, "server-wait");
  await press(page, "Stop");
  await line.waitFor({ state: "detached" });
}
