// Scenarios for sso_test.go. The provider's tokens last an hour, and the scenarios move the page's clock instead of waiting.
import assert from "node:assert/strict";
import { assertAbsent, capture, follow, press, see, startRun, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page */
const tokenOf = (page) => page.evaluate(() => sessionStorage.getItem("psych.token"));

/** @param {Page} page @param {string} user */
async function logIn(page, user) {
  await press(page, "Sign in with SSO");
  await page.getByLabel("User", { exact: true }).fill(user);
  await press(page, "Log in");
}

/** @param {Page} page @param {number} minutes */
const advanceClock = async (page, minutes) => page.clock.setSystemTime(await page.evaluate(() => Date.now()) + minutes * 60_000);

/**
 * Advances the clock, makes the page send requests, and waits for a new refresh token. Two ID tokens of the same second can be equal.
 * @param {Page} page @param {number} minutes
 */
async function expectRenewal(page, minutes) {
  const before = await page.evaluate(() => JSON.parse(sessionStorage["psych.renewal"]).refreshToken);
  await advanceClock(page, minutes);
  await page.evaluate(() => dispatchEvent(new Event("refresh")));
  await page.waitForFunction((old) => ![old, undefined].includes(JSON.parse(sessionStorage["psych.renewal"]).refreshToken), before);
}

/** @type {Scenario} */
export async function openSignIn(page, given) {
  page.setDefaultTimeout(60_000);
  await page.goto(given.url + "#/runs?status=suspended");
  await see(page, "Sign in with SSO");
  await capture(page, given, "sso-sign-in");
}

/**
 * A server's consent and the sign-in return to the same URL. Here the second interrupts the first.
 * @type {Scenario}
 */
export async function consentWhileSessionEnds(page, given) {
  await logIn(page, "ann");
  await see(page, "acme/ann");
  assert.equal(page.url(), given.url + "#/runs?status=suspended");
  await startRun(page, "crm__drop {}", "sales");
  await page.getByRole("button", { name: "Authorize" }).waitFor();
  const link = page.url();

  await page.route("**/v1/caller", (route) => route.fulfill({ status: 401 }));
  await press(page, "Authorize");
  await see(page, "Your session has expired.");
  await page.unrouteAll();
  await press(page, "Sign in with SSO"); // the provider still knows the user
  await see(page, "crm is authorized.");
  await page.getByRole("article", { name: "crm__drop" }).waitFor();
  assert.equal(page.url(), link);
}

/**
 * The provider's users have fixed roles, so this changes those that the runtime reports.
 * @type {Scenario}
 */
export async function changeRoles(page) {
  const menuEntry = page.getByRole("link", { name: "Administration" });
  await assertAbsent(menuEntry);
  await page.route("**/v1/caller", async (route) => {
    const caller = await (await route.fetch()).json();
    await route.fulfill({ json: { ...caller, roles: [...caller.roles, "admin"] } });
  });
  await expectRenewal(page, 50);
  await menuEntry.waitFor();
  await page.unrouteAll({ behavior: "wait" });
  await expectRenewal(page, 50);
  await menuEntry.waitFor({ state: "detached" });
}

/** @type {Scenario} */
export async function renewAndSignOut(page, given) {
  const link = page.url();
  await expectRenewal(page, 50); // before the expiry

  // An outage of the provider does not end the session, even though the token has expired.
  await page.route(given.issuer + "/token", (route) => route.abort());
  await advanceClock(page, 120);
  await follow(page, "Agents");
  await see(page, "The identity provider cannot be reached");
  const expired = await tokenOf(page);
  await page.unrouteAll();
  await page.getByRole("link", { name: "Runs", exact: true }).click();
  await page.getByRole("group", { name: "Runs" }).waitFor();
  assert.notEqual(await tokenOf(page), expired);

  const [revocation] = await Promise.all([page.waitForResponse(given.issuer + "/token/revocation"), press(page, "Sign out")]);
  assert.equal(revocation.status(), 200);
  await see(page, "Sign in with SSO");
  assert.deepEqual(await page.evaluate(() => Object.keys(sessionStorage)), []); // read once: nothing may outlast the session

  // Another user follows a link to the approval. The provider asks who that is, and the link's page opens.
  await page.goto(link);
  await logIn(page, "cho");
  await press(page, "Approve");
  await see(page, "cho approved crm__drop");
  await see(page, "I read: dropped");
}

/** @type {Scenario} */
export async function useIDToken(page, given) {
  page.setDefaultTimeout(60_000);
  await page.goto(given.url);
  await logIn(page, "ada");
  await see(page, "acme/ada");
  await expectRenewal(page, 120);
  await visit(page, "agents");
  await see(page, "sales");
}

/** @type {Scenario} */
export async function explainFailures(page, given) {
  page.setDefaultTimeout(60_000);
  await page.goto(given.url + "#/waiting");
  const [request] = await Promise.all([page.waitForRequest(/\/auth\?/), press(page, "Sign in with SSO")]);
  const state = new URL(request.url()).searchParams.get("state") ?? "";
  await see(page, "Log in");
  await page.goto(`${given.url}?${new URLSearchParams({ error: "access_denied", error_description: "Not assigned.", state, iss: given.issuer })}`);
  await see(page, "The identity provider rejected the request: access_denied: Not assigned.");
  assert.equal(page.url(), given.url + "#/waiting");

  await logIn(page, "ann");
  await see(page, "Audience: urn:other");
  assert.equal(await tokenOf(page), null);
  await page.getByText("Use an API token").click();
  await page.getByLabel("Token").waitFor();
  await capture(page, given, "sso-rejected");
}
